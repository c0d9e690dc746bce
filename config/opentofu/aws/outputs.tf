output "address" {
  description = "URL of the load balancer, for VAULT_ADDR."
  value       = "https://${lower(aws_lb.this.dns_name)}:8200"
}

output "load_balancer" {
  description = "Target for the DNS records of tls_names."
  value       = { dns_name = aws_lb.this.dns_name, zone_id = aws_lb.this.zone_id }
}

output "nodes" {
  description = "Instance ID and private address of each machine, by its node ID."
  value       = { for name, node in aws_instance.node : name => { id = node.id, address = aws_network_interface.node[name].private_ip } }
}

output "key_id" {
  description = "ARN of the key of the seal."
  value       = aws_kms_key.seal.arn
}

output "role_name" {
  description = "IAM role of the data nodes, for further permissions."
  value       = aws_iam_role.node.name
}
