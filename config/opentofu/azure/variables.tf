variable "name" {
  description = "Name of the cluster, and prefix of the names of its resources. It cannot change later."
  type        = string
  default     = "strongroom"

  validation {
    condition     = can(regex("^[a-z](-?[a-z0-9])+$", var.name)) && length(var.name) <= 15
    error_message = "name must have 2 to 15 lower-case letters, digits or single hyphens, and start with a letter."
  }
}

variable "resource_group_name" {
  description = "Existing resource group for all resources. It cannot change later."
  type        = string
}

variable "location" {
  description = "Region with the availability zones 1, 2 and 3. It cannot change later."
  type        = string
}

variable "subnet_id" {
  description = "Subnet with the service endpoint Microsoft.KeyVault and a route to the package. It cannot change later."
  type        = string
}

variable "public" {
  description = "Whether the load balancer has a public address. It cannot change later."
  type        = bool
  default     = false
  nullable    = false
}

variable "ssh_public_key" {
  description = "Public SSH key of the user azureuser on new machines."
  type        = string
}

variable "witness" {
  description = "Whether the third machine is a witness instead of a data node. It cannot change later."
  type        = bool
  default     = false
  nullable    = false
}

variable "package_url" {
  description = "URL from which new machines download the Debian package. It must work without credentials."
  type        = string
}

variable "package_sha256" {
  description = "SHA-256 checksum of the Debian package."
  type        = string
}

variable "client_cidrs" {
  description = "IPv4 networks that may connect to the load balancer."
  type        = set(string)

  validation {
    condition     = length(var.client_cidrs) > 0 && alltrue([for cidr in var.client_cidrs : can(cidrnetmask(cidr))])
    error_message = "client_cidrs must have one or more IPv4 networks, such as 10.0.0.0/16."
  }
}

variable "admin_cidrs" {
  description = "IPv4 networks that may connect to SSH and to the API of each machine."
  type        = set(string)

  validation {
    condition     = alltrue([for cidr in var.admin_cidrs : can(cidrnetmask(cidr))])
    error_message = "Each entry of admin_cidrs must be an IPv4 network, such as 10.0.9.4/32."
  }
}

variable "tls_names" {
  description = "Your own host names for the load balancer, which the certificates get too. They cannot change later."
  type        = list(string)
  default     = []
  nullable    = false
}

variable "recovery" {
  description = "Number of recovery keys, and armored public PGP keys that encrypt the recovery keys and the root token."
  type = object({
    shares             = optional(number)
    threshold          = optional(number)
    pgp_keys           = optional(list(string))
    root_token_pgp_key = optional(string)
  })
  default  = {}
  nullable = false
}

variable "disk_size" {
  description = "Size of the disk of new machines, in GiB. It has the operating system and the data."
  type        = number
  default     = 64
}

variable "tags" {
  description = "Tags of the resources."
  type        = map(string)
  default     = {}
  nullable    = false
}

variable "certificate" {
  description = "Certificate for the first of tls_names, in a key vault with Azure RBAC. It cannot change later. By default, the cluster's own authority issues the certificates."
  type        = object({ key_vault_id = string, name = string })
  default     = null
}

variable "certificate_authority" {
  description = "Private authority that has issued certificate, or the self-signed certificate itself, in PEM. A later change has no effect."
  type        = string
  default     = null
}

variable "size" {
  description = "Size of new data nodes."
  type        = string
  default     = "Standard_D2s_v5"
}

variable "witness_size" {
  description = "Size of a new witness."
  type        = string
  default     = "Standard_B2ls_v2"
}

variable "image" {
  description = "Image of new machines, of generation 2, with cloud-init, apt and curl."
  type        = object({ publisher = string, offer = string, sku = string, version = string })
  default     = { publisher = "Canonical", offer = "ubuntu-24_04-lts", sku = "server", version = "latest" }
}
