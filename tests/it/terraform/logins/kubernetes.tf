# The auth method kubernetes. Nothing here calls the cluster.

resource "vault_auth_backend" "kubernetes" {
  type = "kubernetes"
  path = "kubernetes-main"
}

resource "vault_kubernetes_auth_backend_config" "kubernetes" {
  backend                           = vault_auth_backend.kubernetes.path
  kubernetes_host                   = "https://127.0.0.1:1"
  token_reviewer_jwt                = "reviewer-${var.revision}"
  disable_local_ca_jwt              = true
  issuer                            = "cluster"
  disable_iss_validation            = false
  use_annotations_as_alias_metadata = true
}

resource "vault_kubernetes_auth_backend_role" "kubernetes_web" {
  backend                          = vault_auth_backend.kubernetes.path
  role_name                        = "web"
  bound_service_account_names      = ["web", "web-*"]
  bound_service_account_namespaces = ["apps"]
  audience                         = "strongroom"
  alias_name_source                = "serviceaccount_name"
  token_policies                   = ["web"]
  token_ttl                        = 3600
}

resource "vault_kubernetes_auth_backend_role" "kubernetes_chosen" {
  backend                                  = vault_auth_backend.kubernetes.path
  role_name                                = "chosen"
  bound_service_account_names              = ["*"]
  bound_service_account_namespace_selector = jsonencode({ matchLabels = { team = "a" } })
}
