//! Token roles: stored rules for the tokens that `auth/token/create/<role>` creates.

use std::time::Duration;

use logical::{Error, Result, TokenType};
use sdk::{Cidr, Collection, JsonSchema, PolicyNames, Resource, Seconds, glob};
use serde::{Deserialize, Serialize};

use crate::token::names::{self, DefaultPolicy};

/// The token roles by their names, in which case matters. They are shared data.
pub(crate) const ROLES: Collection<TokenRole> = Collection::new("sys/token/roles/");
/// The roles, as clients name them.
pub(super) const RESOURCE: Resource<TokenRole> = Resource::new(ROLES).checking_names("a role name");

/// The record of a token role.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct TokenRole {
    pub name: String,
    pub rules: Rules,
    /// The older names by which a client has set rules. A read shows the values under them too.
    pub older_names: Vec<String>,
}

/// The settings of a token role.
#[derive(Clone, Debug, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct Rules {
    /// Allowed values of `entity_alias`. `*` is a wildcard.
    pub allowed_entity_aliases: Option<Vec<String>>,
    /// Policies that the tokens may have, even if the parent lacks them. They are the default.
    pub allowed_policies: PolicyNames,
    /// Glob patterns for additional allowed policies.
    pub allowed_policies_glob: PolicyNames,
    /// Policies that the tokens must not have.
    pub disallowed_policies: PolicyNames,
    /// Glob patterns for additional disallowed policies.
    pub disallowed_policies_glob: PolicyNames,
    /// Whether to create orphan tokens.
    pub orphan: bool,
    /// Suffix appended to the tokens' path, so they can be revoked by prefix.
    pub path_suffix: String,
    /// Whether the tokens can be renewed; true by default.
    pub renewable: bool,
    /// CIDR blocks from which the tokens may be used; empty for all.
    #[schemars(extend("x-aliases" = ["bound_cidrs"]))]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub token_bound_cidrs: Vec<Cidr>,
    /// Hard limit on the TTL, even for periodic tokens; 0 for none.
    #[schemars(extend("x-aliases" = ["explicit_max_ttl"]))]
    pub token_explicit_max_ttl: Seconds,
    /// Does not add the `default` policy.
    pub token_no_default_policy: bool,
    /// Maximum number of uses of a token; 0 for no limit.
    #[serde(skip_serializing_if = "is_zero")]
    pub token_num_uses: u32,
    /// Renewal period for periodic tokens; 0 for non-periodic tokens.
    #[schemars(extend("x-aliases" = ["period"]))]
    pub token_period: Seconds,
    /// Type of token to issue.
    pub token_type: RoleTokenType,
}

/// The type of the tokens of a role.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum RoleTokenType {
    /// Service tokens, unless the request asks for another type.
    #[default]
    DefaultService,
    /// Batch tokens, unless the request asks for another type.
    DefaultBatch,
    /// Always service tokens.
    Service,
    /// Always batch tokens.
    Batch,
}

/// The times of a token that its role can shorten. Zero means not set.
#[derive(Clone, Copy, Debug)]
pub(super) struct TokenTimes {
    pub period: Duration,
    pub explicit_max: Duration,
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            allowed_entity_aliases: None,
            allowed_policies: PolicyNames::default(),
            allowed_policies_glob: PolicyNames::default(),
            disallowed_policies: PolicyNames::default(),
            disallowed_policies_glob: PolicyNames::default(),
            orphan: false,
            path_suffix: String::new(),
            renewable: true,
            token_bound_cidrs: Vec::new(),
            token_explicit_max_ttl: Seconds(0),
            token_no_default_policy: false,
            token_num_uses: 0,
            token_period: Seconds(0),
            token_type: RoleTokenType::default(),
        }
    }
}

impl Rules {
    /// Returns the type of a token for which the request asks for the type `asked`, or for none.
    pub(super) fn kind(&self, asked: Option<TokenType>) -> TokenType {
        match self.token_type {
            RoleTokenType::DefaultService => asked.unwrap_or(TokenType::Service),
            RoleTokenType::DefaultBatch => asked.unwrap_or(TokenType::Batch),
            RoleTokenType::Service => TokenType::Service,
            RoleTokenType::Batch => TokenType::Batch,
        }
    }

    /// Returns the times of a token within the limits of the role.
    pub(super) fn limit_times(&self, asked: TokenTimes) -> TokenTimes {
        TokenTimes {
            period: lesser(asked.period, self.token_period.into()),
            explicit_max: lesser(asked.explicit_max, self.token_explicit_max_ttl.into()),
        }
    }

    /// Reports whether a request may give this `entity_alias`.
    pub(super) fn allows_alias(&self, alias: &str) -> bool {
        any_matches(
            self.allowed_entity_aliases.as_deref().unwrap_or_default(),
            &alias.to_lowercase(),
        )
    }

    /// Reports whether the role allows or disallows any policies.
    pub(super) fn has_policy_lists(&self) -> bool {
        self.has_allowed_policies()
            || !(self.disallowed_policies.0.is_empty()
                && self.disallowed_policies_glob.0.is_empty())
    }

    /// Returns the policies of a token whose request asks for the policies `asked`. If `asked` is
    /// empty, the token gets the role's `allowed_policies`. If the role allows no policies by name
    /// or pattern, the token then gets `inherited`, the policies of its parent.
    ///
    /// Fails if the role does not allow one of the resulting policies.
    pub(super) fn policies(
        &self,
        asked: &[String],
        inherited: &[String],
        default: DefaultPolicy,
    ) -> Result<Vec<String>> {
        let adds_default = default == DefaultPolicy::Add && !self.disallows("default");
        let default = DefaultPolicy::added_if(adds_default);
        let allowed = names::policies(&self.allowed_policies.0, default);

        let mut policies = if !asked.is_empty() {
            names::policies(asked, default)
        } else if self.has_allowed_policies() {
            allowed.clone()
        } else {
            names::policies(inherited, default)
        };

        // A parent's `default` must not make every request without policies fail.
        if asked.is_empty() && !adds_default {
            policies.retain(|name| name != "default");
        }

        self.check_allowed(&policies, &allowed)?;
        self.check_not_disallowed(&policies)?;
        Ok(policies)
    }

    /// Checks that each policy is in `allowed` or matches an allowed pattern, if the role has any.
    fn check_allowed(&self, policies: &[String], allowed: &[String]) -> Result<()> {
        let globs = &self.allowed_policies_glob.0;
        let is_allowed = |name: &String| allowed.contains(name) || any_matches(globs, name);
        if !self.has_allowed_policies() || policies.iter().all(is_allowed) {
            return Ok(());
        }

        Err(Error::invalid(format!(
            "token policies ({}) must be subset of the role's allowed policies \
             ({}) or glob policies ({})",
            quoted(policies),
            quoted(allowed),
            quoted(globs),
        )))
    }

    fn check_not_disallowed(&self, policies: &[String]) -> Result<()> {
        match policies.iter().find(|name| self.disallows(name)) {
            Some(name) => {
                Err(Error::invalid(format!("token policy {name:?} is disallowed by this role")))
            }
            None => Ok(()),
        }
    }

    /// Reports whether the role has an allow list, so that its tokens may do more than their creator.
    pub(super) fn has_allowed_policies(&self) -> bool {
        !(self.allowed_policies.0.is_empty() && self.allowed_policies_glob.0.is_empty())
    }

    fn disallows(&self, policy: &str) -> bool {
        self.disallowed_policies.0.iter().any(|name| name == policy)
            || any_matches(&self.disallowed_policies_glob.0, policy)
    }
}

/// Returns the lesser of two limits, where zero stands for no limit.
pub(super) fn lesser<T: Copy + Default + Ord>(one: T, other: T) -> T {
    [one, other].into_iter().filter(|limit| !is_zero(limit)).min().unwrap_or_default()
}

fn is_zero<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Formats names as Vault does in its errors.
fn quoted(names: &[String]) -> String {
    let names: Vec<String> = names.iter().map(|name| format!("{name:?}")).collect();
    format!("[{}]", names.join(" "))
}

fn any_matches(globs: &[String], text: &str) -> bool {
    globs.iter().any(|pattern| glob(pattern, text))
}
