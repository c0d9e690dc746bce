//! Tokens as responses show them, and logins from which the node creates tokens.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use jiff::Timestamp;
use plugin_api::Secret;
use serde::{Deserialize, Serialize};

use crate::{Code, Error, Refusal, Result, View};

/// Type of a token.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, Hash, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum TokenType {
    /// A service token: it is stored, has an accessor, and can be renewed and revoked.
    #[default]
    Service,
    /// A batch token, which is not stored. It contains its own encrypted record.
    Batch,
}

impl TokenType {
    /// Returns the name of the token type in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Service => "service",
            Self::Batch => "batch",
        }
    }
}

/// An issued token, as the response shows it.
#[derive(Clone, Debug)]
pub struct Auth {
    /// Text of the token, which the client sends with its requests.
    pub client_token: Secret<String>,
    /// Accessor of the token; empty for a batch token.
    pub accessor: String,
    /// Policies of the token itself.
    pub token_policies: Vec<String>,
    /// Policies that the token gets from its identity entity. All logins of the entity share the list.
    pub identity_policies: Arc<[String]>,
    /// Whether the entity's policies grant nothing to the token, so that responses omit them.
    pub entity_only_refuses: bool,
    /// Metadata of the token; `None` is shown as null.
    pub metadata: Option<BTreeMap<String, String>>,
    /// TTL of the token; zero if the token never expires.
    pub ttl: Duration,
    /// Whether the token can be renewed.
    pub renewable: bool,
    /// ID of the token's identity entity, or empty.
    pub entity_id: String,
    /// Whether the token is a service token or a batch token.
    pub token_type: TokenType,
    /// Whether the token has no parent.
    pub orphan: bool,
    /// Remaining uses of the token; zero if unlimited.
    pub num_uses: i64,
    /// Display name of the token holder. Audit entries contain the name, responses do not.
    pub display_name: String,
}

impl Auth {
    /// Returns all policies of the token and its entity, sorted.
    pub fn policies(&self) -> Vec<&str> {
        let names = self.token_policies.iter().chain(&*self.identity_policies);

        let mut all: Vec<&str> = names.map(String::as_str).collect();
        all.sort_unstable();
        all.dedup();
        all
    }
}

/// A successful login, for which the node creates a token. A primary sends it to a performance
/// secondary as JSON.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Login {
    /// Display name of the token holder. The node puts the path of the mount before the name.
    pub display_name: String,
    /// Policies that the auth method's role gives to the new token.
    pub policies: Vec<String>,
    /// Whether the token does not get the `default` policy.
    pub no_default_policy: bool,
    /// Metadata of the token.
    pub metadata: BTreeMap<String, String>,
    /// Requested TTL of the token; zero for the default of the mount.
    pub ttl: Duration,
    /// Maximum TTL including renewals; zero for the maximum of the mount.
    pub max_ttl: Duration,
    /// Hard limit of the TTL, which no other setting can extend; zero for none.
    pub explicit_max_ttl: Duration,
    /// Renewal period of a periodic token; zero for an ordinary token.
    pub period: Duration,
    /// Number of uses of the token; zero if unlimited.
    pub num_uses: i64,
    /// Type of the token; `None` for the default of the mount. The mount may enforce another type.
    pub token_type: Option<TokenType>,
    /// Whether the token can be renewed.
    pub renewable: bool,
    /// Client addresses from which the token may be used, as CIDR blocks.
    pub bound_cidrs: Vec<String>,
    /// Data that the auth method gets back when the token is renewed.
    pub internal: crate::Data,
    /// A secret that the auth method needs for renewals, such as the user's password. The token
    /// store encrypts it with the token, so only a renewal that presents the token gets it back.
    #[serde(skip)]
    pub renewal_secret: Option<Secret<String>>,
    /// Name of the user in the auth method, which links the login to an identity.
    pub alias: Option<Alias>,
    /// All names of a user who has several, the preferred one first. If an entity already has an
    /// alias with one of these names, the first such name normally replaces `alias`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub alias_candidates: Vec<Alias>,
    /// The names in `alias_candidates` that are former names of the user. The entity alias with
    /// such a name counts only if it is unchanged since a login used it. An operator may have
    /// prepared it for the next owner of the name.
    #[serde(skip)]
    pub kept_aliases: Vec<String>,
    /// Whether a release up to 0.5.0 had already tied the name in `alias` to this user. An upgrade
    /// must not change the entity of such a user.
    #[serde(skip)]
    pub has_older_binding: bool,
    /// Further names that may or may not be the user's; see [`UnboundName`].
    #[serde(skip)]
    pub unbound_names: Vec<UnboundName>,
    /// Shared records that the node stores for a handler that can write only local data.
    #[serde(skip)]
    pub records: Vec<LoginRecord>,
    /// Path of the login within the mount, with the canonical name of the user. `None` stands for
    /// the path of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// Whether names that differ only in case stand for different users and groups.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_case_sensitive: bool,
    /// History of the user's name, if the auth method stores its users.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name_history: Option<NameHistory>,
    /// Custom metadata that the role gives to the alias of the user's entity.
    pub alias_custom_metadata: BTreeMap<String, String>,
    /// Groups of the user in the auth method.
    pub groups: Vec<Alias>,
    /// Key of the count of failed logins in the mount's local data. The node deletes the count
    /// together with the creation of the token, for a handler that has written shared data.
    pub failures_key: Option<String>,
    /// ID of the user's entity, or empty. The node sets this field.
    pub entity_id: String,
    /// Epoch of that entity's tokens; see [`Caller::entity_epoch`](crate::Caller::entity_epoch). The
    /// node sets this field.
    pub entity_epoch: u64,
    /// Role whose lease-count quota counts the token. The node sets this field.
    pub quota_role: String,
}

/// The changes of the owner of a username. Releases up to 0.6.0 and imports store none.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(default)]
pub struct NameHistory {
    /// Number of creations and deletions of users with this name.
    pub generation: u64,
    /// Time when the present user was created.
    pub created: Option<Timestamp>,
    /// Time when the previous user with this name was deleted.
    pub freed: Option<Timestamp>,
}

/// A name of which the auth method cannot tell whether it belongs to the user who logs in.
///
/// The name grants nothing, because it may have been another user's. But the login must not evade
/// the restrictions that a login under this name would have.
#[derive(Clone, Debug)]
pub struct UnboundName {
    /// The entity alias that a login under this name would use.
    pub alias: Option<String>,
    /// The policies that a login under this name would add.
    pub policies: Vec<String>,
    /// The groups that a login under this name would add.
    pub groups: Vec<String>,
    /// The error of a login that would evade a restriction, with its remedy.
    pub refusal: String,
}

/// A compare-and-swap of one record in an auth method's shared data.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct LoginRecord {
    /// Key of the record below [`FOLDER`](Self::FOLDER).
    pub key: String,
    /// The value that the login has read.
    pub old: Option<String>,
    /// The value to store.
    pub new: String,
}

impl LoginRecord {
    /// The only folder that logins can change in this way.
    pub const FOLDER: &str = "from-logins/";

    /// Writes the record to the view of its mount. Fails with a conflict if it has changed.
    pub async fn store(&self, view: &dyn View) -> Result<()> {
        let key = format!("{}{}", Self::FOLDER, self.key);
        let stored = view.get(&key).await?;
        if stored.as_deref() != self.old.as_ref().map(String::as_bytes) {
            return Err(Error::new(Code::Conflict, "a concurrent login has changed the user"));
        }

        view.put(&key, self.new.clone().into())
    }
}

/// The user whose second factor a request asks for or checks, as the audit log names it.
#[derive(Clone, Debug)]
pub struct MfaUser {
    /// Display name of the token that the login would get.
    pub display_name: String,
    /// ID of the user's entity.
    pub entity_id: String,
    /// Whether the request had all codes that the login needs, and they were right.
    pub has_passed: bool,
}

/// The name of a user or a group in an auth method.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Alias {
    /// Name that is unique within the mount.
    pub name: String,
    /// Further facts about the user or group.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub metadata: BTreeMap<String, String>,
}

/// The terms on which an auth method renews the token of a login.
#[derive(Clone, Debug, Default)]
pub struct LoginTerms {
    /// TTL of the token if the client asks for none; zero for the default of the mount.
    pub ttl: Duration,
    /// Maximum TTL including renewals; zero for the maximum of the mount.
    pub max_ttl: Duration,
    /// Renewal period of a periodic token; zero for an ordinary token.
    pub period: Duration,
    /// Present groups of the user, if the auth method has looked them up again.
    pub groups: Option<Vec<Alias>>,
    /// Data that replaces what the token has stored for the auth method.
    pub internal: Option<crate::Data>,
    /// Whether the token is extended. The other terms apply only if it is.
    pub outcome: RenewalOutcome,
}

/// What a renewal does with the token of a login. See [`Login::renewal_secret`].
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub enum RenewalOutcome {
    /// The token gets a new TTL.
    #[default]
    Extended,
    /// The auth method cannot check the user without the secret. The token stays unchanged, and the
    /// client gets its remaining TTL.
    SecretMissing,
    /// The secret is no longer valid. The token store deletes it, and the renewal fails.
    SecretRejected(Refusal),
}

/// The effective rules of a mount for locking out users after failed logins.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct LockoutRules {
    /// Number of failed logins after which a user is locked out.
    pub threshold: u64,
    /// Duration of the lockout, from the last failed login on.
    pub duration: Duration,
    /// Time without a failed login after which the count begins anew.
    pub counter_reset: Duration,
    /// Whether users are never locked out.
    pub is_disabled: bool,
}

impl Default for LockoutRules {
    /// Returns the defaults of Vault.
    fn default() -> Self {
        let time = Duration::from_secs(15 * 60);
        Self { threshold: 5, duration: time, counter_reset: time, is_disabled: false }
    }
}
