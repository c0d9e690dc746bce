# Settings for `strongroom plugin test -config=test.hcl`.
storage "{{name}}" {
  # For a cluster. The server builds the HA lock on the checks of the storage, so you write no lock.
  # ha_enabled = true
}
