//! The roles of a mount, and the endpoints that manage them.

use logical::PeekView;
use sdk::{
    Collection, Context, Error, JsonSchema, Reply, Resource, Result, TokenParams, View,
    WithOldNames,
};
use serde::{Deserialize, Serialize};

use crate::{
    Azure,
    config::CONFIG,
    error::denied,
    placement::{Names, Placement},
    resource_id::same_name,
    tenant::Tenant,
};

/// The roles, by their names in lower case.
pub(crate) const ROLES: Collection<Role> = Collection::new("role/");
/// The roles as an API resource, which converts a name from a request to a key.
pub(crate) const RESOURCE: Resource<Role> = Resource::new(ROLES).ignoring_case();
/// Maximum number of values in each list of a role.
const ITEMS_MAX: usize = 1000;
/// Maximum number of roles that a write of the configuration checks. Logins check each role.
const CHECKED_MAX: usize = 1000;
const NO_PRINCIPALS: &str =
    "expected specific bound_group_ids or bound_service_principal_ids; both cannot be empty or '*'";

pub(crate) type Role = WithOldNames<Settings>;

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct Settings {
    /// Object IDs of the identities that may log in, or only `*` for all.
    bound_service_principal_ids: Vec<String>,
    /// Group IDs. The identity must belong to at least one; a single `*` allows any.
    bound_group_ids: Vec<String>,
    /// Subscription IDs that login is restricted to.
    bound_subscription_ids: Vec<String>,
    /// Resource groups that login is restricted to.
    bound_resource_groups: Vec<String>,
    /// Locations that login is restricted to.
    bound_locations: Vec<String>,
    /// Scale sets that login is restricted to.
    bound_scale_sets: Vec<String>,
    #[serde(flatten)]
    pub(crate) token: TokenParams,
}

type Write = sdk::RoleWrite<Settings>;

impl Settings {
    /// Reports whether the role has conditions for the resource that logs in.
    pub(crate) fn binds_resource(&self) -> bool {
        self.resource_bounds().iter().any(|list| !list.is_empty())
    }

    /// Fails unless the role allows the identity with this object ID.
    pub(crate) fn admit_principal(&self, object_id: &str) -> Result<()> {
        let principals = &self.bound_service_principal_ids;
        if !self.restricts_principals() {
            return Err(denied(NO_PRINCIPALS));
        }
        if *principals != ["*"] && !admits(principals, object_id) {
            return Err(denied(format!("service principal not authorized: {object_id}")));
        }
        Ok(())
    }

    /// Fails unless the role allows both the identity and one of its groups.
    pub(crate) fn admit_identity(&self, object_id: &str, groups: &[String]) -> Result<()> {
        self.admit_principal(object_id)?;
        let bound_groups = &self.bound_group_ids;
        let is_open = bound_groups.is_empty() || *bound_groups == ["*"];
        if is_open || groups.iter().any(|group| admits(bound_groups, group)) {
            return Ok(());
        }
        Err(denied("groups not authorized"))
    }

    /// Fails unless the role allows the subscription, the resource group and the scale set.
    pub(crate) fn admit_names(&self, names: &Names) -> Result<()> {
        for (bound, value, what) in [
            (&self.bound_subscription_ids, &names.subscription_id, "subscription"),
            (&self.bound_resource_groups, &names.resource_group_name, "resource group"),
            (&self.bound_scale_sets, &names.vmss_name, "scale set"),
        ] {
            if !admits(bound, value) {
                return Err(denied(format!("{what} not authorized")));
            }
        }
        Ok(())
    }

    /// Fails unless the role allows the names and the location of a resource.
    pub(crate) fn admit_placement(&self, placement: &Placement) -> Result<()> {
        self.admit_names(&placement.names)?;
        // Some types of resources have the location `West Europe` in place of `westeurope`.
        let bound: Vec<_> = self.bound_locations.iter().map(|it| it.replace(' ', "")).collect();
        if admits(&bound, &placement.location.replace(' ', "")) {
            return Ok(());
        }
        Err(denied("location not authorized"))
    }

    /// Returns the lists that restrict the resource on which a client runs.
    const fn resource_bounds(&self) -> [&Vec<String>; 4] {
        let Self { bound_subscription_ids, bound_resource_groups, .. } = self;
        [
            bound_subscription_ids,
            bound_resource_groups,
            &self.bound_locations,
            &self.bound_scale_sets,
        ]
    }

    /// Reports whether the role restricts the identities. As in Vault, nobody can log in if the
    /// lists of principals and groups are both empty, or both `*`.
    fn restricts_principals(&self) -> bool {
        let lists = [&self.bound_service_principal_ids, &self.bound_group_ids];
        !lists.iter().all(|list| list.is_empty()) && !lists.iter().all(|list| **list == ["*"])
    }

    fn validate(&self) -> Result<()> {
        let mut lists = vec![&self.bound_service_principal_ids, &self.bound_group_ids];
        lists.extend(self.resource_bounds());

        if lists.iter().all(|list| list.is_empty()) {
            let text = "must have at least one bound constraint when creating/updating a role";
            return Err(Error::invalid(text));
        }
        if lists.iter().any(|list| list.len() > ITEMS_MAX) {
            return Err(Error::invalid(format!(
                "each bound_ field takes at most {ITEMS_MAX} items"
            )));
        }
        self.token.validate()
    }
}

/// Reports whether the list `bound` is empty or contains the value. An empty value is unconfirmed,
/// and matches no item.
fn admits(bound: &[String], value: &str) -> bool {
    bound.is_empty() || (!value.is_empty() && bound.iter().any(|it| same_name(it, value)))
}

/// Reports whether a role has conditions for the resource that logs in.
pub(crate) async fn any_binds_resource(view: &dyn View) -> Result<bool> {
    for name in ROLES.page(view, "", CHECKED_MAX).await?.keys {
        let role = ROLES.get(&PeekView(view), &name).await?;
        if role.is_some_and(|role| role.settings.binds_resource()) {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(crate) async fn write(_: &Azure, cx: Context<'_>, input: Write) -> Result<Reply> {
    sdk::check_name("a role name", &input.name)?;
    let name = RESOURCE.key(&input.name)?;
    let before = ROLES.get(cx.view, &name).await?;
    let settings = input.changes.apply(before.as_ref().map(|role| &role.settings))?;
    settings.validate()?;

    // `old` has the token settings that a read also shows under their deprecated names.
    let mut old = before.map(|role| role.old).unwrap_or_default();
    old.update(&settings.token, &cx.request.data);

    let mut reply = if settings.restricts_principals() {
        Reply::none()
    } else {
        Reply::warning(format!("nobody can log in with this role: {NO_PRINCIPALS}"))
    };

    // If the mount has no configuration yet, the write of the configuration makes this check.
    if settings.binds_resource()
        && let Some(tenant) = CONFIG.get(cx.view).await?.and_then(|it| Tenant::new(it).ok())
    {
        reply = tenant.check_resource_bounds(cx.mount, reply)?;
    }
    ROLES.put(cx.view, &name, &Role { settings, old })?;
    Ok(reply)
}
