//! `auth/token/revoke-entity`: revokes the service tokens of an entity, one page for each request.
//!
//! No index leads from an entity to its tokens, so the requests read all tokens of the namespace.
//! Descendants need no search, because they are invalid without their ancestor in every namespace.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use identity::Entity;
use logical::{Call, Error, PeekView, read_each};
use sdk::{Context, JsonSchema, Reply, Result};
use serde::{Deserialize, Serialize};

use crate::{
    TokenEntry, Tokens,
    intent::{Budget, Children},
    token::{
        IDS, owner::Owner, paths::TokenBackend, remains::has_dependents, revoke::TOKEN_WRITES,
    },
};

/// Maximum number of token records that one request examines.
const RECORDS_MAX: usize = 10_000;

/// Number of token records that are read together.
const RECORDS_PER_READ: usize = 100;

/// Maximum number of tokens in one response.
const TOKENS_MAX: usize = 100;

/// Time after which a request starts no further reads.
const TIME_MAX: Duration = Duration::from_secs(2);

/// Length of a token ID.
const ID_BYTES: usize = 65;

/// Warnings of the last page, about the credentials that the revocation does not end at once.
///
/// The first warning names two cases for an alias that has moved to this entity. Its older batch
/// tokens stay valid. If the alias was also renamed, its older service tokens stay valid too.
const REMAINING_CREDENTIALS_WARNINGS: [&str; 3] = [
    "These credentials stay valid: orphan tokens that the entity has created, wrapping tokens, \
     the leases of batch tokens from logins, batch tokens from before an alias moved here, tokens \
     from before it was both moved and renamed, identity and ID tokens, STS credentials, and secrets \
     without a lease, such as secret IDs and most certificates. To find them, search the audit log \
     for the entity's ID.",
    "Logins to other namespaces have other entities, and each cluster with performance replication \
     has its own tokens. Repeat the revocation there.",
    "The server revokes the tokens' leases in the background, and retries failures. \
     \"strongroom read sys/leases type=irrevocable\" lists those that it could not revoke.",
];

const STILL_ENABLED: &str = "The entity is enabled, so it can log in again, and the batch tokens \
    of its logins and its OIDC access tokens stay valid. To block them, disable the entity.";

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct EntityRevocation {
    /// Name or ID of the entity.
    entity: String,
    /// Whether to only list the tokens.
    dry_run: bool,
    /// Value of `next` in the previous response.
    after: String,
}

#[derive(JsonSchema, Serialize)]
pub(super) struct RevokedPage {
    /// ID of the entity.
    entity_id: String,
    /// Name of the entity.
    entity_name: String,
    /// Tokens that this request has revoked with their descendants, or would revoke in a dry run.
    tokens: Vec<RevokedToken>,
    /// Value of `after` for the next request. It is empty once all tokens have been examined.
    next: String,
}

#[derive(JsonSchema, Serialize)]
struct RevokedToken {
    /// Accessor of the token.
    accessor: String,
    /// Display name of the token.
    display_name: String,
    /// Path of the request that created the token.
    path: String,
}

/// A token that needs a revocation and may belong to the entity.
struct Candidate {
    id: String,
    entry: TokenEntry,
    owner: Owner,
}

/// The results of one request.
#[derive(Default)]
struct Findings {
    tokens: Vec<RevokedToken>,
    /// IDs of the other, enabled entities that some of these tokens have.
    former_entities: BTreeSet<String>,
    /// Accessors of the tokens whose owner is unknown.
    unknown: Vec<String>,
}

impl TokenBackend {
    pub(super) async fn revoke_entity(
        &self,
        cx: Context<'_>,
        input: EntityRevocation,
    ) -> Result<Reply<RevokedPage>> {
        let entity = self.tokens.identities.entity_by_name_or_id(cx.view, &input.entity).await?;
        if !input.dry_run && self.tokens.ends_with_entity(&cx, &entity).await? {
            return Err(Error::invalid(
                "your token belongs to this entity, and would end before the revocation is \
                 complete; use the token of another administrator",
            ));
        }

        let mut found = Findings::default();
        let last = self.tokens.revoke_page(&cx, &entity, &input, &mut found).await?;
        let warnings = found.warnings();
        let page = RevokedPage {
            next: last.map(|id| format!("{}/{id}", entity.id)).unwrap_or_default(),
            entity_id: entity.id,
            entity_name: entity.name,
            tokens: found.tokens,
        };

        let reply = Reply::new(&page)?.audited(&["entity_id"], &[]).with_warnings(warnings);
        if !page.next.is_empty() {
            return Ok(reply);
        }

        let warnings = (!entity.disabled)
            .then_some(STILL_ENABLED)
            .into_iter()
            .chain(REMAINING_CREDENTIALS_WARNINGS);
        Ok(reply.with_warnings(warnings))
    }
}

impl EntityRevocation {
    /// Returns the token ID after which the search continues. The cursor names its entity, because a
    /// name can pass to another entity between two requests.
    fn position(&self, entity: &Entity) -> Result<&str> {
        match self.after.split_once('/') {
            None if self.after.is_empty() => Ok(""),
            Some((owner, id)) if owner == entity.id && id.len() == ID_BYTES => Ok(id),
            _ => Err(Error::invalid(
                "\"after\" is not from a response for this entity; start again without it",
            )),
        }
    }
}

impl Findings {
    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();

        if !self.former_entities.is_empty() {
            warnings.push(format!(
                "Some tokens are from before their alias moved to this entity. Batch tokens from \
                 that time stay valid until you disable the former entity, if nobody else uses it: {}",
                Vec::from_iter(self.former_entities.iter().map(String::as_str)).join(", ")
            ));
        }

        if !self.unknown.is_empty() {
            warnings.push(format!(
                "These tokens are not revoked, because they may belong to an alias of this entity or \
                 to somebody else. Check each with \"strongroom token lookup -accessor\", which fails \
                 if the token has expired. To revoke a token with its child tokens and leases, \
                 run \"strongroom token revoke -accessor\": {}",
                self.unknown.join(", ")
            ));
        }

        warnings
    }
}

impl Tokens {
    /// Revokes the tokens of one page. Returns the last examined ID, unless the search has ended.
    async fn revoke_page(
        &self,
        call: &Call<'_>,
        entity: &Entity,
        input: &EntityRevocation,
        findings: &mut Findings,
    ) -> Result<Option<String>> {
        let page = call.view.list(IDS, input.position(entity)?, RECORDS_MAX).await?;
        let start = Instant::now();
        let mut budget = Budget::full(call.view);

        for ids in page.keys.chunks(RECORDS_PER_READ) {
            let found = read_each(ids.to_vec(), |id| self.read_candidate(call, entity, id)).await?;
            for Candidate { id, entry, owner } in found {
                if owner == Owner::Alias {
                    let former = self.entity_of(call, &entry).await?.filter(|it| !it.disabled);
                    findings.former_entities.extend(former.map(|it| it.id));
                }

                let TokenEntry { accessor, display_name, path, .. } = entry;
                if owner == Owner::Unknown {
                    findings.unknown.push(accessor);
                } else {
                    if !input.dry_run {
                        self.revoke_within(call.view, &id, Children::Revoke, call.now, &mut budget)
                            .await?;
                    }
                    findings.tokens.push(RevokedToken { accessor, display_name, path });
                }

                let count = findings.tokens.len() + findings.unknown.len();
                if count == TOKENS_MAX || budget.operations_left(TOKEN_WRITES) == 0 {
                    return Ok(Some(id));
                }
            }

            if start.elapsed() > TIME_MAX {
                return Ok(ids.last().cloned());
            }
        }

        Ok(if page.more { page.keys.last().cloned() } else { None })
    }

    /// Returns a token if it needs a revocation and may belong to the entity.
    async fn read_candidate(
        &self,
        call: &Call<'_>,
        entity: &Entity,
        id: String,
    ) -> Result<Option<Candidate>> {
        // A damaged record authenticates nobody, so it must not stop the revocation.
        let stored = Error::unless_damaged(self.stored(&PeekView(call.view), &id).await)?;
        let Some(stored) = stored.flatten() else { return Ok(None) };
        let owner = self.owner(call, entity, &stored).await?;
        if owner == Owner::Other {
            return Ok(None);
        }

        let valid = Error::unless_damaged(self.entry(call.view, &id, call.now).await)?;
        if let Some(entry) = valid.flatten() {
            return Ok(Some(Candidate { id, entry, owner }));
        }

        // The token has ended, but may still have leases or children, because a hold of the cluster
        // can pause their expiry. The hold must not delay a revocation that a client requests.
        let dependents = has_dependents(&PeekView(call.view), &id).await;
        let is_needed = Error::unless_damaged(dependents)? == Some(true);
        Ok(is_needed.then_some(Candidate { id, entry: stored, owner }))
    }
}
