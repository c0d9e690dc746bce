# Node of a cluster with Consul as storage and HA lock, for trials on one machine.
#
# Start Consul, and then the server:
#
#   consul agent -server -bootstrap -bind=127.0.0.1 -data-dir=consul-data
#   strongroom server -config=config/examples/consul.hcl
#
# Every node needs its own cluster_addr. Nodes on the same machine also need their own api_addr,
# address and cluster_address. These commands create the files of a second and a third node:
#
#   sed 's/:820/:821/' config/examples/consul.hcl > node-2.hcl
#   sed 's/:820/:822/' config/examples/consul.hcl > node-3.hcl
#
# On several machines, use TLS as in file.hcl, and an agent on each machine. The variable
# CONSUL_HTTP_TOKEN keeps the ACL token out of this file.

storage "consul" {
  address = "127.0.0.1:8500"
  path    = "vault/"

  # The storage registers no service in Consul. This line hides the warning about that.
  disable_registration = true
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
