# The test `terraform::` applies this folder. The provider reads VAULT_ADDR and VAULT_TOKEN.

terraform {
  required_providers {
    vault = { source = "hashicorp/vault" }
  }
}

provider "vault" {}

variable "revision" {
  description = "A new value updates resources, and keeps their restrictions."
  type        = number
  default     = 1
}
