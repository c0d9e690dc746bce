# Like file.hcl, with auto-unseal by a key in the transit engine of Vault or OpenBao.
#
# docs/seals/auto-unseal.md has the commands that create the key, its policy and the token.

storage "file" {
  path = "/var/lib/strongroom/data"
}

seal "transit" {
  address    = "https://vault.example.com:8200"
  token      = "file:///etc/strongroom/transit-token"
  mount_path = "transit/"
  key_name   = "strongroom"
}

listener "tcp" {
  address       = "0.0.0.0:8200"
  tls_cert_file = "/etc/strongroom/tls/full-chain.pem"
  tls_key_file  = "/etc/strongroom/tls/key.pem"
}

api_addr = "https://strongroom.example.com:8200"

audit "file" "main" {
  options {
    file_path = "/var/log/strongroom/audit.log"
  }
}

# Mounts in namespaces cannot use the cloud or pod identity of this server.
disable_server_identity_in_namespaces = true
