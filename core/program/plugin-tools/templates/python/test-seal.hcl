# Settings for `strongroom plugin test -config=test.hcl`. Start the KMS with `python3 kms.py` first.
plugin "seal" "{{name}}" {
  path = "build/{{name}}.wasm"
  grant "http" "kms" {
    origins = ["http://127.0.0.1:8299"]
  }
}

seal "{{name}}" {
  address  = "http://127.0.0.1:8299"
  token    = "development"
  key_name = "unseal"
}
