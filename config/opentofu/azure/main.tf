# The machines of a Strongroom cluster on Azure. docs/clusters/clouds.md describes the module.

terraform {
  required_version = ">= 1.8"

  required_providers {
    # Earlier providers manage key vaults with API versions that Azure retires. See docs/internals/api-versions.md.
    azurerm = {
      source  = "hashicorp/azurerm"
      version = "~> 4.81"
    }
  }
}

data "azurerm_client_config" "current" {}

locals {
  reserved_name = {
    pattern = "^login|^xbox|microsoft|windows"
    error   = "Azure reserves public names that start with login or xbox, or contain microsoft or windows. Choose another name."
  }

  zones = var.zones ? ["1", "2", "3"] : null
  # The index of each node, by the node's name.
  nodes      = { for index in range(var.node_count) : (var.witness && index == 2 ? "witness" : "node-${index + 1}") => index }
  data_nodes = toset([for name in keys(local.nodes) : name if name != "witness"])
  # The names of key vaults and public addresses must differ from those of all other customers.
  unique_name = "${var.name}-${substr(sha256("${data.azurerm_client_config.current.subscription_id}/${var.resource_group_name}"), 0, 8)}"
  login       = { auth_method = "managed_identity", client_id = azurerm_user_assigned_identity.node.client_id }
  # The machines of an availability set share one hardware cluster, which may not offer a second family of sizes.
  witness_size = coalesce(var.witness_size, var.zones ? "Standard_B2ls_v2" : var.size)
  # The identities of each machine. A witness has one only to download package_file.
  identities = {
    for name in keys(local.nodes) : name => name == "witness" ? azurerm_user_assigned_identity.witness : [azurerm_user_assigned_identity.node]
  }
}

module "nodes" {
  source = "../nodes"

  addresses      = { for name, interface in azurerm_network_interface.node : name => interface.private_ip_address }
  seal           = "azurekeyvault"
  seal_settings  = merge(local.login, { vault_name = azurerm_key_vault.seal.name, key_name = local.key_name })
  tls            = local.has_certificate ? "azurekeyvault" : "own"
  tls_settings   = local.has_certificate ? merge(local.login, { certificate_id = local.certificate_url }) : {}
  tls_names      = local.has_certificate ? var.tls_names : concat(var.tls_names, [local.host])
  package_url    = local.package_url
  package_sha256 = local.package_sha256
  package_login  = local.package_login
  recovery       = var.recovery

  audit_log       = var.audit_log
  daily_snapshots = var.daily_snapshots

  bucket = !local.has_bucket ? null : {
    storage  = "azure"
    settings = { accountName = local.account_names.data, container = local.data_container, client_id = local.login.client_id }
  }

  certificate_authority = var.certificate_authority
  user_data_limit       = 65535

  # zones, pfx and storage share the entries of other variables, because a new entry would change existing plans.
  fixed = {
    name                = var.name
    witness             = local.has_bucket ? "${var.witness} with storage = \"bucket\"" : var.witness
    resource_group_name = var.resource_group_name
    location            = var.zones ? var.location : "${var.location} with zones = false and fault_domains = ${var.fault_domains}"
    subnet_id           = var.subnet_id
    public              = var.public
    tls_names           = jsonencode(var.tls_names)
    certificate = (
      var.pfx != null ? "null with pfx" :
      jsonencode(var.certificate == null ? null : { key_vault_id = var.certificate.key_vault_id, name = var.certificate.name })
    )
  }

  # If one of these fails, the next apply is still the one that founds the cluster.
  depends_on = [
    azurerm_availability_set.node,
    azurerm_key_vault_access_policy.certificate,
    azurerm_key_vault_access_policy.pfx_nodes,
    azurerm_key_vault_access_policy.seal,
    azurerm_key_vault_certificate.pfx,
    azurerm_lb_rule.api,
    azurerm_network_interface_application_security_group_association.node,
    azurerm_network_interface_backend_address_pool_association.node,
    azurerm_network_interface_nat_rule_association.ssh,
    azurerm_network_interface_security_group_association.node,
    azurerm_network_security_rule.this,
    azurerm_role_assignment.certificate,
    azurerm_role_assignment.data,
    azurerm_role_assignment.package,
    azurerm_role_assignment.pfx_nodes,
    azurerm_role_assignment.seal,
    azurerm_storage_blob.package,
  ]
}

# Without zones, this set spreads the machines over racks, and lets Azure restart only one at a time.
resource "azurerm_availability_set" "node" {
  count = var.zones ? 0 : 1

  name                         = "${var.name}-nodes"
  resource_group_name          = var.resource_group_name
  location                     = var.location
  platform_fault_domain_count  = var.fault_domains
  platform_update_domain_count = 5
  tags                         = var.tags
}

resource "azurerm_linux_virtual_machine" "node" {
  for_each = local.nodes

  name                  = "${var.name}-${each.key}"
  resource_group_name   = var.resource_group_name
  location              = var.location
  zone                  = var.zones ? element(local.zones, each.value) : null
  availability_set_id   = one(azurerm_availability_set.node[*].id)
  size                  = each.key == "witness" ? local.witness_size : var.size
  network_interface_ids = [azurerm_network_interface.node[each.key].id]
  admin_username        = "azureuser"
  custom_data           = base64gzip(module.nodes.cloud_config[each.key])
  secure_boot_enabled   = true
  vtpm_enabled          = true
  tags                  = var.tags

  admin_ssh_key {
    username   = "azureuser"
    public_key = var.ssh_public_key
  }

  dynamic "identity" {
    for_each = local.identities[each.key][*].id

    content {
      type         = "UserAssigned"
      identity_ids = [identity.value]
    }
  }

  os_disk {
    storage_account_type = "Premium_LRS"
    disk_size_gb         = var.disk_size
    # A write cache on the host could lose what Raft has acknowledged.
    caching = "ReadOnly"
  }

  source_image_reference {
    publisher = var.image.publisher
    offer     = var.image.offer
    sku       = var.image.sku
    version   = var.image.version
  }

  lifecycle {
    # A change would restart or replace all machines at once, and their disks have the data.
    ignore_changes = all
  }
}
