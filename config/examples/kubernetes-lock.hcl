# Node of a cluster with the data in PostgreSQL and the HA lock in Kubernetes, for trials on one
# machine.
#
# Create the database as in ha-storage.hcl, write the file kubeconfig, and start the server:
#
#   kubectl config view --minify --flatten > kubeconfig
#   strongroom server -config=config/examples/kubernetes-lock.hcl
#
# Every node needs its own cluster_addr. Nodes on the same machine also need their own api_addr,
# address and cluster_address. These commands create the files of a second and a third node:
#
#   sed 's/:820/:821/' config/examples/kubernetes-lock.hcl > node-2.hcl
#   sed 's/:820/:822/' config/examples/kubernetes-lock.hcl > node-3.hcl
#
# In a pod, remove kubeconfig and namespace, and bind the Role in
# docs/reference/storage/kubernetes.md.

storage "postgresql" {
  connection_url = "postgres://strongroom:change-me@127.0.0.1:5432/strongroom"
}

ha_storage "kubernetes" {
  kubeconfig = "kubeconfig"
  namespace  = "default"
  lease_name = "strongroom"
}

listener "tcp" {
  address         = "127.0.0.1:8200"
  cluster_address = "127.0.0.1:8201"
  tls_disable     = true
}

# URLs of this node: the first one for clients, the second one for the other nodes.
api_addr     = "http://127.0.0.1:8200"
cluster_addr = "https://127.0.0.1:8201"

# Mounts in namespaces cannot use the cloud or pod identity of this server.
disable_server_identity_in_namespaces = true
