# Node of a cluster with Amazon DynamoDB as storage and HA lock, for trials on one machine.
#
# Give the machine a role with the policy in docs/reference/storage/dynamodb.md,
# or set AWS_PROFILE. Then start
# the server, which creates the table:
#
#   strongroom server -config=config/examples/dynamodb.hcl
#
# Every node needs its own cluster_addr. Nodes on the same machine also need their own api_addr,
# address and cluster_address. These commands create the files of a second and a third node:
#
#   sed 's/:820/:821/' config/examples/dynamodb.hcl > node-2.hcl
#   sed 's/:820/:822/' config/examples/dynamodb.hcl > node-3.hcl
#
# On several machines, use TLS as in file.hcl. awskms.hcl has a seal that needs no unseal keys.

storage "dynamodb" {
  region     = "eu-west-1"
  table      = "strongroom"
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
