# The new server of docs/start/tour.md. Start it in the root of the repository.

plugin_directory = "."

plugin "storage" "wasm-file" {
  path   = "tests/components/storage-file.wasm"
  sha256 = "65034d06ea6a1e1cf59a2fc992e060e065b6f870fac645005fdad8e1e43cfc74"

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
