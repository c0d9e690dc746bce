# Third-party certificates. The nodes download theirs from a key vault, so user data has no private key.

locals {
  has_certificate = var.certificate != null || var.pfx != null
  pfx_vault_name  = "${var.name}-${substr(sha256("${local.unique_name}/pfx"), 0, 8)}"
  pfx_name        = "listener"
  importer_cidrs  = var.pfx == null ? [] : coalesce(var.pfx.importer_cidrs, var.admin_cidrs)
  importer_id     = var.pfx == null ? null : coalesce(var.pfx.importer_id, data.azurerm_client_config.current.object_id)

  # Key Vault serves a certificate with its private key as the secret of the same name. The URL has no
  # version, so the nodes follow renewals.
  certificate_url = (
    var.pfx != null ? "https://${local.pfx_vault_name}.vault.azure.net/secrets/${local.pfx_name}" :
    var.certificate != null ? "https://${basename(var.certificate.key_vault_id)}.vault.azure.net/secrets/${var.certificate.name}" :
    null
  )
}

resource "azurerm_role_assignment" "certificate" {
  count = var.certificate == null ? 0 : var.certificate.access_policies ? 0 : 1

  scope                = "${var.certificate.key_vault_id}/secrets/${var.certificate.name}"
  role_definition_name = "Key Vault Secrets User"
  principal_id         = azurerm_user_assigned_identity.node.principal_id
  principal_type       = "ServicePrincipal"
}

# An access policy cannot name a secret, so the nodes can read all secrets of this vault.
resource "azurerm_key_vault_access_policy" "certificate" {
  count = var.certificate == null ? 0 : var.certificate.access_policies ? 1 : 0

  key_vault_id       = var.certificate.key_vault_id
  tenant_id          = data.azurerm_client_config.current.tenant_id
  object_id          = azurerm_user_assigned_identity.node.principal_id
  secret_permissions = ["Get"]
}

# An import needs permissions and an opening in the firewall. With a second vault, the seal's stays closed.
resource "azurerm_key_vault" "pfx" {
  count = var.pfx == null ? 0 : 1

  name                       = local.pfx_vault_name
  resource_group_name        = var.resource_group_name
  location                   = var.location
  tenant_id                  = data.azurerm_client_config.current.tenant_id
  sku_name                   = "standard"
  rbac_authorization_enabled = !var.access_policies
  soft_delete_retention_days = 7
  tags                       = var.tags

  network_acls {
    default_action             = "Deny"
    bypass                     = "None"
    ip_rules                   = local.importer_cidrs
    virtual_network_subnet_ids = [var.subnet_id]
  }

  lifecycle {
    precondition {
      condition = length(local.importer_cidrs) > 0 && !anytrue([
        for cidr in local.importer_cidrs : can(regex("^(10|172\\.(1[6-9]|2[0-9]|3[01])|192\\.168)\\.", cidr))
      ])
      error_message = "OpenTofu imports pfx through the firewall of Key Vault, which accepts only public networks. Set pfx.importer_cidrs to the public address of the machine that runs OpenTofu, such as 203.0.113.7/32."
    }
  }
}

resource "azurerm_role_assignment" "pfx_importer" {
  count = var.pfx != null && !var.access_policies ? 1 : 0

  scope                = azurerm_key_vault.pfx[0].id
  role_definition_name = "Key Vault Certificates Officer"
  principal_id         = local.importer_id
}

resource "azurerm_role_assignment" "pfx_nodes" {
  count = var.pfx != null && !var.access_policies ? 1 : 0

  scope                = azurerm_key_vault.pfx[0].id
  role_definition_name = "Key Vault Secrets User"
  principal_id         = azurerm_user_assigned_identity.node.principal_id
  principal_type       = "ServicePrincipal"
}

resource "azurerm_key_vault_access_policy" "pfx_importer" {
  count = var.pfx != null && var.access_policies ? 1 : 0

  key_vault_id            = azurerm_key_vault.pfx[0].id
  tenant_id               = data.azurerm_client_config.current.tenant_id
  object_id               = local.importer_id
  certificate_permissions = ["Delete", "Get", "Import", "Purge", "Recover", "Update"]
}

resource "azurerm_key_vault_access_policy" "pfx_nodes" {
  count = var.pfx != null && var.access_policies ? 1 : 0

  key_vault_id       = azurerm_key_vault.pfx[0].id
  tenant_id          = data.azurerm_client_config.current.tenant_id
  object_id          = azurerm_user_assigned_identity.node.principal_id
  secret_permissions = ["Get"]
}

# Key Vault decrypts the file and serves it without a password, so the nodes need none.
resource "azurerm_key_vault_certificate" "pfx" {
  count = var.pfx == null ? 0 : 1

  name         = local.pfx_name
  key_vault_id = azurerm_key_vault.pfx[0].id
  tags         = var.tags

  certificate {
    contents = sensitive(filebase64(pathexpand(var.pfx.file)))
    password = var.pfx_password
  }

  depends_on = [azurerm_key_vault_access_policy.pfx_importer, azurerm_role_assignment.pfx_importer]
}
