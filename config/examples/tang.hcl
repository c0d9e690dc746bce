# Like file.hcl, with auto-unseal by a Tang server.
#
# Whoever has the data and can reach Tang can unseal. docs/seals/tang.md has the steps.

storage "file" {
  path = "/var/lib/strongroom/data"
}

seal "tang" {
  url        = "http://tang.example.com"
  # Replace this with the output of tang-show-keys on the Tang server.
  thumbprint = "hfSxK77ymEAK07bc3IFcpSAoV5I-cEbDSGoquxGp3_A"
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
