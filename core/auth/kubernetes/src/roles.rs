//! The roles of a mount, and the endpoints that manage them.

use sdk::{
    Collection, Context, Error, JsonSchema, Reply, Resource, Result, TokenParams, WithOldNames,
    glob,
};
use serde::{Deserialize, Serialize};

use crate::{Kubernetes, account::Account, error::denied, selector::Selector};

/// The roles, by their names in lower case.
pub(crate) const ROLES: Collection<Role> = Collection::new("role/");
/// The roles as an API resource, which converts a name from a request to a key.
pub(crate) const RESOURCE: Resource<Role> = Resource::new(ROLES).ignoring_case();
/// Maximum number of names, and of namespaces, of a role.
const ITEMS_MAX: usize = 1000;
const SELECTOR: &str = "bound_service_account_namespace_selector";

pub(crate) type Role = WithOldNames<Settings>;

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct Settings {
    /// Names of the service accounts that may log in. `*` is a wildcard.
    #[schemars(extend("x-ignores-null" = true))]
    bound_service_account_names: Vec<String>,
    /// Namespaces of the service accounts that may log in. `*` is a wildcard.
    bound_service_account_namespaces: Vec<String>,
    /// Label selector in JSON or YAML for additional namespaces. Cleared if a write omits it.
    bound_service_account_namespace_selector: String,
    /// Required audience of the service account token.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) audience: String,
    /// Source of the alias name: the service account's UID, or `<namespace>/<name>`.
    pub(crate) alias_name_source: AliasSource,
    #[serde(flatten)]
    pub(crate) token: TokenParams,
}

#[derive(Clone, Copy, Default, Deserialize, JsonSchema, Serialize)]
pub(crate) enum AliasSource {
    #[default]
    #[serde(rename = "serviceaccount_uid", alias = "")]
    Uid,
    #[serde(rename = "serviceaccount_name")]
    Name,
}

type Write = sdk::RoleWrite<Settings>;

impl Settings {
    /// Checks the names of an account. Returns the selector that its namespace must still meet, if
    /// the role does not list the namespace.
    pub(crate) fn admit(&self, account: &Account) -> Result<Option<&str>> {
        let matches_any = |patterns: &[String], name| patterns.iter().any(|it| glob(it, name));
        if !matches_any(&self.bound_service_account_names, &account.name) {
            return Err(denied("service account name not authorized"));
        }
        match self.bound_service_account_namespace_selector.as_str() {
            _ if matches_any(&self.bound_service_account_namespaces, &account.namespace) => {
                Ok(None)
            }
            "" => Err(denied("namespace not authorized")),
            selector => Ok(Some(selector)),
        }
    }

    fn validate(&self) -> Result<()> {
        let names = &self.bound_service_account_names;
        let namespaces = &self.bound_service_account_namespaces;
        if names.is_empty() {
            return Err(Error::invalid("\"bound_service_account_names\" can not be empty"));
        }

        match self.bound_service_account_namespace_selector.as_str() {
            "" if namespaces.is_empty() => {
                return Err(Error::invalid(format!(
                    "\"bound_service_account_namespaces\" can not be empty if \"{SELECTOR}\" is not \
                     set"
                )));
            }
            "" => {}
            selector => drop(Selector::parse(selector)?),
        }

        for (field, list) in [("names", names), ("namespaces", namespaces)] {
            let field = format!("bound_service_account_{field}");
            sdk::check_size(&field, list.len(), ITEMS_MAX, "items")?;
            if list.len() > 1 && list.iter().any(|it| it == "*") {
                return Err(Error::invalid(format!("can not mix \"*\" with values in {field}")));
            }
        }
        self.token.validate()
    }
}

pub(crate) async fn write(_: &Kubernetes, cx: Context<'_>, input: Write) -> Result<Reply> {
    sdk::check_name("a role name", &input.name)?;
    let name = RESOURCE.key(&input.name)?;
    // `old` has the token settings that a read also shows under their deprecated names.
    let Role { settings: before, mut old } = ROLES.get(cx.view, &name).await?.unwrap_or_default();
    // As in Vault, an update does not keep the selector.
    let before = Settings { bound_service_account_namespace_selector: String::new(), ..before };
    let settings = input.changes.ignoring_empty(&["alias_name_source"]).apply(Some(&before))?;
    settings.validate()?;
    old.update(&settings.token, &cx.request.data);

    let reply = if settings.audience.is_empty() {
        Reply::warning(format!(
            "Role {name} does not have an audience configured. It accepts tokens that were issued \
             for any other service."
        ))
    } else {
        Reply::none()
    };
    ROLES.put(cx.view, &name, &Role { settings, old })?;
    Ok(reply)
}
