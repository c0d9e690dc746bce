# The engine totp. The provider has no resource for its keys, so plans use the generic ones.

resource "vault_mount" "totp" {
  path = "totp"
  type = "totp"
}

resource "vault_generic_endpoint" "totp_key" {
  path         = "${vault_mount.totp.path}/keys/registrar"
  disable_read = true
  data_json    = jsonencode({ key = "JBSWY3DPEHPK3PXP", digits = 8 })
}

data "vault_generic_secret" "totp_code" {
  path       = "${vault_mount.totp.path}/code/registrar"
  depends_on = [vault_generic_endpoint.totp_key]

  lifecycle {
    postcondition {
      condition     = length(self.data["code"]) == 8
      error_message = "The code does not have 8 digits."
    }
  }
}
