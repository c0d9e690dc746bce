# Plans the module with the schema of the real provider. The mock contacts no cloud.

mock_provider "azurerm" {
  mock_data "azurerm_client_config" {
    defaults = {
      tenant_id       = "11111111-2222-3333-4444-555555555555"
      subscription_id = "00000000-0000-0000-0000-000000000000"
      object_id       = "44444444-4444-4444-4444-444444444444"
    }
  }
  mock_resource "azurerm_user_assigned_identity" {
    defaults = {
      id           = "/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/group/providers/Microsoft.ManagedIdentity/userAssignedIdentities/nodes"
      client_id    = "22222222-2222-2222-2222-222222222222"
      principal_id = "33333333-3333-3333-3333-333333333333"
    }
  }
  mock_resource "azurerm_key_vault" {
    defaults = {
      id = "/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/group/providers/Microsoft.KeyVault/vaults/seal"
    }
  }
  mock_resource "azurerm_network_interface" {
    defaults = {
      id                 = "/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/group/providers/Microsoft.Network/networkInterfaces/node"
      private_ip_address = "10.0.0.4"
    }
  }
  mock_resource "azurerm_application_security_group" {
    defaults = {
      id = "/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/group/providers/Microsoft.Network/applicationSecurityGroups/nodes"
    }
  }
  mock_resource "azurerm_network_security_group" {
    defaults = {
      id = "/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/group/providers/Microsoft.Network/networkSecurityGroups/nodes"
    }
  }
  mock_resource "azurerm_availability_set" {
    defaults = {
      id = "/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/group/providers/Microsoft.Compute/availabilitySets/nodes"
    }
  }
  mock_resource "azurerm_public_ip" {
    defaults = {
      id   = "/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/group/providers/Microsoft.Network/publicIPAddresses/api"
      fqdn = "strongroom.westeurope.cloudapp.example"
    }
  }
  mock_resource "azurerm_lb" {
    defaults = {
      id                 = "/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/group/providers/Microsoft.Network/loadBalancers/api"
      private_ip_address = "10.0.0.9"
    }
  }
  mock_resource "azurerm_lb_backend_address_pool" {
    defaults = {
      id = "/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/group/providers/Microsoft.Network/loadBalancers/api/backendAddressPools/nodes"
    }
  }
  mock_resource "azurerm_lb_probe" {
    defaults = {
      id = "/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/group/providers/Microsoft.Network/loadBalancers/api/probes/health"
    }
  }
  mock_resource "azurerm_storage_account" {
    defaults = { id = "/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/group/providers/Microsoft.Storage/storageAccounts/package" }
  }
  mock_resource "azurerm_storage_container" {
    defaults = { id = "/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/group/providers/Microsoft.Storage/storageAccounts/package/blobServices/default/containers/package" }
  }
  mock_resource "azurerm_storage_blob" {
    defaults = { url = "https://package.example/package/package.deb" }
  }
  mock_resource "azurerm_lb_nat_rule" {
    defaults = {
      id = "/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/group/providers/Microsoft.Network/loadBalancers/api/inboundNatRules/ssh"
    }
  }
}

variables {
  resource_group_name = "group"
  location            = "westeurope"
  subnet_id           = "/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/group/providers/Microsoft.Network/virtualNetworks/network/subnets/nodes"
  ssh_public_key      = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
  client_cidrs        = ["10.1.0.0/16"]
  admin_cidrs         = ["10.2.0.4/32"]
  package_url         = "https://packages.example/strongroom_0.2.0-1_amd64.deb"
  package_sha256      = "0000000000000000000000000000000000000000000000000000000000000000"
}

run "three_nodes" {
  command = plan

  assert {
    condition     = { for name, node in azurerm_linux_virtual_machine.node : name => node.zone } == { node-1 = "1", node-2 = "2", node-3 = "3" }
    error_message = "Each node must have its own zone."
  }
  assert {
    condition     = alltrue([for node in azurerm_linux_virtual_machine.node : length(node.identity) == 1])
    error_message = "Each data node must have the identity."
  }
  assert {
    condition = (
      azurerm_role_assignment.seal[0].role_definition_name == "Key Vault Crypto Service Encryption User" &&
      endswith(azurerm_role_assignment.seal[0].scope, "/vaults/seal/keys/seal") && length(azurerm_role_assignment.certificate) == 0
    )
    error_message = "The identity must have one role, on the key alone."
  }
  assert {
    condition     = jsondecode(azurerm_resource_group_template_deployment.key.template_content).resources[0].properties.keyOps == ["wrapKey", "unwrapKey"]
    error_message = "The key must only wrap and unwrap."
  }
  assert {
    condition = alltrue([
      for key in jsondecode(azurerm_resource_group_template_deployment.key.template_content).resources :
      timecmp("${key.apiVersion}T00:00:00Z", "2026-02-01T00:00:00Z") >= 0
    ])
    error_message = "Azure retires the management API versions of Key Vault before 2026-02-01."
  }
  assert {
    condition     = azurerm_key_vault.seal.purge_protection_enabled && azurerm_key_vault.seal.network_acls[0].default_action == "Deny"
    error_message = "The vault must have purge protection and a firewall."
  }
  assert {
    condition     = output.address == "https://10.0.0.9:8200" && length(azurerm_public_ip.this) == 0 && length(azurerm_lb_nat_rule.ssh) == 0
    error_message = "The load balancer must be internal."
  }
  assert {
    condition     = azurerm_lb_probe.health.request_path == "/v1/sys/health?standbyok=true"
    error_message = "The health probe must accept standbys."
  }
  assert {
    condition     = [for name, rule in azurerm_network_security_rule.this : name if contains(rule.destination_port_ranges, "8201")] == ["cluster"]
    error_message = "Only nodes must reach the cluster port."
  }
  assert {
    condition = (
      azurerm_key_vault.seal.rbac_authorization_enabled &&
      length(concat(azurerm_key_vault_access_policy.seal, azurerm_key_vault.pfx, azurerm_availability_set.node)) == 0
    )
    error_message = "By default, there must be one vault with Azure RBAC, and no availability set."
  }
}

run "pair_with_witness" {
  command = plan

  variables {
    witness   = true
    public    = true
    tls_names = ["secrets.example"]
  }

  assert {
    condition     = length(azurerm_linux_virtual_machine.node["witness"].identity) == 0
    error_message = "The witness must not have an identity."
  }
  assert {
    condition     = keys(azurerm_network_interface_backend_address_pool_association.node) == ["node-1", "node-2"]
    error_message = "The load balancer must not use the witness."
  }
  assert {
    condition     = output.nodes.witness.ssh == "ssh -p 2203 azureuser@strongroom.westeurope.cloudapp.example"
    error_message = "The public load balancer must forward SSH to the witness."
  }
}

run "certificate_from_key_vault" {
  command = plan

  variables {
    admin_cidrs = []
    tls_names   = ["secrets.example"]
    certificate = {
      key_vault_id = "/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/group/providers/Microsoft.KeyVault/vaults/certificates"
      name         = "secrets"
    }
    certificate_authority = "-----BEGIN CERTIFICATE-----"
  }

  assert {
    condition = alltrue([
      for files in [{ for file in yamldecode(module.nodes.cloud_config["node-1"]).write_files : file.path => file.content }] :
      files[jsondecode(files["/opt/strongroom-setup/first.json"]).tls_ca_file] == "-----BEGIN CERTIFICATE-----"
    ])
    error_message = "The answers of the first node must name a file with the authority."
  }
  assert {
    condition     = endswith(azurerm_role_assignment.certificate[0].scope, "/vaults/certificates/secrets/secrets")
    error_message = "The identity must read only this certificate."
  }
  assert {
    condition     = output.address == "https://secrets.example:8200"
    error_message = "The address must have the name in the certificate."
  }
  assert {
    condition     = keys(azurerm_network_security_rule.this) == ["clients", "cluster", "probe"]
    error_message = "Azure refuses a rule without a source."
  }
}

run "authority_without_certificate_and_two_raft_nodes" {
  command = plan

  variables {
    node_count            = 2
    certificate_authority = "-----BEGIN CERTIFICATE-----"
  }

  expect_failures = [output.address, output.nodes]
}

# tests/header.der has only the first bytes of a PFX file, because only Key Vault reads the rest.
run "five_nodes_with_pfx_and_access_policies" {
  command = plan

  variables {
    node_count            = 5
    public                = true
    access_policies       = true
    admin_cidrs           = ["203.0.113.7/32"]
    tls_names             = ["secrets.example"]
    pfx                   = { file = "tests/header.der" }
    pfx_password          = "the password"
    certificate_authority = "-----BEGIN CERTIFICATE-----"
  }

  assert {
    condition     = [for node in azurerm_linux_virtual_machine.node : node.zone] == ["1", "2", "3", "1", "2"]
    error_message = "No zone must have a majority of the nodes."
  }
  assert {
    condition = (
      length(azurerm_network_interface_backend_address_pool_association.node) == 5 &&
      [for rule in azurerm_lb_nat_rule.ssh : rule.frontend_port] == [2201, 2202, 2203, 2204, 2205]
    )
    error_message = "The load balancer must use all nodes, and have an SSH port for each."
  }
  assert {
    condition = (
      !azurerm_key_vault.seal.rbac_authorization_enabled && !azurerm_key_vault.pfx[0].rbac_authorization_enabled &&
      length(concat(azurerm_role_assignment.seal, azurerm_role_assignment.pfx_importer, azurerm_role_assignment.pfx_nodes)) == 0
    )
    error_message = "With access policies, the module must assign no roles."
  }
  assert {
    condition = (
      azurerm_key_vault_access_policy.seal[0].key_permissions == tolist(["Get", "UnwrapKey", "WrapKey"]) &&
      azurerm_key_vault_access_policy.pfx_nodes[0].secret_permissions == tolist(["Get"]) &&
      azurerm_key_vault_access_policy.pfx_importer[0].object_id == "44444444-4444-4444-4444-444444444444"
    )
    error_message = "The nodes must have only the permissions that they use, and the caller must be the importer."
  }
  assert {
    condition = (
      azurerm_key_vault.pfx[0].network_acls[0].default_action == "Deny" &&
      azurerm_key_vault.pfx[0].network_acls[0].ip_rules == toset(var.admin_cidrs) &&
      azurerm_key_vault.seal.network_acls[0].ip_rules == null
    )
    error_message = "Administrators must reach the vault of the certificate, but not that of the seal."
  }
  assert {
    condition     = azurerm_key_vault_certificate.pfx[0].certificate[0] == { contents = filebase64("tests/header.der"), password = "the password" }
    error_message = "Key Vault must get the file and its password."
  }
  assert {
    condition = alltrue([
      for text in module.nodes.cloud_config :
      strcontains(text, "https://${azurerm_key_vault.pfx[0].name}.vault.azure.net/secrets/${azurerm_key_vault_certificate.pfx[0].name}") &&
      !strcontains(text, "the password") && !strcontains(text, filebase64("tests/header.der"))
    ])
    error_message = "User data must name the certificate, and contain neither the file nor its password."
  }
}

run "no_zones_and_pfx_without_password" {
  command = plan

  variables {
    zones         = false
    fault_domains = 2
    public        = true
    tls_names     = ["secrets.example"]
    pfx           = { file = "tests/header.der", importer_cidrs = ["203.0.113.7/32"], importer_id = "55555555-5555-5555-5555-555555555555" }
  }

  assert {
    condition = azurerm_public_ip.this[0].zones == null && azurerm_availability_set.node[0].platform_fault_domain_count == 2 && alltrue([
      for node in azurerm_linux_virtual_machine.node : node.zone == null && node.availability_set_id == azurerm_availability_set.node[0].id
    ])
    error_message = "Nothing must name a zone, and all nodes must be in the availability set."
  }
  assert {
    condition = (
      azurerm_role_assignment.pfx_importer[0].principal_id == var.pfx.importer_id &&
      azurerm_role_assignment.pfx_nodes[0].role_definition_name == "Key Vault Secrets User" &&
      length(concat(azurerm_key_vault_access_policy.pfx_importer, azurerm_key_vault_access_policy.pfx_nodes)) == 0
    )
    error_message = "The vault of the certificate must use roles."
  }
}

run "no_zones_and_certificate_with_access_policies" {
  command = plan

  variables {
    zones     = false
    tls_names = ["secrets.example"]
    certificate = {
      key_vault_id    = "/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/group/providers/Microsoft.KeyVault/vaults/certificates"
      name            = "secrets"
      access_policies = true
    }
  }

  assert {
    condition     = azurerm_lb.this.frontend_ip_configuration[0].zones == null
    error_message = "The internal load balancer must not name a zone."
  }
  assert {
    condition = (
      azurerm_key_vault_access_policy.certificate[0].key_vault_id == var.certificate.key_vault_id &&
      length(azurerm_role_assignment.certificate) == 0 && azurerm_key_vault.seal.rbac_authorization_enabled
    )
    error_message = "Only the vault of the certificate must get an access policy."
  }
}

run "wrong_variables" {
  command = plan

  variables {
    node_count        = 4
    fault_domains     = 1
    pfx               = { file = "main.tf" }
    storage           = "s3"
    package_file      = "missing.deb"
    replication_cidrs = ["10.3.0.1"]
  }

  expect_failures = [var.node_count, var.fault_domains, var.pfx, var.storage, var.package_file, var.replication_cidrs]
}

run "pfx_from_a_private_network" {
  command = plan

  variables {
    tls_names = ["secrets.example"]
    pfx       = { file = "tests/header.der" }
  }

  expect_failures = [azurerm_key_vault.pfx]
}

run "pfx_without_names_and_with_witness" {
  command = plan

  variables {
    witness = true
    pfx     = { file = "tests/header.der", importer_cidrs = ["203.0.113.7/32"] }
  }

  expect_failures = [output.address, output.nodes]
}

run "pair_on_a_bucket" {
  command = plan

  variables {
    name              = "fifteen4letters"
    node_count        = 2
    storage           = "bucket"
    audit_log         = true
    daily_snapshots   = true
    replication_cidrs = ["10.3.0.0/24"]
    package_file      = "../nodes/tests/package"
    package_url       = null
    package_sha256    = null
  }

  assert {
    condition     = [for node in azurerm_linux_virtual_machine.node : node.zone] == ["1", "2"]
    error_message = "The two nodes must be in different zones."
  }
  assert {
    condition = alltrue([
      for account in [jsondecode(azurerm_resource_group_template_deployment.data[0].template_content).resources[0]] :
      can(regex("^[a-z0-9]{3,24}$", account.name)) && account.sku.name == "Standard_ZRS" &&
      !account.properties.allowSharedKeyAccess && !account.properties.allowBlobPublicAccess &&
      account.properties.networkAcls == { defaultAction = "Deny", bypass = "None", virtualNetworkRules = [{ id = var.subnet_id, action = "Allow" }] }
    ])
    error_message = "The account must have a valid name, survive the loss of a zone, and admit only identities in the subnet."
  }
  assert {
    condition = (
      azurerm_role_assignment.data[0].role_definition_name == "Storage Blob Data Contributor" &&
      endswith(azurerm_role_assignment.data[0].scope, "/storageAccounts/${local.account_names.data}/blobServices/default/containers/data") &&
      azurerm_role_assignment.package["nodes"].role_definition_name == "Storage Blob Data Reader" &&
      endswith(azurerm_role_assignment.package["nodes"].scope, "/containers/package")
    )
    error_message = "The identity must write only to the container of the data, and only read the package."
  }
  assert {
    condition     = !azurerm_storage_account.package[0].allow_nested_items_to_be_public && azurerm_storage_container.package[0].container_access_type == "private"
    error_message = "The package must be private."
  }
  assert {
    condition = (
      azurerm_network_security_rule.this["replication"].source_address_prefixes == toset(["10.3.0.0/24"]) &&
      azurerm_network_security_rule.this["replication"].destination_port_ranges == toset(["8201"]) &&
      length(toset([for rule in azurerm_network_security_rule.this : rule.priority])) == 5
    )
    error_message = "A secondary must reach only the cluster port, and each rule needs its own priority."
  }
}

run "witness_with_package_file_and_no_zones" {
  command = plan

  variables {
    witness        = true
    package_file   = "../nodes/tests/package"
    package_url    = null
    package_sha256 = upper(filesha256("../nodes/tests/package"))
    zones          = false
  }

  override_resource {
    target = azurerm_user_assigned_identity.witness
    values = {
      id           = "/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups/group/providers/Microsoft.ManagedIdentity/userAssignedIdentities/witness"
      client_id    = "66666666-6666-6666-6666-666666666666"
      principal_id = "77777777-7777-7777-7777-777777777777"
    }
  }

  assert {
    condition = (
      azurerm_linux_virtual_machine.node["witness"].identity[0].identity_ids == toset([azurerm_user_assigned_identity.witness[0].id]) &&
      azurerm_role_assignment.package["witness"].principal_id == "77777777-7777-7777-7777-777777777777" &&
      strcontains(module.nodes.cloud_config["witness"], "CLIENT_ID='66666666-")
    )
    error_message = "The witness must read the package with its own identity."
  }
  assert {
    condition     = length(toset([for node in azurerm_linux_virtual_machine.node : node.size])) == 1 && azurerm_storage_account.package[0].account_replication_type == "LRS"
    error_message = "Without zones, all machines must have one size, and the account cannot be zone-redundant."
  }
}

run "bucket_with_witness" {
  command = plan

  variables {
    storage = "bucket"
    witness = true
  }

  expect_failures = [output.nodes]
}

run "package_file_with_another_checksum" {
  command = plan

  variables {
    package_file = "../nodes/tests/package"
    package_url  = null
  }

  expect_failures = [azurerm_storage_blob.package]
}

run "two_packages" {
  command = plan

  variables {
    package_file   = "../nodes/tests/package"
    package_sha256 = null
  }

  expect_failures = [azurerm_storage_blob.package]
}

run "reserved_public_name" {
  command = plan

  variables {
    name           = "login-vault"
    public         = true
    storage        = "bucket"
    package_file   = "../nodes/tests/package"
    package_url    = null
    package_sha256 = null
  }

  expect_failures = [azurerm_public_ip.this, azurerm_resource_group_template_deployment.data, azurerm_storage_account.package]
}

run "overlapping_networks" {
  command = plan

  variables {
    client_cidrs      = ["0.0.0.0/0", "203.0.113.7/32"]
    admin_cidrs       = ["10.0.0.0/8", "10.0.0.0/16", "10.0.9.4/32", "11.0.0.0/8"]
    replication_cidrs = ["10.3.0.5/24", "10.3.0.0/24", "10.3.1.0/25", "10.3.1.128/25"]
  }

  assert {
    condition = (
      azurerm_network_security_rule.this["clients"].source_address_prefixes == toset(["0.0.0.0/0"]) &&
      azurerm_network_security_rule.this["admins"].source_address_prefixes == toset(["10.0.0.0/8", "11.0.0.0/8"]) &&
      azurerm_network_security_rule.this["replication"].source_address_prefixes == toset(["10.3.0.0/24", "10.3.1.0/25", "10.3.1.128/25"])
    )
    error_message = "Azure rejects a rule whose sources overlap."
  }
}
