//! Finds out on which Azure resource the holder of a token runs. This is the client's *placement*.
//!
//! A client names its resource, but one user-assigned identity can belong to machines in several
//! resource groups. So the names must match the token's claims (CVE-2025-3879), and Resource
//! Manager must confirm that the resource still has the identity.
//!
//! The *host* of a token is the resource that has requested it, such as a virtual machine.

use sdk::{Code, Error, JsonSchema, Result};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    error::denied,
    manager::{Manager, text},
    resource_id::{MACHINE, ResourceId, SCALE_SET, is_segment, same_name},
    tenant::{Token, UNPROVEN_RESOURCE},
};

/// The names of a resource. In a request, they are only what the client says.
#[derive(Clone, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub(crate) struct Names {
    /// Subscription of the resource.
    pub(crate) subscription_id: String,
    /// Resource group of the resource.
    pub(crate) resource_group_name: String,
    /// Name of the virtual machine.
    pub(crate) vm_name: String,
    /// Name of the scale set. It takes precedence over `vm_name`.
    pub(crate) vmss_name: String,
    /// Resource ID, for other resource types. `vm_name` and `vmss_name` take precedence.
    pub(crate) resource_id: String,
}

/// The confirmed names and location of a resource. A fact that is not confirmed is empty.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Placement {
    pub(crate) names: Names,
    pub(crate) location: String,
}

impl Names {
    pub(crate) fn fields(&self) -> [(&'static str, &str); 5] {
        [
            ("subscription_id", &self.subscription_id),
            ("resource_group_name", &self.resource_group_name),
            ("vm_name", &self.vm_name),
            ("vmss_name", &self.vmss_name),
            ("resource_id", &self.resource_id),
        ]
    }

    pub(crate) fn validate(&self) -> Result<()> {
        for (field, value) in self.fields() {
            let is_valid = match field {
                _ if value.is_empty() => true,
                "resource_id" => ResourceId::parse(value).is_some(),
                _ => is_segment(value),
            };
            if !is_valid {
                return Err(Error::invalid(format!("invalid {field}")));
            }
        }
        Ok(())
    }

    /// Returns the names that the claims of a token confirm, and leaves the others empty. Policy
    /// templates can use the result, so it must have no name that only the client asserts.
    pub(crate) fn in_claims(&self, token: &Token) -> Self {
        match token.host.as_ref().or(token.identity.as_ref()) {
            Some(claimed) if self.group_contains(claimed) => self.confirmed_by(claimed),
            _ => Self::default(),
        }
    }

    /// Returns these names without the resource names that differ from `claimed`. The caller has
    /// checked the subscription and the resource group.
    fn confirmed_by(&self, claimed: &ResourceId) -> Self {
        let name = |given: &str, kind| match claimed.name_as(kind) {
            Some(name) if same_name(name, given) => given.to_owned(),
            _ => String::new(),
        };
        let is_resource =
            ResourceId::parse(&self.resource_id).is_some_and(|it| claimed.is_within(&it));
        Self {
            vm_name: name(&self.vm_name, MACHINE),
            vmss_name: name(&self.vmss_name, SCALE_SET),
            resource_id: if is_resource { self.resource_id.clone() } else { String::new() },
            ..self.clone()
        }
    }

    /// Confirms the names with the claims of a token and with Resource Manager.
    pub(crate) async fn confirm(&self, token: &Token, manager: &Manager) -> Result<Placement> {
        let named = self.named_resource()?;
        let Some(host) = &token.host else {
            return self.confirm_without_host(named, token, manager).await;
        };
        let named = named.ok_or_else(|| {
            Error::invalid("one of vm_name, vmss_name and resource_id must be provided")
        })?;

        // A machine of a flexible scale set has its own resource ID. Only its description names the
        // scale set.
        let is_set_member = !self.vmss_name.is_empty() && host.name_as(MACHINE).is_some();
        let is_named = is_set_member || host.is_within(&named);
        if !self.group_contains(host) || !is_named {
            return Err(denied(
                "the claims xms_az_rid and xms_mirid of the token do not match the named resource",
            ));
        }

        let resource = manager.resource(if is_set_member { host } else { &named }).await?;
        if is_set_member && !is_in_set(&resource, &named) {
            return Err(denied("the machine is not in the scale set vmss_name"));
        }
        if !has_identity(&resource, &token.object_id) {
            return Err(denied("token object id does not match the identities of the resource"));
        }

        let names = Self { vmss_name: self.vmss_name.clone(), ..self.in_claims(token) };
        Ok(Placement { names, location: text(&resource, "/location").to_owned() })
    }

    /// Confirms the placement for a token that names no host. Tries these proofs in order:
    ///
    /// 1. The named resource has the token's identity as its system-assigned identity.
    /// 2. If the token is not for Resource Manager: the same holds for a machine in the named scale
    ///    set.
    /// 3. Otherwise: the token's identity is a user-assigned one in the named resource group. Its
    ///    holder can run anywhere, so the result has no location and no scale set.
    async fn confirm_without_host(
        &self,
        named: Option<ResourceId>,
        token: &Token,
        manager: &Manager,
    ) -> Result<Placement> {
        let Self { subscription_id: subscription, resource_group_name: group, .. } = self;
        if let Some(id) = named.filter(|it| !it.is_identity()) {
            match manager.resource(&id).await {
                Ok(it) if same_name(text(&it, "/identity/principalId"), &token.object_id) => {
                    let location = text(&it, "/location").to_owned();
                    return Ok(Placement { names: self.confirmed_by(&id), location });
                }
                Err(error) if error.code == Code::Upstream || !token.is_for_manager => {
                    return Err(error);
                }
                // A pod gives the names of its node, which does not have the pod's identity.
                _ => {}
            }
        }

        // Only tokens for Resource Manager name a machine. The holder of another token may be a
        // machine elsewhere that shares the identity, so the third proof does not apply.
        if !token.is_for_manager {
            return self
                .confirm_in_flexible_set(token, manager)
                .await?
                .ok_or_else(|| denied(UNPROVEN_RESOURCE));
        }
        if !manager.has_identity(subscription, group, &token.object_id).await? {
            return Err(denied(
                "token object id does not match the identities of the resource group",
            ));
        }

        let names = Self {
            subscription_id: subscription.clone(),
            resource_group_name: group.clone(),
            ..Self::default()
        };
        Ok(Placement { names, location: String::new() })
    }

    /// Returns the placement if the machine `vm_name` has the token's identity as its
    /// system-assigned one, and belongs to the flexible scale set `vmss_name`.
    async fn confirm_in_flexible_set(
        &self,
        token: &Token,
        manager: &Manager,
    ) -> Result<Option<Placement>> {
        let of_machine = Self { vmss_name: String::new(), ..self.clone() };
        let (Some(set), Some(id)) = (self.named_resource()?, of_machine.named_resource()?) else {
            return Ok(None);
        };
        if self.vm_name.is_empty() || self.vmss_name.is_empty() {
            return Ok(None);
        }

        let machine = match manager.resource(&id).await {
            Err(error) if error.code != Code::Upstream => return Ok(None),
            machine => machine?,
        };

        let is_confirmed = same_name(text(&machine, "/identity/principalId"), &token.object_id)
            && is_in_set(&machine, &set);
        if !is_confirmed {
            return Ok(None);
        }
        Ok(Some(Placement {
            names: Self { vmss_name: self.vmss_name.clone(), ..self.confirmed_by(&id) },
            location: text(&machine, "/location").to_owned(),
        }))
    }

    /// Reports whether a resource is in the named subscription and resource group.
    fn group_contains(&self, resource: &ResourceId) -> bool {
        resource.is_in(&self.subscription_id, &self.resource_group_name)
    }

    /// Returns the ID of the named scale set, or else machine, or else other resource. Fails if the
    /// ID is outside the named resource group.
    fn named_resource(&self) -> Result<Option<ResourceId>> {
        let Self { subscription_id: subscription, resource_group_name: group, .. } = self;
        let start = format!("/subscriptions/{subscription}/resourceGroups/{group}/providers");
        let id = match (self.vmss_name.as_str(), self.vm_name.as_str(), self.resource_id.as_str()) {
            ("", "", "") => return Ok(None),
            ("", "", id) => id.to_owned(),
            ("", name, _) => format!("{start}/{MACHINE}/{name}"),
            (name, ..) => format!("{start}/{SCALE_SET}/{name}"),
        };

        match ResourceId::parse(&id) {
            Some(id) if self.group_contains(&id) => Ok(Some(id)),
            _ => Err(Error::invalid(
                "resource_id does not match subscription_id and resource_group_name",
            )),
        }
    }
}

/// Reports whether a machine belongs to a flexible scale set.
fn is_in_set(machine: &Value, set: &ResourceId) -> bool {
    let own = ResourceId::parse(text(machine, "/properties/virtualMachineScaleSet/id"));
    own.is_some_and(|own| own.is_within(set))
}

/// Reports whether a resource has a system-assigned or user-assigned identity.
fn has_identity(resource: &Value, object_id: &str) -> bool {
    let assigned = resource.pointer("/identity/userAssignedIdentities").and_then(Value::as_object);
    let mut identities =
        assigned.into_iter().flat_map(|it| it.values()).chain(resource.get("identity"));
    identities.any(|it| same_name(text(it, "/principalId"), object_id))
}
