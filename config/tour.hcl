# The new server of docs/start/tour.md. Start it in the root of the repository.

plugin_directory = "."

plugin "storage" "wasm-file" {
  path   = "tests/components/storage-file.wasm"
  sha256 = "0ea49a38c5dde60d4e3a39f343418ec0edf4f365e1a744d11e03d5164f264ae1"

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
