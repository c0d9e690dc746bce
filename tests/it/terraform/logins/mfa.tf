# Login MFA and an OIDC provider.

resource "vault_auth_backend" "mfa" {
  type = "userpass"
  path = "mfa"
}

resource "vault_identity_group" "mfa" {
  name = "mfa"
}

resource "vault_identity_mfa_totp" "phone" {
  issuer    = "Example ${var.revision}"
  algorithm = "SHA256"
  digits    = 8
}

resource "vault_identity_mfa_login_enforcement" "staff" {
  name                  = "staff"
  mfa_method_ids        = [vault_identity_mfa_totp.phone.method_id]
  auth_method_accessors = [vault_auth_backend.mfa.accessor]
  identity_group_ids    = [vault_identity_group.mfa.id]
}

resource "vault_identity_oidc_key" "provider" {
  name               = "provider"
  algorithm          = "ES256"
  allowed_client_ids = ["*"]
}

resource "vault_identity_oidc_assignment" "staff" {
  name      = "staff"
  group_ids = [vault_identity_group.mfa.id]
}

resource "vault_identity_oidc_scope" "groups" {
  name        = "groups"
  template    = "{\"groups\": {{identity.entity.groups.names}}}"
  description = "The groups of the user"
}

resource "vault_identity_oidc_client" "wiki" {
  name          = "wiki"
  key           = vault_identity_oidc_key.provider.name
  redirect_uris = ["https://wiki.example.com/callback", "http://127.0.0.1:8250/callback"]
  assignments   = [vault_identity_oidc_assignment.staff.name]
  id_token_ttl  = 1800
}

resource "vault_identity_oidc_provider" "staff" {
  name               = "staff"
  https_enabled      = true
  issuer_host        = "id.example.com:8200"
  allowed_client_ids = [vault_identity_oidc_client.wiki.client_id]
  scopes_supported   = [vault_identity_oidc_scope.groups.name]
}

data "vault_identity_oidc_client_creds" "wiki" {
  name = vault_identity_oidc_client.wiki.name
}

data "vault_identity_oidc_openid_config" "staff" {
  name = vault_identity_oidc_provider.staff.name
}

data "vault_identity_oidc_public_keys" "staff" {
  name = vault_identity_oidc_provider.staff.name
}
