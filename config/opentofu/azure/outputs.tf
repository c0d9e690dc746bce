output "address" {
  description = "URL of the load balancer, for VAULT_ADDR."
  value       = "https://${var.certificate == null ? local.host : try(var.tls_names[0], local.host)}:8200"

  precondition {
    condition     = var.certificate != null || var.certificate_authority == null
    error_message = "certificate_authority is the issuer of certificate. Set both, or leave certificate_authority out."
  }
}

output "load_balancer" {
  description = "Target for the DNS records of tls_names: a host name if the load balancer is public, else an IP address."
  value       = local.host
}

output "nodes" {
  description = "Resource ID, private address and SSH command of each machine, by its node ID."
  value = {
    for name, node in azurerm_linux_virtual_machine.node : name => {
      id      = node.id
      address = azurerm_network_interface.node[name].private_ip_address
      ssh     = try("ssh -p ${local.ssh_ports[name]} azureuser@${local.host}", "ssh azureuser@${azurerm_network_interface.node[name].private_ip_address}")
    }
  }
}

output "key_id" {
  description = "Resource ID of the key of the seal."
  value       = local.key_id
}

output "principal_id" {
  description = "Managed identity of the data nodes, for further roles."
  value       = azurerm_user_assigned_identity.node.principal_id
}
