# The auth methods jwt and oidc, and identity tokens.

locals {
  jwt_public_key = <<-PEM
    -----BEGIN PUBLIC KEY-----
    MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEaLQJIP0Y3CBKzQ9gYUcd7P9R/vUL
    LM6wQLYWmIfGbH6+k3JEtIw1fYlSxiG2lNerQ92jjlxD0ZVOCZjbpv0i/Q==
    -----END PUBLIC KEY-----
  PEM
}

resource "vault_jwt_auth_backend" "jwt" {
  path                   = "jwt-ci"
  description            = "pipelines"
  jwt_validation_pubkeys = [trimspace(local.jwt_public_key)]
  jwt_supported_algs     = ["ES256"]
  bound_issuer           = "https://ci.invalid"
  default_role           = var.revision == 1 ? "deploy" : "other"
  provider_config        = { provider = "ibmisam" }
  tune {
    default_lease_ttl  = "1h"
    max_lease_ttl      = "2h"
    token_type         = "default-service"
    listing_visibility = "unauth"
  }
}

resource "vault_jwt_auth_backend_role" "jwt_deploy" {
  backend           = vault_jwt_auth_backend.jwt.path
  role_name         = "deploy"
  role_type         = "jwt"
  user_claim        = "sub"
  bound_audiences   = ["strongroom"]
  bound_claims_type = "glob"
  bound_claims      = { ref = "main,release/*", "/project/id" = "7" }
  claim_mappings    = { ref = "branch" }
  clock_skew_leeway = -1
  expiration_leeway = 30
  token_policies    = ["deploy"]
  token_ttl         = 600
}

resource "vault_jwt_auth_backend_role" "jwt_people" {
  backend               = vault_jwt_auth_backend.jwt.path
  role_name             = "people"
  user_claim            = "email"
  groups_claim          = "groups"
  oidc_scopes           = ["profile", "email"]
  allowed_redirect_uris = ["http://localhost:8250/oidc/callback"]
  max_age               = 3600
}

resource "vault_identity_oidc" "jwt" {
  issuer = "https://strongroom.invalid:8200"
}

resource "vault_identity_oidc_key" "jwt" {
  name             = "jwt-key"
  algorithm        = "ES256"
  rotation_period  = 3600
  verification_ttl = 7200
}

resource "vault_identity_oidc_role" "jwt" {
  name     = "jwt-role"
  key      = vault_identity_oidc_key.jwt.name
  ttl      = 600
  template = "{\"groups\": {{identity.entity.groups.names}}}"
}

resource "vault_identity_oidc_key_allowed_client_id" "jwt" {
  key_name          = vault_identity_oidc_key.jwt.name
  allowed_client_id = vault_identity_oidc_role.jwt.client_id
}
