//! Handling of the requests that create a token with the caller's token as its parent.

use logical::{Alias, Call, Caller, Error, PeekView, TokenType};
use sdk::{Context, Reply, Result, Warning};

use crate::{
    TokenEntry, error,
    token::{
        ancestry::ANCESTORS_MAX,
        create::{CreateInput, CreateRequest, NewToken, Parent, Relation},
        paths::{TokenBackend, caller, limits, with_token},
        role::TokenRole,
    },
};

impl TokenBackend {
    /// Checks a request that creates a token, and issues the token.
    pub(super) async fn issue(
        &self,
        cx: Context<'_>,
        input: CreateInput,
        role: Option<TokenRole>,
        relation: Relation,
    ) -> Result<Reply> {
        let caller = caller(&cx)?;
        if caller.token_type == TokenType::Batch {
            return Err(Error::invalid("batch tokens cannot create more tokens"));
        }

        let parent_id = self.tokens.reference(caller, &caller.token_id);
        let parent = self.tokens.find_valid(cx.view, &parent_id, cx.now).await?;
        let parent = parent.ok_or_else(Error::no_token)?;

        let request = CreateRequest::parse(input, &cx.request.data, role)?;
        let mut new = request.permit(&Parent {
            id: &parent_id,
            in_root: self.tokens.namespace().is_root(),
            entry: &parent.entry,
            sudo: self.has_sudo(&cx, caller).await?,
            relation,
            path: &cx.request.path,
            limits: limits(&cx),
            now: cx.now,
        })?;
        if !new.entry.parent.is_empty() && parent.ancestors >= ANCESTORS_MAX {
            return Err(error::too_many("ancestors", ANCESTORS_MAX));
        }

        if !new.entity_alias.is_empty() {
            self.assign_entity_of_alias(&cx, &mut new).await?;
        }
        if !new.entry.entity_id.is_empty() {
            inherit_from_entity(&cx, caller, &mut new);
        }
        if !new.is_exempt {
            new.entry.limit_to(&parent.entry)?;
        }

        let issued = self.tokens.issue(cx.view, new.entry, new.custom).await?;

        let mut warnings = new.warnings;
        self.warn_of_missing_policies(&cx, &issued.entry, &mut warnings).await?;
        Ok(with_token(issued.auth(), warnings))
    }

    /// Gives a new token the entity that has its `entity_alias`.
    async fn assign_entity_of_alias(&self, call: &Call<'_>, new: &mut NewToken) -> Result<()> {
        let entity = self.tokens.entity_of_alias(call, &new.entity_alias).await?;
        new.entry.entity_id.clone_from(&entity.id);
        new.entry.entity_epoch = entity.epoch(&entity.id);

        // The alias can move to another entity, whose revocation must find this token.
        if new.entry.kind == TokenType::Service {
            new.entry.mount_accessor = Some(call.mount.accessor.clone());
            new.entry.alias = Some(Alias { name: new.entity_alias.clone(), ..Alias::default() });
        }
        Ok(())
    }

    /// Adds a warning for each policy of a token that does not exist.
    async fn warn_of_missing_policies(
        &self,
        call: &Call<'_>,
        entry: &TokenEntry,
        warnings: &mut Vec<Warning>,
    ) -> Result<()> {
        // The commit does not check these reads, which only decide on warnings. A token may have
        // more policies than one batch of etcd has checks.
        let view = PeekView(call.view);

        for name in &entry.policies {
            if !self.policies.exists(&view, name, call.now).await? {
                warnings.push(format!("Policy \"{name}\" does not exist").into());
            }
        }
        Ok(())
    }
}

/// Sets what a new token gets through its entity: the login time, and whether the entity's policies
/// grant access. A token for the caller's own entity inherits both from the caller.
fn inherit_from_entity(call: &Call<'_>, caller: &Caller, new: &mut NewToken) {
    let own_entity = caller.identity.as_ref().and_then(|it| it.value("identity.entity.id"));
    let is_own = new.entity_alias.is_empty() || own_entity.as_ref() == Some(&new.entry.entity_id);

    // A caller who may give out another entity acts as the auth method of that user.
    new.entry.inherited_login = if is_own { caller.logged_in } else { Some(call.now) };

    // An exempt token loses the limits from the caller's creators. These limits also apply to the
    // grants of an entity that a creator has assigned with `entity_alias`.
    let creators = &caller.delegation.creators;
    let frees_entity = new.is_exempt && creators.iter().any(|it| it.entity_id != caller.entity_id);

    new.entry.delegation.entity_only_refuses =
        is_own && (new.names_policies || caller.delegation.entity_only_refuses || frees_entity);
}
