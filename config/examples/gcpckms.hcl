# Like file.hcl, with auto-unseal by a key of Google Cloud KMS.
#
# On Google Cloud, remove "credentials": the server then uses the service account of its machine or pod.
# docs/seals/auto-unseal.md has the commands that create the key and permit its use.

storage "file" {
  path = "/var/lib/strongroom/data"
}

seal "gcpckms" {
  project     = "my-project"
  region      = "europe-west1"
  key_ring    = "strongroom"
  crypto_key  = "unseal"
  credentials = "/etc/strongroom/google.json"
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
