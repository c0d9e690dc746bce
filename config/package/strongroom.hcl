# Configuration of the Strongroom server. The server reads all .hcl and .json files in this folder.
# Put environment variables, such as the credentials of a seal, into strongroom.env in this folder.
# /usr/share/doc/strongroom/examples has configurations for other storages and seals.
#
# "strongroom operator setup" asks a few questions, and replaces this file if it is unchanged.
#
# With this file unchanged, the server is a single node that only this machine can reach:
#
#   systemctl enable --now strongroom
#   export VAULT_ADDR=http://127.0.0.1:8200
#   strongroom operator init

storage "raft" {
  path = "/var/lib/strongroom"

  # Name of this node in a cluster. It cannot be changed after the first start.
  # node_id = "node-1"

  # For a cluster: nodes that this one can join. All nodes can have the same list.
  # retry_join { leader_api_addr = "https://node-1.example.com:8200" }
  # retry_join { leader_api_addr = "https://node-2.example.com:8200" }
  # retry_join { leader_api_addr = "https://node-3.example.com:8200" }
}

# This listener has no TLS. To serve other machines, replace it with the one below.
listener "tcp" {
  address     = "127.0.0.1:8200"
  tls_disable = true
}

# The user strongroom must be able to read both files.
# listener "tcp" {
#   address         = "0.0.0.0:8200"
#   tls_cert_file   = "/etc/strongroom/tls/full-chain.pem"
#   tls_key_file    = "/etc/strongroom/tls/key.pem"
#   tls_auto_reload = true
# }

# URLs of this node: the first one for clients, the second one for the other nodes. For a cluster,
# set both before the initialization, because the cluster stores the addresses of its members.
api_addr     = "http://127.0.0.1:8200"
cluster_addr = "https://127.0.0.1:8201"

# Serves the web UI at /ui/.
ui = true

# Without a seal stanza, key holders unseal the server after each start. With one, it unseals itself.
# seal "awskms" {
#   region     = "eu-central-1"
#   kms_key_id = "alias/strongroom"
# }

# Logs each request. The server refuses requests that it cannot log, so rotate this file.
# audit "file" "main" {
#   options {
#     file_path = "/var/log/strongroom/audit.log"
#   }
# }

# Folder for the files that plugin stanzas name.
# plugin_directory = "/usr/local/lib/strongroom"

# The log goes to the journal: journalctl -u strongroom
log_level = "info"

# Mounts in namespaces cannot use the cloud or pod identity of this server.
disable_server_identity_in_namespaces = true
