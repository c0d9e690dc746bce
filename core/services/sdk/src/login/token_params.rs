//! The `token_*` parameters, which the roles and users of all auth methods have.

use std::collections::{BTreeMap, BTreeSet};

use logical::{Alias, Call, Code, Data, Error, Login, LoginRenewal, LoginTerms, Result, TokenType};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Accepted, Cidr, PolicyNames, Record, Seconds, Verdict, check_size};

/// Maximum number of policies, and of networks, of a role.
const ITEMS_MAX: usize = 1000;

/// Maximum number of pairs in `alias_metadata`, and the maximum bytes of a key and of a value.
const PAIRS_MAX: usize = 64;
const KEY_BYTES_MAX: usize = 128;
const VALUE_BYTES_MAX: usize = 512;

/// The settings of the tokens that the logins of a role or user create. A record includes them with
/// `#[serde(flatten)]`, and calls [`validate`](Self::validate) before it is stored.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub struct TokenParams {
    /// Custom metadata to set on the entity alias at each login.
    pub alias_metadata: BTreeMap<String, String>,
    /// CIDR blocks from which clients may log in and use the token; empty for all.
    #[schemars(extend("x-aliases" = ["bound_cidrs"]))]
    pub token_bound_cidrs: Vec<Cidr>,
    /// Hard limit on the TTL, even for periodic tokens. Later changes cannot extend it.
    pub token_explicit_max_ttl: Seconds,
    /// Maximum TTL including renewals; 0 for the mount's maximum.
    #[schemars(extend("x-aliases" = ["max_ttl"]))]
    pub token_max_ttl: Seconds,
    /// Does not add the `default` policy.
    pub token_no_default_policy: bool,
    /// Maximum number of uses of a token; 0 for no limit.
    #[schemars(extend("x-aliases" = ["num_uses"]))]
    pub token_num_uses: u32,
    /// Renewal period for periodic tokens, which can be renewed indefinitely; 0 for non-periodic
    /// tokens.
    #[schemars(extend("x-aliases" = ["period"]))]
    pub token_period: Seconds,
    /// Policies to attach to issued tokens.
    #[schemars(extend("x-aliases" = ["policies"]))]
    pub token_policies: PolicyNames,
    /// Binds each token to the IP address that the client logged in from.
    pub token_strictly_bind_ip: bool,
    /// Token TTL after login or renewal; 0 for the mount's default.
    #[schemars(extend("x-aliases" = ["ttl"]))]
    pub token_ttl: Seconds,
    /// Type of token to issue, unless the mount enforces one.
    #[schemars(extend("x-null-resets" = true))]
    pub token_type: TokenChoice,
}

/// The type of tokens that a role asks for.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum TokenChoice {
    /// The default type of the mount.
    #[default]
    #[serde(alias = "")]
    Default,
    /// Service tokens.
    Service,
    /// Batch tokens.
    Batch,
}

/// The user who has logged in.
#[derive(Clone, Debug, Default)]
pub struct Subject {
    /// Name that identifies the user within the mount.
    pub alias: Alias,
    /// Name in audit entries, which the node puts after the path of the mount. May be empty.
    pub display_name: String,
    /// Metadata of the token. Audit entries contain it in plain text.
    pub metadata: BTreeMap<String, String>,
    /// Groups of the user in the auth method.
    pub groups: Vec<Alias>,
    /// Policies in addition to `token_policies`, for example those of the groups.
    pub policies: Vec<String>,
}

impl Subject {
    /// Creates a subject whose alias and display name are `name`.
    pub fn named(name: &str) -> Self {
        let alias = Alias { name: name.to_owned(), ..Alias::default() };
        Self { alias, display_name: name.to_owned(), ..Self::default() }
    }
}

impl TokenParams {
    /// Checks that the settings agree with each other.
    pub fn validate(&self) -> Result<()> {
        let longest = self.token_policies.0.len().max(self.token_bound_cidrs.len());
        check_size("'token_policies' and 'token_bound_cidrs'", longest, ITEMS_MAX, "items each")?;

        let fits = |(key, value): (&String, &String)| {
            (1..=KEY_BYTES_MAX).contains(&key.len()) && value.len() <= VALUE_BYTES_MAX
        };
        if self.alias_metadata.len() > PAIRS_MAX || !self.alias_metadata.iter().all(fits) {
            return Err(Error::invalid(format!(
                "'alias_metadata' can have at most {PAIRS_MAX} pairs, with keys of 1 to \
                 {KEY_BYTES_MAX} bytes and values of at most {VALUE_BYTES_MAX} bytes"
            )));
        }

        let is_batch = self.token_type == TokenChoice::Batch;
        let text = if is_batch && self.token_period.0 > 0 {
            "'token_type' cannot be 'batch' when set to generate periodic tokens"
        } else if is_batch && self.token_num_uses > 0 {
            "'token_type' cannot be 'batch' when set to generate tokens with limited use count"
        } else if self.token_max_ttl.0 > 0 && self.token_ttl > self.token_max_ttl {
            "'token_ttl' cannot be greater than 'token_max_ttl'"
        } else if self.token_strictly_bind_ip && !self.token_bound_cidrs.is_empty() {
            "'token_strictly_bind_ip' conflicts with 'token_bound_cidrs'; set only one"
        } else {
            return Ok(());
        };
        Err(Error::invalid(text))
    }

    /// Returns the verdict for a user whose credentials are correct. The login is refused if the
    /// client is outside `token_bound_cidrs`.
    pub fn accept<S: Record>(&self, call: &Call<'_>, subject: Subject, session: S) -> Verdict<S> {
        let address = call.request.peer.address.ip();
        let networks = &self.token_bound_cidrs;
        if !networks.is_empty() && !networks.iter().any(|network| network.contains(address)) {
            return Verdict::denied();
        }
        Verdict::Accepted(Box::new(Accepted { login: self.login(call, subject), session }))
    }

    /// Returns the login of a user like [`accept`](Self::accept), also for a client outside
    /// `token_bound_cidrs`. That client can only pass the token on.
    pub fn login(&self, call: &Call<'_>, subject: Subject) -> Login {
        let token_type = match self.token_type {
            TokenChoice::Default => None,
            TokenChoice::Service => Some(TokenType::Service),
            TokenChoice::Batch => Some(TokenType::Batch),
        };
        let bound_cidrs = if self.token_strictly_bind_ip {
            vec![call.request.peer.address.ip().to_canonical().to_string()]
        } else {
            self.token_bound_cidrs.iter().map(Cidr::to_string).collect()
        };

        Login {
            display_name: subject.display_name,
            policies: self.token_policies.0.iter().cloned().chain(subject.policies).collect(),
            no_default_policy: self.token_no_default_policy,
            metadata: subject.metadata,
            ttl: self.token_ttl.into(),
            max_ttl: self.token_max_ttl.into(),
            explicit_max_ttl: self.token_explicit_max_ttl.into(),
            period: self.token_period.into(),
            num_uses: self.token_num_uses.into(),
            token_type,
            renewable: true,
            bound_cidrs,
            internal: Data::new(),
            alias: Some(subject.alias),
            alias_custom_metadata: self.alias_metadata.clone(),
            groups: subject.groups,
            ..Login::default()
        }
    }

    /// Returns the terms for the renewal of a token. Fails if a new login would get other policies
    /// than the token has. `further` are the policies that a new login would get from
    /// [`Subject::policies`].
    pub fn renew(&self, renewal: &LoginRenewal<'_>, further: &[String]) -> Result<LoginTerms> {
        let present = self.token_policies.0.iter().chain(further);
        if normalized_policies(present) != normalized_policies(renewal.policies.iter()) {
            // Vault's text, which clients compare.
            let text = "failed to renew entry: policies have changed, not renewing";
            return Err(Error::listed(Code::InvalidRequest, text));
        }

        Ok(LoginTerms {
            ttl: self.token_ttl.into(),
            max_ttl: self.token_max_ttl.into(),
            period: self.token_period.into(),
            ..LoginTerms::default()
        })
    }
}

/// Returns the names of policies as a renewal compares them. Vault ignores `default`.
fn normalized_policies<'a>(names: impl Iterator<Item = &'a String>) -> BTreeSet<String> {
    let names = names.map(|name| name.trim().to_lowercase());
    names.filter(|name| !matches!(name.as_str(), "" | "default")).collect()
}

/// Copies of the [`TokenParams`] that a client has set by their older names. A read shows them, so
/// that a tool which compares its configuration with the server finds its own fields.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub struct OldTokenParams {
    /// Older name of `token_bound_cidrs`.
    #[serde(skip_serializing_if = "Option::is_none")]
    bound_cidrs: Option<Vec<Cidr>>,
    /// Older name of `token_max_ttl`.
    #[serde(skip_serializing_if = "Option::is_none")]
    max_ttl: Option<Seconds>,
    /// Older name of `token_num_uses`.
    #[serde(skip_serializing_if = "Option::is_none")]
    num_uses: Option<u32>,
    /// Older name of `token_period`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub period: Option<Seconds>,
    /// Older name of `token_policies`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policies: Option<PolicyNames>,
    /// Older name of `token_ttl`.
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl: Option<Seconds>,
}

impl OldTokenParams {
    /// Updates the copies after a write with the parameters `sent` has resulted in `params`.
    pub fn update(&mut self, params: &TokenParams, sent: &Data) {
        update_copy(&mut self.bound_cidrs, &params.token_bound_cidrs, "bound_cidrs", sent);
        update_copy(&mut self.max_ttl, &params.token_max_ttl, "max_ttl", sent);
        update_copy(&mut self.num_uses, &params.token_num_uses, "num_uses", sent);
        update_copy(&mut self.period, &params.token_period, "period", sent);
        update_copy(&mut self.policies, &params.token_policies, "policies", sent);
        update_copy(&mut self.ttl, &params.token_ttl, "ttl", sent);
    }
}

/// Updates the copy `old` of a setting whose older name is `name`. A write under that name shows the
/// copy, and a write under the current name alone hides it. A default value is never shown.
fn update_copy<T: Clone + Default + PartialEq>(
    old: &mut Option<T>,
    value: &T,
    name: &str,
    sent: &Data,
) {
    let has = |name: &str| sent.get(name).is_some_and(|value| !value.is_null());
    let is_shown = has(name) || (old.is_some() && !has(&format!("token_{name}")));
    *old = (is_shown && *value != T::default()).then(|| value.clone());
}
