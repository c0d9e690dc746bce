# Entities, aliases and groups, also with the resources that manage a part of one.

resource "vault_auth_backend" "identity" {
  type = "userpass"
  path = "identity-users"
}

resource "vault_identity_entity" "identity_ada" {
  name     = "identity-Ada"
  policies = ["Reader", "writer"]
  metadata = { team = "blue" }
}

resource "vault_identity_entity" "identity_bob" {
  disabled          = true
  external_policies = true
}

resource "vault_identity_entity_policies" "identity_bob" {
  entity_id = vault_identity_entity.identity_bob.id
  policies  = ["reader"]
  exclusive = false
}

resource "vault_identity_entity_alias" "identity_ada" {
  name            = "ada"
  mount_accessor  = vault_auth_backend.identity.accessor
  canonical_id    = vault_identity_entity.identity_ada.id
  custom_metadata = { site = "north" }
}

resource "vault_identity_group" "identity_staff" {
  name     = "identity-staff"
  type     = "external"
  policies = ["reader"]
}

resource "vault_identity_group_alias" "identity_staff" {
  name           = "staff"
  mount_accessor = vault_auth_backend.identity.accessor
  canonical_id   = vault_identity_group.identity_staff.id
}

variable "has_members" {
  type    = bool
  default = true
}

resource "vault_identity_group" "identity_blue" {
  name              = "identity-blue"
  policies          = ["writer"]
  metadata          = { floor = "2" }
  member_entity_ids = var.has_members ? [vault_identity_entity.identity_ada.id] : []
  member_group_ids  = var.has_members ? [vault_identity_group.identity_staff.id] : []
}

resource "vault_identity_group" "identity_all" {
  name                       = "identity-all"
  external_policies          = true
  external_member_entity_ids = true
  external_member_group_ids  = true
}

resource "vault_identity_group_policies" "identity_all" {
  group_id  = vault_identity_group.identity_all.id
  policies  = ["reader"]
  exclusive = false
}

resource "vault_identity_group_member_entity_ids" "identity_all" {
  group_id          = vault_identity_group.identity_all.id
  member_entity_ids = var.has_members ? [vault_identity_entity.identity_bob.id] : []
  exclusive         = false
}

resource "vault_identity_group_member_group_ids" "identity_all" {
  group_id         = vault_identity_group.identity_all.id
  member_group_ids = var.has_members ? [vault_identity_group.identity_blue.id] : []
}

data "vault_identity_entity" "identity_ada" {
  alias_id = vault_identity_entity_alias.identity_ada.id
}

data "vault_identity_group" "identity_staff" {
  alias_id = vault_identity_group_alias.identity_staff.id
}
