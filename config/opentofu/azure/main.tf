# The machines of a Strongroom cluster on Azure. docs/clusters/clouds.md describes the module.

terraform {
  required_version = ">= 1.8"

  required_providers {
    azurerm = {
      source  = "hashicorp/azurerm"
      version = "~> 4.74"
    }
  }
}

data "azurerm_client_config" "current" {}

locals {
  zones = ["1", "2", "3"]
  # The zone of each node, by the node's name.
  nodes      = zipmap(["node-1", "node-2", var.witness ? "witness" : "node-3"], local.zones)
  data_nodes = toset([for name in keys(local.nodes) : name if name != "witness"])
  # The names of key vaults and public addresses must differ from those of all other customers.
  unique_name = "${var.name}-${substr(sha256("${data.azurerm_client_config.current.subscription_id}/${var.resource_group_name}"), 0, 8)}"
  login       = { auth_method = "managed_identity", client_id = azurerm_user_assigned_identity.node.client_id }
}

module "nodes" {
  source = "../nodes"

  addresses      = { for name, interface in azurerm_network_interface.node : name => interface.private_ip_address }
  seal           = "azurekeyvault"
  seal_settings  = merge(local.login, { vault_name = azurerm_key_vault.seal.name, key_name = local.key_name })
  tls            = var.certificate == null ? "own" : "azurekeyvault"
  tls_settings   = var.certificate == null ? {} : merge(local.login, { certificate_id = local.certificate_url })
  tls_names      = var.certificate == null ? concat(var.tls_names, [local.host]) : var.tls_names
  package_url    = var.package_url
  package_sha256 = var.package_sha256
  recovery       = var.recovery

  certificate_authority = var.certificate_authority

  fixed = {
    name                = var.name
    witness             = var.witness
    resource_group_name = var.resource_group_name
    location            = var.location
    subnet_id           = var.subnet_id
    public              = var.public
    tls_names           = jsonencode(var.tls_names)
    certificate         = jsonencode(var.certificate)
  }

  # If one of these fails, the next apply is still the one that founds the cluster.
  depends_on = [
    azurerm_lb_rule.api,
    azurerm_network_interface_application_security_group_association.node,
    azurerm_network_interface_backend_address_pool_association.node,
    azurerm_network_interface_nat_rule_association.ssh,
    azurerm_network_interface_security_group_association.node,
    azurerm_network_security_rule.this,
    azurerm_role_assignment.certificate,
    azurerm_role_assignment.seal,
  ]
}

resource "azurerm_linux_virtual_machine" "node" {
  for_each = local.nodes

  name                  = "${var.name}-${each.key}"
  resource_group_name   = var.resource_group_name
  location              = var.location
  zone                  = each.value
  size                  = each.key == "witness" ? var.witness_size : var.size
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
    for_each = each.key == "witness" ? [] : [azurerm_user_assigned_identity.node.id]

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
