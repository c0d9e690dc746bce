# Quotas and audited headers. The rates are so high that they refuse no request of the provider.

resource "vault_mount" "sys" {
  path = "sys-limited"
  type = "kv"
}

resource "vault_auth_backend" "sys" {
  path = "sys-approle"
  type = "approle"
}

resource "vault_quota_rate_limit" "sys_mount" {
  name           = "sys-mount"
  path           = "${vault_mount.sys.path}/"
  rate           = 999.5 + var.revision
  interval       = 10
  block_interval = 30
}

resource "vault_quota_rate_limit" "sys_role" {
  name = "sys-role"
  path = "auth/${vault_auth_backend.sys.path}/"
  role = "web"
  rate = 1000 * var.revision
}

resource "vault_quota_lease_count" "sys" {
  name       = "sys-leases"
  path       = "auth/${vault_auth_backend.sys.path}/"
  max_leases = 100 * var.revision
}

resource "vault_audit_request_header" "sys" {
  name = "X-Sys-Trace"
  hmac = true
}
