# The engine transit: keys of each family, and the data sources that use them.

resource "vault_mount" "transit" {
  path = "transit"
  type = "transit"
}

resource "vault_transit_secret_cache_config" "transit" {
  backend = vault_mount.transit.path
  size    = 500
}

resource "vault_transit_secret_backend_key" "transit_orders" {
  backend                = vault_mount.transit.path
  name                   = "orders"
  derived                = true
  convergent_encryption  = true
  exportable             = true
  allow_plaintext_backup = true
  auto_rotate_period     = 86400
  deletion_allowed       = true
}

resource "vault_transit_secret_backend_key" "transit_releases" {
  backend          = vault_mount.transit.path
  name             = "releases"
  type             = "ed25519"
  deletion_allowed = true
}

resource "vault_transit_secret_backend_key" "transit_hmac" {
  backend          = vault_mount.transit.path
  name             = "hmac"
  type             = "hmac"
  key_size         = 64
  deletion_allowed = true
}

data "vault_transit_encrypt" "transit" {
  backend   = vault_mount.transit.path
  key       = vault_transit_secret_backend_key.transit_orders.name
  plaintext = "order 17"
  context   = "shop"
}

data "vault_transit_decrypt" "transit" {
  backend    = vault_mount.transit.path
  key        = vault_transit_secret_backend_key.transit_orders.name
  ciphertext = data.vault_transit_encrypt.transit.ciphertext
  context    = "shop"

  lifecycle {
    postcondition {
      condition     = self.plaintext == "order 17"
      error_message = "The plaintext has changed."
    }
  }
}

data "vault_transit_sign" "transit" {
  path  = vault_mount.transit.path
  name  = vault_transit_secret_backend_key.transit_releases.name
  input = base64encode("release 3")
}

data "vault_transit_verify" "transit" {
  path      = vault_mount.transit.path
  name      = vault_transit_secret_backend_key.transit_releases.name
  input     = base64encode("release 3")
  signature = data.vault_transit_sign.transit.signature

  lifecycle {
    postcondition {
      condition     = self.valid
      error_message = "The signature is not valid."
    }
  }
}
