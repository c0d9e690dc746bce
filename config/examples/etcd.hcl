# Node of a cluster with etcd as storage and HA lock, for trials on one machine.
#
# Start etcd, and then the server:
#
#   etcd --data-dir=etcd-data --auto-compaction-retention=1
#   strongroom server -config=config/examples/etcd.hcl
#
# Every node needs its own cluster_addr. Nodes on the same machine also need their own api_addr,
# address and cluster_address. These commands create the files of a second and a third node:
#
#   sed 's/:820/:821/' config/examples/etcd.hcl > node-2.hcl
#   sed 's/:820/:822/' config/examples/etcd.hcl > node-3.hcl
#
# On several machines, use TLS as in file.hcl and for etcd, and list all members of etcd in address.
# The variables ETCD_USERNAME and ETCD_PASSWORD keep the password out of this file.

storage "etcd" {
  address    = "http://127.0.0.1:2379"
  ha_enabled = true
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
