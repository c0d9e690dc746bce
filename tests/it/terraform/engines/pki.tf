# The engine pki: a root, an intermediate authority below it, roles, certificates and all settings.

resource "vault_mount" "pki_root" {
  type                  = "pki"
  path                  = "pki-root"
  max_lease_ttl_seconds = 315360000
}

resource "vault_mount" "pki" {
  type                  = "pki"
  path                  = "pki-issuing"
  max_lease_ttl_seconds = 31536000
}

resource "vault_pki_secret_backend_key" "pki" {
  backend  = vault_mount.pki_root.path
  type     = "internal"
  key_name = "root-key"
  key_type = "ec"
  key_bits = 384
}

resource "vault_pki_secret_backend_root_cert" "pki" {
  backend      = vault_mount.pki_root.path
  type         = "existing"
  key_ref      = vault_pki_secret_backend_key.pki.key_id
  common_name  = "Example Root"
  organization = "Example"
  country      = "DE"
  ttl          = "87600h"
  issuer_name  = "root"
}

resource "vault_pki_secret_backend_issuer" "pki" {
  backend                 = vault_mount.pki_root.path
  issuer_ref              = vault_pki_secret_backend_root_cert.pki.issuer_id
  issuer_name             = "root"
  leaf_not_after_behavior = "truncate"
  ocsp_servers            = ["http://ca.example.com/ocsp/${var.revision}"]
}

resource "vault_pki_secret_backend_intermediate_cert_request" "pki" {
  backend     = vault_mount.pki.path
  type        = "internal"
  common_name = "Example Issuing"
  key_type    = "ec"
  key_bits    = 256
}

resource "vault_pki_secret_backend_root_sign_intermediate" "pki" {
  backend               = vault_mount.pki_root.path
  issuer_ref            = vault_pki_secret_backend_issuer.pki.issuer_id
  csr                   = vault_pki_secret_backend_intermediate_cert_request.pki.csr
  common_name           = "Example Issuing"
  ttl                   = "8760h"
  max_path_length       = 0
  permitted_dns_domains = ["example.com"]
  revoke                = true
}

resource "vault_pki_secret_backend_intermediate_set_signed" "pki" {
  backend     = vault_mount.pki.path
  certificate = vault_pki_secret_backend_root_sign_intermediate.pki.certificate_bundle
}

resource "vault_pki_secret_backend_config_issuers" "pki" {
  backend                       = vault_mount.pki.path
  default                       = vault_pki_secret_backend_intermediate_set_signed.pki.imported_issuers[0]
  default_follows_latest_issuer = true
}

resource "vault_pki_secret_backend_config_cluster" "pki" {
  backend  = vault_mount.pki.path
  path     = "https://ca.example.com/v1/pki-issuing"
  aia_path = "http://ca.example.com/v1/pki-issuing"
}

resource "vault_pki_secret_backend_config_urls" "pki" {
  backend                 = vault_pki_secret_backend_config_cluster.pki.backend
  issuing_certificates    = ["{{cluster_aia_path}}/issuer/{{issuer_id}}/der"]
  crl_distribution_points = ["{{cluster_aia_path}}/issuer/{{issuer_id}}/crl/der"]
  ocsp_servers            = ["{{cluster_path}}/ocsp"]
  enable_templating       = true
}

resource "vault_pki_secret_backend_crl_config" "pki" {
  backend      = vault_mount.pki.path
  expiry       = "48h"
  auto_rebuild = true
  enable_delta = true
}

resource "vault_pki_secret_backend_config_auto_tidy" "pki" {
  backend            = vault_mount.pki.path
  enabled            = true
  interval_duration  = "1h"
  safety_buffer      = "48h"
  tidy_cert_store    = true
  tidy_revoked_certs = true
}

resource "vault_pki_secret_backend_config_acme" "pki" {
  backend                  = vault_pki_secret_backend_config_cluster.pki.backend
  enabled                  = true
  default_directory_policy = "role:${vault_pki_secret_backend_role.pki_web.name}"
  eab_policy               = "always-required"
}

resource "vault_pki_secret_backend_acme_eab" "pki" {
  backend = vault_pki_secret_backend_config_acme.pki.backend
}

resource "vault_pki_secret_backend_role" "pki_plain" {
  backend = vault_mount.pki.path
  name    = "plain"
}

resource "vault_pki_secret_backend_role" "pki_ed25519" {
  backend            = vault_mount.pki.path
  name               = "ed25519"
  key_type           = "ed25519"
  key_usage          = []
  no_store           = true
  policy_identifiers = ["1.2.3.4"]
}

resource "vault_pki_secret_backend_role" "pki_web" {
  backend                = vault_pki_secret_backend_config_issuers.pki.backend
  name                   = "web"
  ttl                    = 3600
  max_ttl                = 86400
  not_before_duration    = "10s"
  key_type               = "ec"
  key_bits               = 256
  key_usage              = ["DigitalSignature"]
  ext_key_usage          = ["TimeStamping"]
  ext_key_usage_oids     = ["1.3.6.1.4.1.311.4"]
  allowed_domains        = ["example.com"]
  allow_subdomains       = true
  allowed_uri_sans       = ["spiffe://example.com/*"]
  allowed_other_sans     = ["1.2.3.4;UTF8:*"]
  allowed_user_ids       = ["ann"]
  allowed_serial_numbers = ["*"]
  cn_validations         = ["hostname"]
  use_csr_common_name    = false
  organization           = ["Example"]
  ou                     = ["Web", "Operations ${var.revision}"]
  generate_lease         = true

  policy_identifier {
    oid    = "1.2.3.5"
    cps    = "https://example.com/cps"
    notice = "For tests, not for customers"
  }
}

resource "vault_pki_secret_backend_cert" "pki" {
  backend     = vault_pki_secret_backend_config_urls.pki.backend
  name        = vault_pki_secret_backend_role.pki_web.name
  common_name = "www.example.com"
  alt_names   = ["shop.example.com"]
  ip_sans     = ["10.0.0.1"]
  uri_sans    = ["spiffe://example.com/web"]
  other_sans  = ["1.2.3.4;UTF8:web"]
  user_ids    = ["ann"]
  revoke      = true
}

resource "vault_pki_secret_backend_sign" "pki" {
  backend     = vault_pki_secret_backend_config_urls.pki.backend
  name        = vault_pki_secret_backend_role.pki_web.name
  csr         = vault_pki_secret_backend_intermediate_cert_request.pki_client.csr
  common_name = "client.example.com"
  ttl         = "2h"
}

# The provider has no other source of a CSR.
resource "vault_pki_secret_backend_intermediate_cert_request" "pki_client" {
  backend     = vault_mount.pki_import.path
  type        = "exported"
  common_name = "client.example.com"
  key_type    = "ec"
  key_bits    = 256
}

resource "vault_mount" "pki_import" {
  type = "pki"
  path = "pki-import"
}

resource "vault_pki_secret_backend_config_ca" "pki" {
  backend    = vault_mount.pki_import.path
  pem_bundle = vault_pki_secret_backend_root_cert.pki.certificate
}

data "vault_pki_secret_backend_issuer" "pki" {
  backend    = vault_mount.pki_root.path
  issuer_ref = vault_pki_secret_backend_issuer.pki.issuer_id
}

data "vault_pki_secret_backend_issuers" "pki" {
  backend = vault_pki_secret_backend_issuer.pki.backend
}

data "vault_pki_secret_backend_key" "pki" {
  backend = vault_mount.pki_root.path
  key_ref = vault_pki_secret_backend_key.pki.key_id
}

data "vault_pki_secret_backend_keys" "pki" {
  backend = vault_pki_secret_backend_key.pki.backend
}
