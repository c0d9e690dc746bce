# Single server with TLS, its data in S3, Shamir seal and audit log.

# Without access_key and secret_key, the server uses the role of its machine.
storage "s3" {
  bucket = "my-secrets"
  region = "eu-central-1"

  # For a cluster, set this on every node, and give each node its own api_addr.
  # ha_enabled = true
}

# For another cloud, use one of these stanzas instead.
#
# storage "azure" {
#   accountName = "mysecrets"
#   container   = "strongroom"
# }
#
# storage "gcs" {
#   bucket = "my-secrets"
# }

listener "tcp" {
  address       = "0.0.0.0:8200"
  tls_cert_file = "/etc/strongroom/tls/full-chain.pem"
  tls_key_file  = "/etc/strongroom/tls/key.pem"

  # Load renewed certificates without a restart.
  tls_auto_reload = true
}

# URL of this server for clients. The certificate must contain the host name.
api_addr = "https://strongroom.example.com:8200"

# The server refuses requests that it cannot log.
audit "file" "main" {
  options {
    file_path = "/var/log/strongroom/audit.log"
  }
}

log_level = "info"

# Mounts in namespaces cannot use the cloud or pod identity of this server.
disable_server_identity_in_namespaces = true
