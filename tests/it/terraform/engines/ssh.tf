# The engine ssh: an issuer, roles of both types, and a signed key.

resource "vault_mount" "ssh" {
  path = "ssh"
  type = "ssh"
}

resource "vault_ssh_secret_backend_ca" "ssh" {
  backend              = vault_mount.ssh.path
  generate_signing_key = true
  key_type             = "ed25519"
}

resource "vault_ssh_secret_backend_role" "ssh_users" {
  backend                     = vault_ssh_secret_backend_ca.ssh.backend
  name                        = "users"
  key_type                    = "ca"
  allow_user_certificates     = true
  allowed_users               = "deploy,{{identity.entity.name}}"
  allowed_users_template      = true
  default_user                = "deploy"
  allowed_extensions          = "permit-pty"
  default_extensions          = { permit-pty = "" }
  default_extensions_template = true
  allowed_critical_options    = "source-address"
  default_critical_options    = { source-address = "10.0.0.0/8" }
  key_id_format               = "{{role_name}}-${var.revision}"
  algorithm_signer            = "default"
  ttl                         = "1800"
  max_ttl                     = "3600"
  not_before_duration         = "10"

  allowed_user_key_config {
    type    = "rsa"
    lengths = [3072, 4096]
  }

  allowed_user_key_config {
    type    = "ed25519"
    lengths = [0]
  }
}

resource "vault_ssh_secret_backend_role" "ssh_hosts" {
  backend                 = vault_mount.ssh.path
  name                    = "hosts"
  key_type                = "ca"
  allow_host_certificates = true
  allowed_domains         = "example.com"
  allow_subdomains        = true
}

resource "vault_ssh_secret_backend_role" "ssh_passwords" {
  backend           = vault_mount.ssh.path
  name              = "passwords"
  key_type          = "otp"
  default_user      = "deploy"
  cidr_list         = "10.0.0.0/8"
  exclude_cidr_list = ["10.1.0.0/16", "10.2.0.0/16"]
  port              = 2221 + var.revision
}

data "vault_ssh_secret_backend_sign" "ssh" {
  path       = vault_mount.ssh.path
  name       = vault_ssh_secret_backend_role.ssh_users.name
  public_key = vault_ssh_secret_backend_ca.ssh.public_key

  lifecycle {
    postcondition {
      condition     = startswith(self.signed_key, "ssh-ed25519-cert-v01@openssh.com ")
      error_message = "The result is no certificate."
    }
  }
}
