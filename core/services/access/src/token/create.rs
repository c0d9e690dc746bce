//! Parameters and permission checks of requests that create a token with a parent token.

use std::{collections::BTreeMap, mem, time::Duration};

use crypto::Secret;
use jiff::Timestamp;
use logical::{Data, Error, Result, TokenType, Warning, duration};
use sdk::{DurationText, JsonSchema, PolicyNames, Sensitive};
use serde::Deserialize;

use crate::{
    TokenEntry, TtlLimits, error,
    token::{
        TOKEN_BYTES_MAX,
        foreign::is_foreign,
        names::{self, DefaultPolicy},
        role::{TokenRole, TokenTimes, lesser},
    },
    ttl::{Lifetime, TtlRequest},
};

/// Maximum number of policies of a token.
pub(super) const POLICIES_MAX: usize = 1024;

/// Maximum number of metadata pairs of a token.
pub(super) const META_PAIRS_MAX: usize = 256;

/// Policies that clients cannot assign.
const NOT_ASSIGNABLE: &[&str] = &["response-wrapping"];

/// Warning for clients that choose the ID of a new token themselves.
const CUSTOM_ID_WARNING: &str = concat!(
    "A custom token is only as hard to guess as the value that was chosen. ",
    "It has no prefix by which secret scanners recognize it.",
);

/// Parameters of the endpoints that create tokens.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct CreateInput {
    /// Custom token ID; requires sudo.
    id: Sensitive,
    /// Policies to attach. Defaults to the parent token's policies.
    // The names stay as they were sent: a list of empty names must not inherit the parent's policies.
    #[schemars(with = "PolicyNames")]
    policies: Vec<String>,
    /// Metadata, which appears in the audit log.
    meta: BTreeMap<String, String>,
    /// Creates an orphan token; requires sudo.
    no_parent: bool,
    /// Does not add the `default` policy.
    no_default_policy: bool,
    /// TTL of the token.
    #[schemars(extend("x-aliases" = ["lease"]))]
    ttl: DurationText,
    /// Maximum TTL, including renewals.
    explicit_max_ttl: DurationText,
    /// Period of a periodic token; requires sudo.
    period: DurationText,
    /// Whether the token can be renewed; true by default.
    renewable: Option<bool>,
    /// Display name in the audit log, prefixed with `token-`.
    display_name: String,
    /// Maximum number of uses; 0 for no limit.
    num_uses: i64,
    /// `service` or `batch`.
    #[serde(rename = "type")]
    kind: String,
    /// Entity alias to associate with the token; requires a token role.
    entity_alias: String,
}

/// Parameters of a new token.
#[derive(Clone, Debug)]
pub(crate) struct CreateRequest {
    id: Option<Secret<String>>,
    policies: Vec<String>,
    no_default_policy: bool,
    no_parent: bool,
    meta: BTreeMap<String, String>,
    display_name: String,
    ttl: Duration,
    explicit_max_ttl: Duration,
    period: Duration,
    renewable: bool,
    num_uses: i64,
    kind: TokenType,
    role: Option<TokenRole>,
    /// Name of the alias whose entity the token gets; empty for the entity of the parent.
    entity_alias: String,
}

/// Relation to the caller's token that an endpoint or a role gives to new tokens.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Relation {
    /// The new token is a child, unless the request sets `no_parent`.
    Child,
    Orphan,
}

/// Parent of a new token, and the context of the request.
#[derive(Clone, Debug)]
pub(crate) struct Parent<'a> {
    /// ID of the parent, which names its namespace if that is not the one of the new token.
    pub id: &'a str,
    /// Whether the new token belongs to the root namespace.
    pub in_root: bool,
    pub entry: &'a TokenEntry,
    /// Whether the parent token has the root policy, or `sudo` on the path of the request.
    pub sudo: bool,
    pub relation: Relation,
    pub path: &'a str,
    /// Default and maximum TTL of the token store.
    pub limits: TtlLimits,
    pub now: Timestamp,
}

/// A new token that has passed the permission checks, but is not stored yet.
#[derive(Clone, Debug)]
pub(crate) struct NewToken {
    pub entry: TokenEntry,
    /// Custom token, if the client chose one.
    pub custom: Option<Secret<String>>,
    /// Name of the alias whose entity the caller must give to the token, or empty.
    pub entity_alias: String,
    /// Whether the request has named the policies of the token.
    pub names_policies: bool,
    /// Whether the token may do more than its creator, who has `sudo` or uses a role with an allow
    /// list.
    pub is_exempt: bool,
    pub warnings: Vec<Warning>,
}

impl Parent<'_> {
    /// Makes a new token a child, which inherits the entity and the networks of the parent.
    fn adopt(&self, child: &mut TokenEntry) {
        self.id.clone_into(&mut child.parent);
        child.bound_cidrs.clone_from(&self.entry.bound_cidrs);

        // An entity belongs to one namespace.
        if !is_foreign(self.id) {
            child.entity_id.clone_from(&self.entry.entity_id);
            child.entity_epoch = self.entry.entity_epoch;
        }
    }
}

impl CreateRequest {
    /// Checks the parameters of a request that creates a token. `sent` has them as they were sent.
    pub(crate) fn parse(input: CreateInput, sent: &Data, role: Option<TokenRole>) -> Result<Self> {
        let id = Some(input.id.expose()).filter(|id| !id.is_empty());
        let asked_kind = parse_kind(&input.kind)?;
        let num_uses = input.num_uses;
        if num_uses < 0 {
            return Err(Error::invalid("number of uses cannot be negative"));
        }
        check_alias(&input.entity_alias, role.as_ref())?;

        let explicit_max_ttl = parse_duration(&input.explicit_max_ttl, "explicit_max_ttl")?;
        let period = parse_duration(&input.period, "period")?;
        // `lease` is an older name of `ttl`. An error uses the name that the client has sent.
        let has_ttl = sent.get("ttl").is_some_and(|ttl| !ttl.is_null() && ttl != "");
        let ttl = parse_duration(&input.ttl, if has_ttl { "ttl" } else { "lease" })?;

        let mut request = Self {
            id: id.map(|id| Secret::new(id.to_owned())),
            policies: input.policies,
            no_default_policy: input.no_default_policy,
            no_parent: input.no_parent,
            meta: input.meta,
            display_name: input.display_name,
            renewable: input.renewable.unwrap_or(true),
            ttl,
            explicit_max_ttl,
            period,
            num_uses,
            kind: match &role {
                Some(role) => role.rules.kind(asked_kind),
                None => asked_kind.unwrap_or_default(),
            },
            role,
            entity_alias: input.entity_alias,
        };

        request.check_limits()?;
        request.apply_role_limits();
        Ok(request)
    }

    /// Applies those settings of the role that need no check of the parent.
    fn apply_role_limits(&mut self) {
        let Some(TokenRole { rules, .. }) = &self.role else { return };

        self.renewable &= rules.renewable;
        self.no_default_policy |= rules.token_no_default_policy;
        self.num_uses = lesser(self.num_uses, rules.token_num_uses.into());
        // Only the role decides whether its tokens are orphans.
        self.no_parent = false;
    }

    /// Sets the path, the networks and the role of a new token, if the request names a role.
    fn mark_with_role(&self, entry: &mut TokenEntry) {
        let Some(TokenRole { name, rules, .. }) = &self.role else { return };

        entry.role = Some(name.clone());
        // Such tokens may be for other machines. `limit_to` decides if the parent's networks apply.
        entry.bound_cidrs = rules.token_bound_cidrs.iter().map(ToString::to_string).collect();
        if !rules.path_suffix.is_empty() {
            entry.path = format!("{}/{}", entry.path, rules.path_suffix);
        }
    }

    /// Checks whether the parent token may create the requested token, and returns the new token's
    /// entry.
    pub(crate) fn permit(mut self, parent: &Parent<'_>) -> Result<NewToken> {
        if parent.entry.num_uses != 0 {
            return Err(Error::invalid("restricted use token cannot generate child tokens"));
        }
        if self.kind == TokenType::Batch {
            self.check_batch()?;
        }
        self.check_namespace(parent)?;
        self.check_id(parent)?;

        let mut policies = self.choose_policies(parent)?;
        policies.retain(|name| !(self.no_default_policy && name == "default"));
        self.check_policies(&policies, parent)?;
        self.check_sudo_options(parent)?;

        let Lifetime { ttl, mut warnings } = self.lifetime(&policies, parent)?;
        if ttl.is_zero() && !parent.entry.ttl.is_zero() {
            return Err(Error::invalid(
                "expiring root tokens cannot create non-expiring root tokens",
            ));
        }

        let entity_alias = mem::take(&mut self.entity_alias);
        let custom = self.id.take();
        if custom.is_some() {
            warnings.push(CUSTOM_ID_WARNING.into());
        }

        let names_policies = !self.policies.is_empty();
        let is_exempt = self.is_exempt(parent);
        let entry = self.into_entry(parent, policies, ttl);
        Ok(NewToken { entry, custom, entity_alias, names_policies, is_exempt, warnings })
    }

    /// Builds the entry of a token that has passed all checks.
    fn into_entry(self, parent: &Parent<'_>, policies: Vec<String>, ttl: Duration) -> TokenEntry {
        // A token must not be older than its parent, even if the clocks of two nodes differ.
        let created = parent.now.max(parent.entry.created);
        let mut entry = TokenEntry::new(parent.path, policies, created);

        if parent.relation == Relation::Child && !self.no_parent {
            parent.adopt(&mut entry);
        }
        self.mark_with_role(&mut entry);

        entry.kind = self.kind;
        entry.display_name = names::display_name(&self.display_name);
        entry.meta = self.meta;
        entry.explicit_max_ttl = self.explicit_max_ttl;
        entry.period = self.period;
        // A token that never expires cannot be renewed.
        entry.renewable = self.renewable && !ttl.is_zero();
        entry.num_uses = self.num_uses;
        entry.set_ttl(ttl);
        entry
    }

    /// Checks that only a parent with `sudo` asks for an orphan token or a periodic token.
    fn check_sudo_options(&self, parent: &Parent<'_>) -> Result<()> {
        if self.no_parent && !parent.sudo {
            return Err(error::needs_sudo("create orphan token"));
        }
        if !self.period.is_zero() && !parent.sudo {
            return Err(error::needs_sudo("create periodic token"));
        }
        Ok(())
    }

    fn check_limits(&self) -> Result<()> {
        if self.policies.len() > POLICIES_MAX {
            return Err(error::too_many("policies", POLICIES_MAX));
        }
        if self.meta.len() > META_PAIRS_MAX {
            return Err(error::too_many("pairs of metadata", META_PAIRS_MAX));
        }
        if self.id.as_ref().is_some_and(|id| id.expose().len() > TOKEN_BYTES_MAX) {
            return Err(error::too_many("bytes", TOKEN_BYTES_MAX));
        }
        Ok(())
    }

    fn check_batch(&self) -> Result<()> {
        let set = [
            ("explicit_max_ttl", !self.explicit_max_ttl.is_zero()),
            ("num_uses", self.num_uses != 0),
            ("period", !self.period.is_zero()),
        ];
        match set.into_iter().find(|(_, set)| *set) {
            Some((name, _)) => Err(error::not_for_batch_tokens(name)),
            None => Ok(()),
        }
    }

    /// Checks the rules for tokens in other namespaces than the root.
    fn check_namespace(&self, parent: &Parent<'_>) -> Result<()> {
        if self.id.is_some() && !parent.in_root {
            return Err(Error::invalid("custom token IDs exist only in the root namespace"));
        }
        if !parent.in_root && is_root(&names::policies(&self.policies, DefaultPolicy::AsGiven)) {
            return Err(Error::invalid("root tokens exist only in the root namespace"));
        }
        match is_foreign(parent.id) && !parent.sudo {
            true => Err(error::needs_sudo("directly generate a token in a child namespace")),
            false => Ok(()),
        }
    }

    /// Checks a custom token ID, if the request has one. Dots are reserved for the prefixes and the
    /// namespace suffixes of generated tokens.
    fn check_id(&self, parent: &Parent<'_>) -> Result<()> {
        let Some(id) = &self.id else { return Ok(()) };
        if !parent.sudo {
            return Err(error::needs_sudo("specify token id"));
        }

        if let Some(prefix) = ["s.", "b."].into_iter().find(|&p| id.expose().starts_with(p)) {
            return Err(Error::invalid(format!(
                "custom token ID cannot have the '{prefix}' prefix"
            )));
        }
        match id.expose().contains('.') {
            true => Err(Error::invalid("custom token ID cannot have a '.' in the value")),
            false => Ok(()),
        }
    }

    /// Reports whether the new token may do more than its parent.
    fn is_exempt(&self, parent: &Parent<'_>) -> bool {
        parent.sudo || self.role.as_ref().is_some_and(|role| role.rules.has_allowed_policies())
    }

    /// Returns the policies of the new token. Only an exempt request gets policies that the parent
    /// lacks.
    fn choose_policies(&self, parent: &Parent<'_>) -> Result<Vec<String>> {
        // A token in another namespace than its parent inherits no policies, because the same names
        // mean other policies there.
        let is_local = !is_foreign(parent.id);
        let inherited = if is_local { parent.entry.policies.as_slice() } else { &[] };

        let is_exempt = self.is_exempt(parent);
        let adds_default = is_exempt || inherited.iter().any(|name| name == "default");

        let policies = match self.role.as_ref().filter(|role| role.rules.has_policy_lists()) {
            Some(role) => {
                let default = DefaultPolicy::added_if(adds_default && !self.no_default_policy);
                role.rules.policies(&self.policies, inherited, default)?
            }
            // The new token has the policy `default` only if its parent has it.
            None if self.policies.is_empty() && is_local => {
                names::policies(inherited, DefaultPolicy::AsGiven)
            }
            None => names::policies(&self.policies, DefaultPolicy::added_if(adds_default)),
        };

        if !is_exempt && !policies.iter().all(|name| inherited.contains(name)) {
            return Err(Error::invalid("child policies must be subset of parent"));
        }
        Ok(policies)
    }

    /// Checks that clients may assign the policies, and that only a root token creates a root
    /// token.
    fn check_policies(&self, policies: &[String], parent: &Parent<'_>) -> Result<()> {
        check_assignable(policies)?;
        if !is_root(policies) {
            return Ok(());
        }

        if !parent.in_root {
            return Err(Error::invalid("root tokens exist only in the root namespace"));
        }
        if !is_root(&parent.entry.policies) {
            return Err(Error::invalid(
                "root tokens may not be created without parent token being root",
            ));
        }

        match self.kind {
            TokenType::Batch => Err(Error::invalid("batch tokens cannot be root tokens")),
            TokenType::Service => Ok(()),
        }
    }

    /// Calculates the TTL of a new token. Root tokens do not expire unless the request sets a
    /// lifetime.
    fn lifetime(&self, policies: &[String], parent: &Parent<'_>) -> Result<Lifetime> {
        let ttl = self.ttl;
        let asked = TokenTimes { period: self.period, explicit_max: self.explicit_max_ttl };
        let TokenTimes { period, explicit_max } = match &self.role {
            Some(role) => role.rules.limit_times(asked),
            None => asked,
        };

        if is_root(policies) && ttl.is_zero() && period.is_zero() {
            return Ok(Lifetime { ttl: explicit_max, warnings: Vec::new() });
        }

        let request = TtlRequest { ttl, period, explicit_max, ..TtlRequest::default() };
        let mut lifetime = parent.limits.lifetime(request, parent.now, parent.now)?;
        lifetime.warnings.extend(self.overridden_times().into_iter().map(Warning::from));
        Ok(lifetime)
    }

    /// Returns a warning for each time that both the request and its role set.
    fn overridden_times(&self) -> Vec<String> {
        let Some(TokenRole { rules, .. }) = &self.role else { return Vec::new() };

        let explicit_max = override_warning(
            "Explicit max TTL",
            self.explicit_max_ttl.as_secs(),
            rules.token_explicit_max_ttl.0,
        );
        let period = override_warning("Period", self.period.as_secs(), rules.token_period.0);
        explicit_max.into_iter().chain(period).collect()
    }
}

/// Returns a warning if both the request and its role set a time. The times are in seconds.
fn override_warning(what: &str, of_request: u64, of_role: u64) -> Option<String> {
    if of_request == 0 || of_role == 0 {
        return None;
    }

    Some(format!(
        "{what} specified both during creation call and in role; using the lesser value of \
         {} seconds",
        of_request.min(of_role)
    ))
}

/// Parses the parameter `type`. Returns `None` if the request asks for the default.
fn parse_kind(text: &str) -> Result<Option<TokenType>> {
    match text {
        "" | "default" => Ok(None),
        "service" => Ok(Some(TokenType::Service)),
        "batch" => Ok(Some(TokenType::Batch)),
        _ => Err(Error::invalid("invalid 'token_type' value")),
    }
}

/// Checks that the role of a request allows its `entity_alias`.
fn check_alias(alias: &str, role: Option<&TokenRole>) -> Result<()> {
    match role {
        _ if alias.is_empty() => Ok(()),
        None => {
            Err(Error::invalid("'entity_alias' is only allowed in combination with token role"))
        }
        Some(role) if role.rules.allows_alias(alias) => Ok(()),
        Some(_) => Err(Error::invalid("invalid 'entity_alias' value")),
    }
}

/// Checks that no policy is one that only the server may assign.
pub(super) fn check_assignable(policies: &[String]) -> Result<()> {
    match policies.iter().find(|name| NOT_ASSIGNABLE.contains(&name.as_str())) {
        Some(name) => Err(Error::invalid(format!("cannot assign policy \"{name}\""))),
        None => Ok(()),
    }
}

fn is_root(policies: &[String]) -> bool {
    policies.iter().any(|name| name == "root")
}

/// Parses a parameter with a duration. Returns zero if it is not set.
fn parse_duration(text: &DurationText, name: &'static str) -> Result<Duration> {
    let seconds = duration::seconds(&text.0).map_err(Error::invalid)?;
    u64::try_from(seconds)
        .map(Duration::from_secs)
        .map_err(|_| Error::invalid(format!("{name} must be positive")))
}
