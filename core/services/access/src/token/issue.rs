//! Creation of tokens: for requests with another token, for logins, and root tokens.

use bytes::Bytes;
use crypto::{Secret, random};
use jiff::Timestamp;
use logical::{Auth, Error, Login, Result, TokenType, View, Warning};
use sdk::LockedText;

use crate::{
    TokenEntry, Tokens, TtlLimits, error,
    intent::Intent,
    lease::records::LeaseRecords,
    marker,
    time::whole_seconds,
    token::{
        AccessorRecord, TOKEN_BYTES_MAX, accessor_key, child_key, children_marker,
        create::{META_PAIRS_MAX, POLICIES_MAX, check_assignable},
        entry::ROOT_PATH,
        id_key,
        names::{self, DefaultPolicy},
        remains::has_dependents,
    },
    ttl::TtlRequest,
};

pub(crate) const SERVICE_PREFIX: &str = "s.";

/// Length of the random part of tokens and accessors, in characters.
const NAME_LENGTH: usize = 24;

/// Length of a new service token in characters.
pub const SERVICE_TOKEN_LENGTH: usize = SERVICE_PREFIX.len() + NAME_LENGTH;

/// A newly issued token. Only this value contains the token's secret text.
#[derive(Clone, Debug)]
pub struct IssuedToken {
    /// Text of the new token, which the client receives.
    pub token: Secret<String>,
    /// Token ID; empty for batch tokens.
    pub id: String,
    /// Record of the token, with its policies and lifetime.
    pub entry: TokenEntry,
}

/// Details of a login request that are needed to issue its token.
#[derive(Clone, Copy, Debug)]
pub struct LoginContext<'a> {
    /// Path of the login request.
    pub path: &'a str,
    /// Default and maximum TTL of the auth method.
    pub limits: TtlLimits,
    /// Time of the login request.
    pub now: Timestamp,
}

impl IssuedToken {
    /// Returns the part of the response that contains the token.
    pub fn auth(&self) -> Auth {
        self.entry.auth(self.token.clone(), self.entry.ttl)
    }
}

impl Tokens {
    /// Creates a root token that never expires.
    pub async fn create_root(&self, view: &dyn View, now: Timestamp) -> Result<IssuedToken> {
        self.create_long_root(view, now, SERVICE_TOKEN_LENGTH).await
    }

    /// Creates a root token with at least `length` characters.
    pub async fn create_long_root(
        &self,
        view: &dyn View,
        now: Timestamp,
        length: usize,
    ) -> Result<IssuedToken> {
        let mut entry = TokenEntry::new(ROOT_PATH, vec!["root".to_owned()], now);
        entry.display_name = "root".to_owned();

        let token = (length > SERVICE_TOKEN_LENGTH)
            .then(|| self.random_token(length - SERVICE_PREFIX.len()));
        self.issue(view, entry, token).await
    }

    /// Creates the token of a login. Returns warnings for the client too.
    pub async fn login(
        &self,
        view: &dyn View,
        login: &Login,
        at: LoginContext<'_>,
    ) -> Result<(Auth, Vec<Warning>)> {
        let default = DefaultPolicy::added_if(!login.no_default_policy);
        let policies = names::policies(&login.policies, default);
        check_login(login, &policies)?;

        // The handler of the login may have run before an MFA prompt, or on the primary cluster.
        if self.is_removed(view, at.path, Some(&login.internal)).await? {
            return Err(Error::invalid(
                "the user or role was deleted, or its password was reset, during the login; log in \
                 again",
            ));
        }

        let request = TtlRequest {
            ttl: login.ttl,
            period: login.period,
            max: login.max_ttl,
            explicit_max: login.explicit_max_ttl,
        };
        let lifetime = at.limits.lifetime(request, at.now, at.now)?;

        let mut entry = self.entry_of_login(login, policies, at);
        entry.set_ttl(lifetime.ttl);

        let mut issued = self.issue(view, entry, None).await?;
        if let Some(secret) = login.renewal_secret.as_ref().filter(|_| issued.entry.renewable) {
            let locked = LockedText::lock(secret.expose(), issued.token.expose())?;
            issued.entry.renewal_secret = Some(locked);
            view.put_record(&id_key(&issued.id), &issued.entry)?;
        }
        Ok((issued.auth(), lifetime.warnings))
    }

    /// Builds the entry of a login's token. The caller sets its TTL.
    fn entry_of_login(
        &self,
        login: &Login,
        policies: Vec<String>,
        at: LoginContext<'_>,
    ) -> TokenEntry {
        let mut entry = TokenEntry::new(at.path, policies, at.now);
        entry.kind = login.token_type.unwrap_or_default();
        entry.display_name.clone_from(&login.display_name);
        entry.meta.clone_from(&login.metadata);

        entry.max_ttl = login.max_ttl;
        entry.explicit_max_ttl = login.explicit_max_ttl;
        entry.period = login.period;
        entry.renewable = login.renewable;
        entry.num_uses = login.num_uses.max(0);
        entry.bound_cidrs.clone_from(&login.bound_cidrs);

        entry.mount_accessor = self.mounts.accessor(at.path);
        entry.alias.clone_from(&login.alias);
        entry.entity_id.clone_from(&login.entity_id);
        entry.entity_epoch = login.entity_epoch;

        // A batch token is never renewed, and its text grows with its record.
        if entry.kind == TokenType::Service {
            entry.login = Some(login.internal.clone());
            entry.groups.clone_from(&login.groups);
            entry.login_role.clone_from(&login.quota_role);
        }
        entry
    }

    /// Issues the token that `entry` describes. `custom` is the token's text, if the client chose
    /// one.
    ///
    /// The commit fails if the parent token was revoked in the meantime.
    pub(crate) async fn issue(
        &self,
        view: &dyn View,
        mut entry: TokenEntry,
        custom: Option<Secret<String>>,
    ) -> Result<IssuedToken> {
        entry.given_uses = entry.num_uses;
        if !entry.parent.is_empty() && !self.attach(view, &entry.parent).await? {
            return Err(Error::no_token());
        }

        if entry.kind == TokenType::Batch {
            let issued = self.issue_batch(entry)?;
            self.mounts.count_token(view, &issued.entry, None);
            return Ok(issued);
        }

        let is_custom = custom.is_some();
        let token = custom.unwrap_or_else(|| self.random_token(NAME_LENGTH));
        let id = self.id(token.expose());
        if is_custom {
            self.check_id_is_free(view, &id).await?;
        }

        // A call of the generator costs more than its bytes, so both names come from one.
        entry.accessor = random::base62(2 * NAME_LENGTH);
        entry.cubbyhole_id = entry.accessor.split_off(NAME_LENGTH);

        if !entry.parent.is_empty() {
            marker::ensure(view, &children_marker(&entry.parent)).await?;
        }
        store(view, &self.salt, &self.leases, &id, &entry)?;

        if entry.path != ROOT_PATH {
            self.mounts.count_token(view, &entry, is_custom.then_some(id.as_str()));
        }
        Ok(IssuedToken { token, id, entry })
    }

    /// Generates the text of a service token whose random part has `length` characters.
    fn random_token(&self, length: usize) -> Secret<String> {
        Secret::new(format!("{SERVICE_PREFIX}{}{}", random::base62(length), self.suffix()))
    }

    /// Checks that neither a token nor the remains of a revoked token have the ID of a custom token.
    async fn check_id_is_free(&self, view: &dyn View, id: &str) -> Result<()> {
        if self.exists(view, id).await? {
            return Err(Error::invalid("cannot create a token with a duplicate ID"));
        }

        // The children of a revoked token with the same ID must not become children of the new
        // token. Their records are deleted soon, so the client can retry.
        if Intent::has_token_cleanup(view, id).await? || has_dependents(view, id).await? {
            return Err(error::still_being_deleted());
        }
        Ok(())
    }

    fn issue_batch(&self, mut entry: TokenEntry) -> Result<IssuedToken> {
        entry.renewable = false;
        entry.created = whole_seconds(entry.created);
        entry.set_ttl(entry.ttl);

        // A batch token is invalid if it is older than the last move of its auth method. Neither
        // the rounding nor a slow clock may make a new token seem that old.
        if let Some(moved) = self.mounts.last_move(&entry.path) {
            entry.created = entry.created.max(moved);
        }

        let token = self.seal_batch(&entry)?;
        // Requests with a longer token would be refused.
        if token.expose().len() > TOKEN_BYTES_MAX {
            return Err(error::too_many("bytes", TOKEN_BYTES_MAX));
        }
        Ok(IssuedToken { token, id: String::new(), entry })
    }
}

/// Writes the record of a new service token, its index entries and its lease. The caller writes
/// the marker of its parent.
pub(crate) fn store(
    view: &dyn View,
    salt: &str,
    leases: &LeaseRecords,
    id: &str,
    entry: &TokenEntry,
) -> Result<()> {
    view.put_record(&id_key(id), entry)?;

    let record = AccessorRecord { accessor: entry.accessor.clone(), token: id.to_owned() };
    view.put_record(&accessor_key(salt, &entry.accessor), &record)?;
    if !entry.parent.is_empty() {
        view.put(&child_key(&entry.parent, id), Bytes::new())?;
    }

    match entry.lease(id) {
        Some((lease_id, lease)) => leases.insert(view, &lease_id, &lease),
        None => Ok(()),
    }
}

/// Checks that a login may have a token with these policies.
fn check_login(login: &Login, policies: &[String]) -> Result<()> {
    if policies.iter().any(|name| name == "root") {
        return Err(Error::invalid("auth methods cannot create root tokens"));
    }
    if policies.len() > POLICIES_MAX {
        return Err(error::too_many("policies", POLICIES_MAX));
    }
    if login.metadata.len() > META_PAIRS_MAX {
        return Err(error::too_many("pairs of metadata", META_PAIRS_MAX));
    }

    // Nothing could count the uses of a batch token.
    if login.token_type == Some(TokenType::Batch) && login.num_uses > 0 {
        return Err(error::not_for_batch_tokens("num_uses"));
    }

    check_assignable(policies)
}
