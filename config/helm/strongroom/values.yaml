# Required: the image of the server, with its tag or digest.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# Three nodes survive the loss of one, and five the loss of two.
replicas: 3

# With OnDelete, a pod gets a new image or configuration when you delete it. So you can replace the
# active node last. RollingUpdate replaces the pods in the order of their numbers.
updateStrategy: OnDelete

tls:
  # Required unless TLS is disabled: a Secret with the keys tls.crt and tls.key. The certificate
  # needs the name *.NAME-internal.NAMESPACE.svc.cluster.local, and the names that clients use.
  secretName: ""
  # Key of this Secret with the certificate authority. Empty: the authorities of the image.
  caKey: ca.crt
  # Name in the certificate that the nodes expect instead of the names of the pods.
  serverName: ""
  # Sends tokens and secrets over the network as plain text.
  disable: false

# Seal stanzas. Without one, the cluster has unseal keys. The settings are stored in a ConfigMap, so
# pass credentials with extraEnv or extraVolumes.
seals: []
#  - type: awskms
#    settings:
#      region: eu-west-1
#      kms_key_id: alias/strongroom

# With unseal keys: whether the active node unseals a restarted pod. A current copy of a pod's volume,
# together with access to the cluster port, can then yield all keys.
unsealFromPeers: false

# Whether the nodes serve the web UI at /ui/.
ui: true

logLevel: info
logFormat: standard

# A second configuration file, such as audit stanzas. Its keys override those of the chart.
extraConfig: ""

# The volume of each node. Kubernetes does not let an upgrade change these values.
storage:
  size: 10Gi
  # Empty: the default storage class.
  className: ""

# Set "::" in a cluster with IPv6.
listenAddress: 0.0.0.0
clusterDomain: cluster.local

# The service for all unsealed nodes, and the service for the active node.
service:
  type: ClusterIP
  annotations: {}
activeService:
  type: ClusterIP
  annotations: {}

# Annotations of the service account, for example for the workload identity of a cloud.
serviceAccount:
  annotations: {}
# Gives the service account the rights in the whole cluster that the auth method kubernetes needs.
kubernetesAuth: false

# Whether two pods may share a machine: "required" forbids it, and "preferred" avoids it.
antiAffinity: required
# Further rules for the choice of machines, in the forms that a pod has.
nodeAffinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""

resources:
  requests:
    cpu: 250m
    memory: 256Mi

podLabels: {}
podAnnotations: {}
# Set the three IDs to null on a platform that assigns them, such as OpenShift.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

# Further entries for the lists of the pod and its container.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
