# The key of the seal, and the identity of the data nodes.

locals {
  key_name = "seal"
  key_id   = "${azurerm_key_vault.seal.id}/keys/${local.key_name}"
}

# Unlike a system-assigned identity, this one gets its roles before the machines start.
resource "azurerm_user_assigned_identity" "node" {
  name                = "${var.name}-nodes"
  resource_group_name = var.resource_group_name
  location            = var.location
  tags                = var.tags
}

resource "azurerm_key_vault" "seal" {
  name                       = local.unique_name
  resource_group_name        = var.resource_group_name
  location                   = var.location
  tenant_id                  = data.azurerm_client_config.current.tenant_id
  sku_name                   = "standard"
  rbac_authorization_enabled = !var.access_policies
  purge_protection_enabled   = true
  soft_delete_retention_days = 90
  tags                       = var.tags

  network_acls {
    default_action             = "Deny"
    bypass                     = "None"
    virtual_network_subnet_ids = [var.subnet_id]
  }

  lifecycle {
    prevent_destroy = true
  }
}

# Resource Manager creates the key. With azurerm_key_vault_key, everyone who plans would need a role in
# the vault and an opening in its firewall.
resource "azurerm_resource_group_template_deployment" "key" {
  name                = "${var.name}-key"
  resource_group_name = var.resource_group_name
  deployment_mode     = "Incremental"

  template_content = jsonencode({
    "$schema"      = "https://schema.management.azure.com/schemas/2019-04-01/deploymentTemplate.json#"
    contentVersion = "1.0.0.0"
    resources = [{
      type       = "Microsoft.KeyVault/vaults/keys"
      apiVersion = "2026-02-01"
      name       = "${azurerm_key_vault.seal.name}/${local.key_name}"
      properties = { kty = "RSA", keySize = 3072, keyOps = ["wrapKey", "unwrapKey"] }
    }]
  })

  lifecycle {
    prevent_destroy = true
    # Resource Manager never changes an existing key, so a second deployment could only fail or do nothing.
    ignore_changes = [template_content]
  }
}

# On a key, this role allows get, wrapKey and unwrapKey, which are the calls of the seal.
resource "azurerm_role_assignment" "seal" {
  count = var.access_policies ? 0 : 1

  scope                = local.key_id
  role_definition_name = "Key Vault Crypto Service Encryption User"
  principal_id         = azurerm_user_assigned_identity.node.principal_id
  # With the type, Azure accepts an identity that its directory has not replicated yet.
  principal_type = "ServicePrincipal"

  depends_on = [azurerm_resource_group_template_deployment.key]
}

moved {
  from = azurerm_role_assignment.seal
  to   = azurerm_role_assignment.seal[0]
}

resource "azurerm_key_vault_access_policy" "seal" {
  count = var.access_policies ? 1 : 0

  key_vault_id    = azurerm_key_vault.seal.id
  tenant_id       = data.azurerm_client_config.current.tenant_id
  object_id       = azurerm_user_assigned_identity.node.principal_id
  key_permissions = ["Get", "UnwrapKey", "WrapKey"]

  depends_on = [azurerm_resource_group_template_deployment.key]
}
