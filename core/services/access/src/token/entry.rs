//! The record of a token. It does not contain the token itself.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use crypto::Secret;
use jiff::Timestamp;
use logical::{Alias, Auth, Caller, Data, Delegation, TokenType};
use sdk::LockedText;
use serde::{Deserialize, Serialize};

use crate::{
    lease::{Lease, LeaseSubject},
    time::{after, seconds},
};

/// Creation path that is recorded for root tokens that the server itself has created.
pub(crate) const ROOT_PATH: &str = "auth/token/root";

/// Record of a token.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub struct TokenEntry {
    /// Whether the token is a service token or a batch token.
    #[serde(rename = "type")]
    pub kind: TokenType,
    /// Accessor of the token; empty for batch tokens.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub accessor: String,
    /// Token ID of the parent; empty for orphan tokens.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub parent: String,
    /// Names of the token's policies, sorted.
    pub policies: Vec<String>,
    /// Path of the request that created the token.
    pub path: String,
    /// Name of the token holder in audit entries.
    pub display_name: String,
    /// Key-value pairs that the creator has attached to the token.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub meta: BTreeMap<String, String>,
    /// Creation time of the token.
    pub created: Timestamp,
    /// Creation time that a lookup shows, in seconds since 1970, if it differs from `created`. Only
    /// imported tokens have one, because Vault reads the clock twice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub creation_second: Option<i64>,
    /// Expiry time of the token; `None` for never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<Timestamp>,
    /// Time of the last renewal of the token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewed: Option<Timestamp>,
    /// Initial lifetime of the token, and the default for renewals; zero for no expiry.
    #[serde(default, with = "seconds", skip_serializing_if = "Duration::is_zero")]
    pub ttl: Duration,
    /// Maximum lifetime of a login with renewals; zero for the maximum of the mount.
    #[serde(default, with = "seconds", skip_serializing_if = "Duration::is_zero")]
    pub max_ttl: Duration,
    /// Maximum lifetime that also limits periodic tokens; zero for none.
    #[serde(default, with = "seconds", skip_serializing_if = "Duration::is_zero")]
    pub explicit_max_ttl: Duration,
    /// Period of a periodic token; zero for other tokens.
    #[serde(default, with = "seconds", skip_serializing_if = "Duration::is_zero")]
    pub period: Duration,
    /// Whether the token can be renewed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub renewable: bool,
    /// Remaining uses of the token; 0 for no limit, -1 during the last use.
    #[serde(default, skip_serializing_if = "is_default")]
    pub num_uses: i64,
    /// Initial number of uses of the token; 0 for no limit.
    #[serde(default, skip_serializing_if = "is_default")]
    pub given_uses: i64,
    /// Folder name of the cubbyhole; empty for batch tokens.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub cubbyhole_id: String,
    /// ID of the token's identity entity, or empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub entity_id: String,
    /// Epoch of the entity at the login. An entity ends its tokens by starting a new epoch.
    #[serde(default, skip_serializing_if = "is_default")]
    pub entity_epoch: u64,
    /// Networks from which the token may be used, in CIDR notation; empty for all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bound_cidrs: Vec<String>,
    /// Limits that the token has from its creator.
    #[serde(default, skip_serializing_if = "Delegation::is_empty")]
    pub delegation: Delegation,
    /// Name of the token role with which the token was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// Data that an auth method needs to renew its login; `None` for other tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<Data>,
    /// The login's [`renewal_secret`](logical::Login::renewal_secret), encrypted with the token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewal_secret: Option<LockedText>,
    /// Accessor of the auth method of the login, or of `auth/token` for a service token that was
    /// created with `entity_alias`; `None` for other tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mount_accessor: Option<String>,
    /// Name of the user in that auth method.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alias: Option<Alias>,
    /// Groups of the user at the login or the last renewal; empty for batch tokens.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<Alias>,
    /// Role of the login, if its mount had the lease-count quota of a role.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub login_role: String,
    /// Time of the login behind the entity of a token that another token has created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inherited_login: Option<Timestamp>,
}

impl TokenEntry {
    /// Creates the entry of an orphan service token that never expires. The caller sets the other
    /// fields.
    pub fn new(path: &str, policies: Vec<String>, now: Timestamp) -> Self {
        Self { policies, path: path.trim_matches('/').to_owned(), created: now, ..Self::default() }
    }

    /// Sets the token's lifetime, which begins at the creation time. Zero means no expiry.
    pub(crate) fn set_ttl(&mut self, ttl: Duration) {
        self.ttl = ttl;
        self.expires = (!ttl.is_zero()).then(|| after(self.created, ttl));
    }

    /// Returns the time of the user's login. Child tokens of earlier releases or of an import have none.
    pub(crate) fn logged_in(&self) -> Option<Timestamp> {
        let is_login = self.path.starts_with("auth/") && !self.path.starts_with("auth/token/");
        if is_login { Some(self.created) } else { self.inherited_login }
    }

    /// Reports whether the token has not expired.
    pub fn is_live(&self, now: Timestamp) -> bool {
        self.expires.is_none_or(|end| end > now)
    }

    /// Returns the part of a response that contains the new or renewed token.
    pub fn auth(&self, token: Secret<String>, ttl: Duration) -> Auth {
        Auth {
            client_token: token,
            accessor: self.accessor.clone(),
            token_policies: self.policies.clone(),
            identity_policies: Arc::default(),
            entity_only_refuses: self.delegation.entity_only_refuses,
            metadata: self.shown_meta().cloned(),
            ttl,
            renewable: self.renewable,
            entity_id: self.entity_id.clone(),
            token_type: self.kind,
            orphan: self.parent.is_empty(),
            num_uses: self.given_uses,
            display_name: self.display_name.clone(),
        }
    }

    /// Returns the details of the token holder that backends receive. `id` is the token ID.
    pub fn caller(&self, id: &str) -> Caller {
        Caller {
            accessor: self.accessor.clone(),
            display_name: self.display_name.clone(),
            policies: self.policies.clone(),
            token_policies: self.policies.clone(),
            identity_policies: Vec::new(),
            delegation: self.delegation.clone(),
            metadata: self.meta.clone(),
            entity_id: self.entity_id.clone(),
            entity_epoch: self.entity_epoch,
            token_type: self.kind,
            ttl: self.ttl,
            issued: self.created,
            logged_in: self.logged_in(),
            num_uses: self.num_uses,
            token_id: id.into(),
            cubbyhole_id: self.cubbyhole_id.clone(),
            namespace: logical::Namespace::root(),
            identity: None,
        }
    }

    /// Returns the lease ID and the lease of the token, or `None` if the token never expires.
    pub(crate) fn lease(&self, id: &str) -> Option<(String, Lease)> {
        let lease = Lease {
            path: self.path.clone(),
            owner: id.to_owned(),
            login_role: self.login_role.clone(),
            subject: LeaseSubject::Token,
            issued: self.created,
            expires: self.expires?,
            renewed: self.renewed,
            ttl: self.ttl,
            max_ttl: self.max_ttl,
            renewable: self.renewable,
            ..Lease::default()
        };
        Some((format!("{}/{id}", self.path), lease))
    }

    pub(super) fn shown_meta(&self) -> Option<&BTreeMap<String, String>> {
        Some(&self.meta).filter(|meta| !meta.is_empty())
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
