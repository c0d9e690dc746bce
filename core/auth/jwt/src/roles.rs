//! The roles of a mount, and the endpoints that manage them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use sdk::{
    Collection, Context, Data, Error, JsonSchema, OldTokenParams, Reply, Resource, Result, Seconds,
    SignedSeconds, TokenParams, View, Warning,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{JwtAuth, config::Config, lookup::items};

/// The roles, by their names in lower case.
pub(crate) const ROLES: Collection<Role> = Collection::new("role/");
/// The roles as an API resource, which checks a name from a request and converts it to a key.
pub(crate) const RESOURCE: Resource<Role> =
    Resource::new(ROLES).ignoring_case().checking_names("a role name");

/// Maximum number of items in each list and map of a role.
const ITEMS_MAX: usize = 1000;

#[derive(Deserialize, JsonSchema, Serialize)]
pub(crate) struct Role {
    #[serde(flatten)]
    pub(crate) rules: Rules,
    #[serde(flatten)]
    pub(crate) token: TokenParams,
    #[serde(flatten)]
    old: OldTokenParams,
}

/// What a role demands of the claims, and how they describe the user.
#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct Rules {
    /// Allowed redirect URIs. On loopback addresses, any port is allowed.
    pub(crate) allowed_redirect_uris: Option<Vec<String>>,
    /// Allowed audiences. The `aud` claim must contain at least one.
    pub(crate) bound_audiences: Option<Vec<String>>,
    /// Required claims by name or JSON pointer, each with a value or a list of accepted values.
    pub(crate) bound_claims: Option<Data>,
    /// `string` (the default), or `glob` to treat `*` in `bound_claims` as a wildcard.
    bound_claims_type: String,
    /// Required value of the `sub` claim.
    pub(crate) bound_subject: String,
    /// Map of claims (by name or JSON pointer) to the metadata keys they are copied to.
    pub(crate) claim_mappings: Option<BTreeMap<String, String>>,
    /// Allowed clock skew; 0 for 60 s, -1 for none.
    pub(crate) clock_skew_leeway: SignedSeconds,
    /// TTL of a JWT without the `exp` claim; 0 for 150 s, -1 for none.
    pub(crate) expiration_leeway: SignedSeconds,
    /// Name or JSON pointer of the claim that lists the user's groups.
    pub(crate) groups_claim: String,
    /// Maximum time since the user last authenticated with the provider; 0 for no limit.
    pub(crate) max_age: Seconds,
    /// TTL of a JWT that has neither `nbf` nor `iat`; 0 for 150 s, -1 for none.
    pub(crate) not_before_leeway: SignedSeconds,
    /// Scopes that a browser login requests in addition to `openid`.
    pub(crate) oidc_scopes: Option<Vec<String>>,
    /// `oidc` (the default) for browser logins, or `jwt`.
    #[schemars(extend("x-ignores-null" = true))]
    role_type: String,
    /// Claim that identifies the user. Used as the entity alias name.
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) user_claim: String,
    /// Reads `user_claim` as a JSON pointer.
    pub(crate) user_claim_json_pointer: bool,
    /// Logs the claims of browser logins at the `debug` level.
    pub(crate) verbose_oidc_logging: bool,
}

type Write = sdk::RoleWrite<Settings>;

/// The parameters of a role.
#[derive(Deserialize, JsonSchema, Serialize)]
pub(crate) struct Settings {
    #[serde(flatten)]
    rules: Rules,
    #[serde(flatten)]
    token: TokenParams,
}

// === impl Rules ===

impl Rules {
    pub(crate) fn is_for_browsers(&self) -> bool {
        self.role_type == "oidc"
    }

    pub(crate) fn has_globs(&self) -> bool {
        self.bound_claims_type == "glob"
    }

    /// Fills in the defaults, and checks the rules.
    fn validate(&mut self, token: &TokenParams) -> Result<()> {
        if self.role_type.is_empty() {
            "oidc".clone_into(&mut self.role_type);
        }
        if self.bound_claims_type.is_empty() {
            "string".clone_into(&mut self.bound_claims_type);
        }

        let count = |list: &Option<Vec<String>>| list.as_ref().map_or(0, Vec::len);
        let bound_claims = self.bound_claims.as_ref().map_or(0, Data::len);
        let mappings = self.claim_mappings.as_ref().map_or(0, BTreeMap::len);
        let uris = count(&self.allowed_redirect_uris);
        let audiences = count(&self.bound_audiences);
        let sizes = [uris, audiences, count(&self.oidc_scopes), bound_claims, mappings];
        for size in sizes {
            sdk::check_size("a list or map of a role", size, ITEMS_MAX, "items")?;
        }

        let bounds = audiences + bound_claims + token.token_bound_cidrs.len();
        let text = if !matches!(self.role_type.as_str(), "jwt" | "oidc") {
            "invalid 'role_type': 'jwt' and 'oidc' are allowed"
        } else if !matches!(self.bound_claims_type.as_str(), "string" | "glob") {
            "invalid 'bound_claims_type': 'string' and 'glob' are allowed"
        } else if self.user_claim.is_empty() {
            "a user claim must be defined on the role"
        } else if self.is_for_browsers() && uris == 0 {
            "'allowed_redirect_uris' must be set if 'role_type' is 'oidc' or unspecified."
        } else if !self.is_for_browsers() && bounds == 0 && self.bound_subject.is_empty() {
            "must have at least one bound constraint when creating/updating a role"
        } else {
            return self.validate_claims();
        };
        Err(Error::invalid(text))
    }

    /// Checks the values in `bound_claims`, and the metadata keys in `claim_mappings`.
    fn validate_claims(&self) -> Result<()> {
        let is_plain = |it: &Value| it.is_number() || it.is_boolean();
        let is_valid = |it: &Value| it.is_string() || (!self.has_globs() && is_plain(it));
        for (name, bound) in self.bound_claims.iter().flatten() {
            if items(bound).len() > ITEMS_MAX || !items(bound).iter().all(is_valid) {
                let kinds = if self.has_globs() { "string" } else { "string, number or boolean" };
                return Err(Error::invalid(format!(
                    "{name:?} in 'bound_claims' must be a {kinds}, or a list of at most \
                     {ITEMS_MAX}; name a nested claim with a JSON pointer such as /a/b"
                )));
            }
        }

        let mut keys = BTreeSet::new();
        for key in self.claim_mappings.iter().flat_map(BTreeMap::values) {
            let problem = match key.as_str() {
                "role" => "is reserved",
                _ if !keys.insert(key) => "is the target of several claims",
                _ => continue,
            };
            let text = format!("metadata key {key:?} in 'claim_mappings' {problem}; use another");
            return Err(Error::invalid(text));
        }
        Ok(())
    }
}

/// A role with the name under which it is stored.
pub(crate) struct NamedRole {
    pub(crate) name: String,
    pub(crate) role: Arc<Role>,
}

/// Returns the role that a login names, or else the default role.
pub(crate) async fn find(view: &dyn View, config: &Config, given: &str) -> Result<NamedRole> {
    let name = if given.is_empty() { config.default_role.as_str() } else { given };
    if name.is_empty() {
        return Err(Error::invalid("missing role"));
    }
    let name = RESOURCE.key(name)?;
    match ROLES.get_cached(view, &name).await? {
        Some(role) => Ok(NamedRole { name, role }),
        None => Err(Error::invalid(format!("role {name:?} could not be found"))),
    }
}

pub(crate) async fn write(_: &JwtAuth, cx: Context<'_>, input: Write) -> Result<Reply> {
    let name = RESOURCE.key(&input.name)?;
    if cx.request.data.get("callback_mode").is_some_and(|mode| mode != "client") {
        sdk::refuse_unused(&cx.request.data, &["callback_mode"], "only client is supported")?;
    }

    // `old` has the token settings that a read also shows under their deprecated names.
    let (before, mut old) = match ROLES.get(cx.view, &name).await? {
        Some(Role { rules, token, old }) => (Some(Settings { rules, token }), old),
        None => (None, OldTokenParams::default()),
    };

    let Settings { mut rules, token } = input.changes.apply(before.as_ref())?;
    token.validate()?;
    rules.validate(&token)?;
    let limit = Seconds::from(cx.mount.max_ttl);
    if token.token_period > limit {
        return Err(Error::invalid(format!(
            "'token_period' is greater than the maximum TTL of the mount, which is {} s",
            limit.0
        )));
    }

    old.update(&token, &cx.request.data);
    let mut reply = Reply::none();
    if token.token_max_ttl > limit {
        reply = reply.with_warning(Warning::in_body(
            "The maximum TTL of the mount shortens 'token_max_ttl'.",
        ));
    }
    if rules.verbose_oidc_logging {
        reply = reply.with_warning(Warning::in_body(
            "'verbose_oidc_logging' writes personal data to the log.",
        ));
    }
    ROLES.put(cx.view, &name, &Role { rules, token, old })?;
    Ok(reply)
}
