# shellcheck shell=bash
# The shell in the sandbox. It reads the name of a machine and a command from the descriptor $1, and runs the command.
# $2 is the storage backend of all servers: raft or etcd.
[[ $0 == /scripts/session.sh ]] || { echo "only shell.py may start this script, in its sandbox" >&2 && exit 1; }

# shellcheck source=tests/compare/manual/states.sh
. /scripts/states.sh

STORAGE=$2
declare -A HAS_RUN=()
declare -A HOSTS=([main]=1 [old]=2 [new]=3 [west]=4 [east]=5 [south]=6 [node-1]=7 [node-2]=8 [node-3]=9 [standby]=11)

# Runs a command, unless it has run before.
once() {
  [[ -z ${HAS_RUN[$*]} ]] || return 0
  HAS_RUN[$*]=1
  "$@"
}

# Repeats a command until it succeeds. shell.py has the time limit.
await() {
  until "$@" 2>/dev/null; do sleep 0.1; done
}

# Sends the JSON $2 to the path $1 with the root token. This needs less CPU time than the CLI.
post() {
  curl --silent --show-error --fail --header "X-Vault-Token: $(<~/root)" --data "${2:-"{}"}" "$VAULT_ADDR/v1/$1"
}

# Replaces the placeholder $1 of the example with the value $2.
fill() { EXAMPLE=${EXAMPLE//"$1"/"$2"}; }

# Gives the example the standard input that the manual tells the reader to type.
answer() {
  printf %s "$1" >/tmp/answer
  EXAMPLE+=" </tmp/answer"
}

certificates() {
  local name names='DNS:a.web.example.org,DNS:node-1,DNS:*.example.com'
  local request=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)
  for name in "${!HOSTS[@]}"; do echo "127.0.0.${HOSTS[$name]} $name.example.com $name"; done >>/etc/hosts
  "${request[@]}" -subj /CN=authority -addext basicConstraints=critical,CA:TRUE -keyout ca.key -out ca.pem
  "${request[@]}" -subj /CN=web -addext "subjectAltName=$names" -CA ca.pem -CAkey ca.key -keyout key.pem -out cert.pem
  cp ca.pem /etc/strongroom
} 2>/dev/null

start_etcd() {
  # The only member needs no time for an election.
  setsid etcd --data-dir=/tmp/etcd --heartbeat-interval=10 --election-timeout=100 &>/tmp/etcd.log &
  until curl --silent --fail http://127.0.0.1:2379/health; do
    kill -0 $! || { cat /tmp/etcd.log >&2 && exit 1; }
    sleep 0.1
  done
}

# Prints a stanza of the kind $1 for the storage of the machine $2. `standby` shares the data of `main`.
storage() {
  if [[ $STORAGE == etcd ]]; then
    printf '%s "etcd" {\n path = "/%s/"\n ha_enabled = true\n}\n' "$1" "${2/standby/main}"
  else
    printf '%s "raft" {\n path = "%s"\n node_id = "%s"\n}\n' "$1" "$HOME/data" "$2"
  fi
}

# Prints the configuration of the machine $1. Only `main` and `standby` have no TLS. Only `new` unseals itself.
configuration() {
  local tls=$'tls_cert_file = "/tmp/work/cert.pem"\n tls_key_file = "/tmp/work/key.pem"'
  [[ $VAULT_ADDR != http:* ]] || tls='tls_disable = true'
  [[ $1 != new ]] || printf 'seal "static" {\n current_key_id = "first"\n current_key = "%s"\n}\n' "$(openssl rand -hex 32)"
  storage storage "$1"
  cat <<END
listener "tcp" {
  address = "127.0.0.${HOSTS[$1]}:8200"
  $tls
}
api_addr                        = "$VAULT_ADDR"
cluster_addr                    = "https://127.0.0.${HOSTS[$1]}:8201"
cluster_name                    = "$1"
disable_mlock                   = true
unsafe_allow_api_audit_creation = true
audit_directory                 = "/var/log/strongroom"
END
}

# Selects the server and the token file of the machine $1.
use() {
  export HOME=/tmp/$1 VAULT_ADDR=https://$1.example.com:8200
  if [[ $1 == main || $1 == standby ]]; then VAULT_ADDR=http://127.0.0.${HOSTS[$1]}:8200; else once certificates; fi
}

start() {
  mkdir -p ~/data
  configuration "$1" >~/server.hcl
  setsid strongroom server -config="$HOME/server.hcl" &>~/log &
  echo $! >~/pid
  until curl --silent "$VAULT_ADDR/v1/sys/init"; do
    kill -0 $! || { cat ~/log >&2 && exit 1; }
    sleep 0.1
  done
}

initialize() {
  local kind=secret
  [[ $1 != new ]] || kind=recovery
  : >~/root
  post sys/init "{\"${kind}_shares\": 1, \"${kind}_threshold\": 1}" >~/keys.json
  [[ $(<~/keys.json) =~ \"root_token\":\"([^\"]+) ]] || exit
  printf %s "${BASH_REMATCH[1]}" | tee ~/.vault-token >~/root
  [[ $(<~/keys.json) =~ keys\":\[\"([^\"]+) ]] || exit
  echo "${BASH_REMATCH[1]}" >~/key

  [[ $1 == new ]] || unseal
  await is_active
  [[ $1 != main ]] || post sys/mounts/secret '{"type": "kv", "options": {"version": "2"}}'
}

enter_key() { post sys/unseal "{\"key\": \"$(<~/key)\"}"; }

unseal() {
  enter_key
  await is_active
}

stop() {
  kill "$(<"/tmp/$1/pid")"
  wait "$(<"/tmp/$1/pid")"
  return 0
}

is_active() { curl --silent --fail "$VAULT_ADDR/v1/sys/health"; }
is_superseded() { curl --silent "$VAULT_ADDR/v1/sys/health" | grep superseded; }

# Selects the machine $1, which has an unsealed cluster of its own.
on() {
  use "$1"
  once start "$1"
  once initialize "$1"
}

mkdir -p /tmp/{work,main,etc/strongroom,var/log/strongroom,var/lib/strongroom/snapshots}
cd /tmp/work || exit
echo "127.0.0.1 localhost" >/etc/hosts
echo "reader:x:$UID:$UID::/tmp/main:/bin/sh" >/etc/passwd
export HOME=/tmp/main OPENSSL_CONF=/dev/null TOKIO_WORKER_THREADS=2
export SSL_CERT_FILE=/etc/strongroom/ca.pem CURL_CA_BUNDLE=/etc/strongroom/ca.pem
export NO_PROXY=127.0.0.1,127.0.0.0/8,localhost,node-1,.example.com
set -o pipefail
[[ $STORAGE != etcd ]] || start_etcd </dev/null >/dev/null

while IFS= read -r -d '' -u "$1" MACHINE && IFS= read -r -d '' -u "$1" NEXT; do
  PREVIOUS=$EXAMPLE
  EXAMPLE=$NEXT
  prepare "$MACHINE" </dev/null >/dev/null
  printf '\0start\0'
  eval "$EXAMPLE"
  printf '\0exit %d\0' $?
done
