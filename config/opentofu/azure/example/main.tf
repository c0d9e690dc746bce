# A new virtual network with a Strongroom cluster. By default, its public load balancer admits only your
# network. ../variables.tf describes the variables.

terraform {
  required_providers {
    azurerm = {
      source  = "hashicorp/azurerm"
      version = "~> 4.81"
    }
  }
}

variable "location" {
  type = string
}

variable "my_cidr" {
  description = "Your public IPv4 network, such as 203.0.113.7/32."
  type        = string
}

variable "ssh_public_key" {
  type = string
}

variable "package_file" {
  type    = string
  default = null
}

variable "package_url" {
  type    = string
  default = null
}

variable "package_sha256" {
  type    = string
  default = null
}

variable "storage" {
  type    = string
  default = "raft"
}

variable "audit_log" {
  type    = bool
  default = false
}

variable "daily_snapshots" {
  type    = bool
  default = false
}

variable "witness" {
  type    = bool
  default = false
}

variable "node_count" {
  type    = number
  default = 3
}

variable "zones" {
  type    = bool
  default = true
}

variable "fault_domains" {
  type    = number
  default = 3
}

variable "access_policies" {
  type    = bool
  default = false
}

variable "client_cidrs" {
  description = "IPv4 networks that may connect to the load balancer, besides my_cidr."
  type        = set(string)
  default     = []
}

variable "tls_names" {
  type    = list(string)
  default = []
}

variable "pfx" {
  type    = any
  default = null
}

variable "pfx_password" {
  type      = string
  default   = ""
  sensitive = true
}

variable "certificate_authority" {
  type    = string
  default = null
}

provider "azurerm" {
  features {}
}

module "strongroom" {
  source = "./.."

  resource_group_name = azurerm_resource_group.this.name
  location            = azurerm_resource_group.this.location
  subnet_id           = azurerm_subnet_nat_gateway_association.nodes.subnet_id
  public              = true
  client_cidrs        = setunion([var.my_cidr], var.client_cidrs)
  admin_cidrs         = [var.my_cidr]
  ssh_public_key      = var.ssh_public_key
  witness             = var.witness
  package_url         = var.package_url
  package_sha256      = var.package_sha256

  package_file    = var.package_file
  storage         = var.storage
  audit_log       = var.audit_log
  daily_snapshots = var.daily_snapshots

  node_count      = var.node_count
  zones           = var.zones
  fault_domains   = var.fault_domains
  access_policies = var.access_policies

  tls_names             = var.tls_names
  pfx                   = var.pfx
  pfx_password          = var.pfx_password
  certificate_authority = var.certificate_authority
}

output "address" {
  value = module.strongroom.address
}

output "load_balancer" {
  value = module.strongroom.load_balancer
}

output "ssh" {
  value = { for name, node in module.strongroom.nodes : name => node.ssh }
}
