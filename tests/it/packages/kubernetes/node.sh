# shellcheck shell=bash
# Functions that start a Kubernetes cluster of one node. The caller runs under the script "confine".
NODE_IP=10.0.0.1
POD_NETWORK=10.1.0.0/24
export KUBECONFIG=/run/node/kubeconfig

# Starts a program in the background, with its log in /var/log.
daemon() {
  "$@" >"/var/log/${1##*/}.log" 2>&1 &
}

# Writes $1.key and the certificate $1.crt, with the subject $2. Further arguments go to OpenSSL.
certificate() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 \
    -keyout "$1.key" -out "$1.crt" -subj "$2" "${@:3}" 2>>/var/log/openssl.log
}

# Writes $1.key and $1.crt for a server with the names $2. The issuer is ca.crt.
server_certificate() {
  certificate "$1" "/CN=$1" -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE -addext "subjectAltName=$2"
}

start_api_server() {
  certificate ca /CN=kubernetes
  certificate admin /O=system:masters/CN=admin
  server_certificate api "IP:$NODE_IP,IP:10.2.0.1,DNS:kubernetes.default.svc"
  cat >"$KUBECONFIG" <<END
apiVersion: v1
kind: Config
current-context: test
clusters: [{name: test, cluster: {server: "https://$NODE_IP:6443", certificate-authority: $PWD/ca.crt}}]
users: [{name: test, user: {client-certificate: $PWD/admin.crt, client-key: $PWD/admin.key}}]
contexts: [{name: test, context: {cluster: test, user: test, namespace: secrets}}]
END

  daemon etcd --data-dir=/var/lib/etcd
  daemon kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address=$NODE_IP --advertise-address=$NODE_IP \
    --service-cluster-ip-range=10.2.0.0/24 --tls-cert-file=api.crt --tls-private-key-file=api.key \
    --client-ca-file=admin.crt --authorization-mode=RBAC --enable-priority-and-fairness=false --watch-cache=false \
    --kubelet-client-certificate=admin.crt --kubelet-client-key=admin.key --kubelet-preferred-address-types=InternalIP \
    --service-account-issuer=https://kubernetes.default.svc \
    --service-account-key-file=admin.crt --service-account-signing-key-file=admin.key
}

start_containerd() {
  mkdir cni
  cat >cni/pods.conf <<END
{"cniVersion": "0.4.0", "name": "pods", "type": "ptp",
 "ipam": {"type": "host-local", "subnet": "$POD_NETWORK", "routes": [{"dst": "0.0.0.0/0"}]}}
END
  cat >containerd.toml <<END
version = 2
# The first plugin calls modprobe, and the second writes to /opt.
disabled_plugins = ["io.containerd.snapshotter.v1.aufs", "io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/strongroom:shell"
# An AppArmor profile would stay in the kernel.
disable_apparmor = true
restrict_oom_score_adj = true
cni = {bin_dir = "$(dirname "$(command -v ptp)")", conf_dir = "$PWD/cni"}
END

  daemon containerd --config containerd.toml
  eventually test -S /run/containerd/containerd.sock
}

# Loads the image in the archive $1 as localhost/strongroom, with the tags "first" and "second". The tag "shell" adds
# BusyBox and only sleeps, for workloads and for the pause container of each pod.
load_images() {
  local original tag
  mkdir layout
  tar -xf "$1" -C layout
  original=layout:$(umoci list --layout layout)
  for tag in first second; do umoci config --image "$original" --tag $tag --config.env "IMAGE_TAG=$tag"; done

  umoci insert --image "$original" --tag shell "$(realpath "$(command -v busybox)")" /usr/bin/busybox
  umoci config --image layout:shell --config.entrypoint busybox --config.cmd sleep --config.cmd 1d
  tar -c -C layout . | ctr --namespace k8s.io images import --base-name localhost/strongroom -
  rm -r layout
}

start_kubelet() {
  local setting
  # The kubelet stops if it cannot write these settings of the whole machine, so it gets ordinary files in their place.
  for setting in /proc/sys/{vm/{overcommit_memory,panic_on_oom},kernel/{panic,panic_on_oops,keys/root_max{keys,bytes}}}; do
    cat "$setting" >"${setting##*/}"
    mount --bind "${setting##*/}" "$setting"
  done

  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: admin.crt}}
clusterDNS: [$NODE_IP]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: /run/node/volume-plugins
oomScoreAdj: 0
failSwapOn: false
makeIPTablesUtilChains: false
localStorageCapacityIsolation: false
evictionHard: {memory.available: "0%"}
imageGCHighThresholdPercent: 100
END
  daemon kubelet --config=kubelet.yaml --kubeconfig="$KUBECONFIG" --hostname-override=node --node-ip=$NODE_IP
}

# Starts CoreDNS. As in many clusters, it may return the old address of a pod for 30 s.
start_dns() {
  cat >Corefile <<END
.:53 {
  bind $NODE_IP
  kubernetes cluster.local {
    kubeconfig $KUBECONFIG test
    ttl 30
  }
  cache 30
}
END
  daemon coredns -conf Corefile
}

# Starts the cluster, with the image in the archive $1.
start_node() {
  local programs
  programs=$(dirname "$(realpath "$(command -v kubelet)")")
  mkdir /run/node
  cd /run/node || return
  ip address add $NODE_IP/32 dev lo
  # As between machines, packets to a deleted pod get no answer.
  ip route add blackhole $POD_NETWORK

  start_api_server
  start_containerd
  load_images "$1"
  eventually kubectl get --raw /readyz >/dev/null 2>&1

  local common=(--kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0)
  daemon "$programs/kube-scheduler" "${common[@]}"
  daemon "$programs/kube-controller-manager" "${common[@]}" --root-ca-file=ca.crt \
    --flex-volume-plugin-dir=/run/node/volume-plugins --node-monitor-grace-period=10m
  start_kubelet
  # With the value 0, kube-proxy leaves a setting of the kernel as it is.
  daemon "$programs/kube-proxy" --kubeconfig="$KUBECONFIG" --hostname-override=node --proxy-mode=nftables \
    --oom-score-adj=0 --conntrack-{max-per-core,tcp-timeout-established,tcp-timeout-close-wait}=0
  start_dns
  eventually kubectl wait --for=condition=Ready node/node 2>/dev/null
}
