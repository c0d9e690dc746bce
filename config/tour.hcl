# The new server of docs/start/tour.md. Start it in the root of the repository.

plugin_directory = "."

plugin "storage" "wasm-file" {
  path   = "tests/components/storage-file.wasm"
  sha256 = "b3ef2979d6551cbf6fe4e5dafedc19bd34d86b66b5d880c4653416a9fa45064b"

  grant "dir" "/data" {
    path     = "target/tour"
    writable = true
  }
}

storage "wasm-file" {
  path = "/data"
}

listener "tcp" {
  address     = "127.0.0.1:8300"
  tls_disable = true

  # The dev cluster has these values, and a move warns of each difference. Omit them in production.
  disable_unauthed_generate_root_endpoints = false
  disable_unauthed_rekey_endpoints         = false
}

api_addr      = "http://127.0.0.1:8300"
disable_mlock = true
