//! The subject of an explanation: the caller, another token, an entity, or a set of policies.

use std::sync::Arc;

use identity::Profile;
use logical::{Data, Delegation, Operation};
use policy::Acl;
use sdk::{Context, Error, JsonSchema, Result};
use serde::{Deserialize, Serialize};

use crate::{
    Services,
    permissions::{Permissions, parameter, policy_path},
};

/// Maximum number of policies that a request names.
const POLICIES_MAX: usize = 256;

/// An empty value is an error, because the response would be about the caller instead.
#[derive(Deserialize, JsonSchema)]
pub(super) struct SubjectInput {
    /// Accessor of the token that sends the request. The default is the token of the caller.
    #[schemars(extend("x-keeps-null" = true))]
    accessor: Option<String>,
    /// ID of the entity that sends the request.
    #[schemars(extend("x-keeps-null" = true))]
    entity_id: Option<String>,
    /// Name of the entity that sends the request.
    #[schemars(extend("x-keeps-null" = true))]
    entity_name: Option<String>,
    /// Policies of a token that sends the request. They are added to the entity's policies.
    #[schemars(extend("x-keeps-null" = true))]
    policies: Option<Vec<String>>,
}

/// The holder of the policies that are explained.
pub(super) struct Subject {
    pub(super) acl: Arc<Acl>,
    /// Whether the policies belong to the namespace of the request.
    pub(super) is_local: bool,
    /// Whether a change of the entity has ended the token.
    pub(super) has_ended: bool,
    token_policies: Vec<String>,
    profile: Option<Arc<Profile>>,
}

/// The source of one of a subject's policies.
#[derive(JsonSchema, PartialEq, Serialize)]
pub(super) struct Origin {
    /// "token", "entity", "group" or "creator".
    #[serde(rename = "type")]
    kind: &'static str,
    /// Name of the entity or group, if the caller may read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
}

/// The parts of a real or imagined token that determine its permissions.
struct Token {
    policies: Vec<String>,
    /// Empty if the token has no entity.
    entity_id: String,
    /// The highest value stands for a new token.
    entity_epoch: u64,
    delegation: Delegation,
}

/// The parameter that names an entity.
enum EntityKey {
    Id(String),
    Name(String),
}

impl Subject {
    /// Finds the subject, if the caller may read what an explanation reveals about it.
    pub(super) async fn find(
        sys: &Services,
        cx: &Context<'_>,
        permissions: &Permissions,
        input: SubjectInput,
    ) -> Result<Self> {
        let SubjectInput { accessor, entity_id, entity_name, policies } = input;
        let token = match (accessor, entity_id, entity_name, policies) {
            (None, None, None, None) => return Self::caller(sys, cx, permissions).await,
            (Some(accessor), None, None, None) => {
                token_by_accessor(sys, cx, permissions, accessor).await?
            }
            (None, None, None, Some(names)) => {
                token_with_policies(sys, cx, permissions, names).await?
            }
            (None, Some(id), None, names) => {
                token_of_entity(sys, cx, permissions, EntityKey::Id(id), names).await?
            }
            (None, None, Some(name), names) => {
                token_of_entity(sys, cx, permissions, EntityKey::Name(name), names).await?
            }
            _ => {
                return Err(Error::invalid(
                    "give only one of accessor, entity_id and entity_name, and no policies with accessor",
                ));
            }
        };

        let Token { policies, entity_id, entity_epoch, delegation } = token;
        let acl = sys
            .policies
            .acl_of_token(cx.view, &policies, &entity_id, entity_epoch, &delegation, cx.now)
            .await?;
        let profile = profile(sys, cx, &entity_id).await?;
        let has_ended = profile.as_ref().is_some_and(|it| it.has_ended(&entity_id, entity_epoch));
        Ok(Self { acl, is_local: true, has_ended, token_policies: policies, profile })
    }

    async fn caller(sys: &Services, cx: &Context<'_>, permissions: &Permissions) -> Result<Self> {
        let caller = cx.caller.ok_or_else(Error::no_token)?;

        // A token with a disabled entity has no rules. The error does not reveal which cause applies.
        let text = "permission denied: the token lacks update on \"sys/capabilities-self\" in this \
                    namespace, or its entity is disabled or deleted, or has ended the token";
        permissions
            .require(Operation::Update, "sys/capabilities-self", &Data::new())
            .map_err(|_| Error::new(sdk::Code::PermissionDenied, text))?;

        let is_local = caller.namespace.path == cx.request.namespace.path;
        let profile = if is_local { profile(sys, cx, &caller.entity_id).await? } else { None };
        let token_policies = caller.token_policies.clone();
        Ok(Self {
            acl: Arc::clone(&permissions.acl),
            is_local,
            has_ended: false,
            token_policies,
            profile,
        })
    }

    pub(super) fn is_disabled(&self) -> bool {
        self.profile.as_ref().is_some_and(|profile| profile.entity.disabled)
    }

    /// Returns all ways in which the subject has a policy.
    pub(super) fn origins(&self, policy: &str, permissions: &Permissions) -> Vec<Origin> {
        let has = |names: &[String]| names.iter().any(|name| name.to_lowercase() == policy);
        let mut origins = Vec::new();
        if has(&self.token_policies) {
            origins.push(Origin { kind: "token", name: None });
        }

        if let Some(profile) = &self.profile {
            let entity = &profile.entity;
            if has(&entity.policies) {
                origins.push(Origin::holder("entity", &entity.id, &entity.name, permissions));
            }
            for group in &profile.groups {
                if has(&group.policies) {
                    origins.push(Origin::holder("group", &group.id, &group.name, permissions));
                }
            }
        }

        // Any other policy of the subject's list is a limit from the creator of the token.
        if origins.is_empty() {
            origins.push(Origin { kind: "creator", name: None });
        }

        origins.dedup();
        origins
    }
}

impl Origin {
    /// Describes an entity or a group. It has a name only if the caller may read it.
    fn holder(kind: &'static str, id: &str, name: &str, permissions: &Permissions) -> Self {
        let is_readable = permissions.may_read(&format!("identity/{kind}/id/{id}"));
        Self { kind, name: is_readable.then(|| name.to_owned()) }
    }
}

async fn profile(sys: &Services, cx: &Context<'_>, id: &str) -> Result<Option<Arc<Profile>>> {
    if id.is_empty() { Ok(None) } else { sys.identities.profile(cx.view, id).await }
}

/// Returns the token with an accessor, if the caller may look it up and ask for its capabilities.
async fn token_by_accessor(
    sys: &Services,
    cx: &Context<'_>,
    permissions: &Permissions,
    accessor: String,
) -> Result<Token> {
    for path in ["sys/capabilities-accessor", "auth/token/lookup-accessor"] {
        permissions.require(Operation::Update, path, &parameter("accessor", accessor.as_str()))?;
    }

    let Some((_, entry)) = sys.tokens.by_accessor(cx.view, &accessor, cx.now).await? else {
        return Err(Error::invalid("accessor belongs to no valid token"));
    };
    Ok(Token {
        policies: entry.policies,
        entity_id: entry.entity_id,
        entity_epoch: entry.entity_epoch,
        delegation: entry.delegation,
    })
}

/// Returns an imagined token without an entity.
async fn token_with_policies(
    sys: &Services,
    cx: &Context<'_>,
    permissions: &Permissions,
    names: Vec<String>,
) -> Result<Token> {
    if names.is_empty() {
        return Err(Error::invalid("policies is empty; name at least one policy"));
    }
    let policies = readable_policies(sys, cx, permissions, names).await?;
    Ok(Token {
        policies,
        entity_id: String::new(),
        entity_epoch: 0,
        delegation: Delegation::default(),
    })
}

/// Returns an imagined token of an entity, which may also have policies of its own.
async fn token_of_entity(
    sys: &Services,
    cx: &Context<'_>,
    permissions: &Permissions,
    entity: EntityKey,
    names: Option<Vec<String>>,
) -> Result<Token> {
    let policies = readable_policies(sys, cx, permissions, names.unwrap_or_default()).await?;
    let entity_id = readable_entity(sys, cx, permissions, entity).await?;
    Ok(Token { policies, entity_id, entity_epoch: u64::MAX, delegation: Delegation::default() })
}

/// Checks that policies exist and that the caller may read them. Returns their names in lower case.
async fn readable_policies(
    sys: &Services,
    cx: &Context<'_>,
    permissions: &Permissions,
    names: Vec<String>,
) -> Result<Vec<String>> {
    if names.len() > POLICIES_MAX {
        return Err(Error::invalid(format!("policies has more than {POLICIES_MAX} names")));
    }

    let mut names: Vec<_> = names.iter().map(|name| name.trim().to_lowercase()).collect();
    names.sort();
    names.dedup();

    for name in &names {
        permissions.require(Operation::Read, &policy_path(name), &Data::new())?;
        if !sys.policies.exists(&logical::PeekView(cx.view), name, cx.now).await? {
            return Err(Error::invalid(format!("policies names {name:?}, which does not exist")));
        }
    }
    Ok(names)
}

/// Returns the ID of an entity. The caller must be allowed to read the entity, its groups and all
/// their policies, because the decision reveals parts of them.
async fn readable_entity(
    sys: &Services,
    cx: &Context<'_>,
    permissions: &Permissions,
    key: EntityKey,
) -> Result<String> {
    let require_read = |path: String| permissions.require(Operation::Read, &path, &Data::new());
    let field = match key {
        EntityKey::Id(_) => "entity_id",
        EntityKey::Name(_) => "entity_name",
    };

    let id = match key {
        EntityKey::Id(id) => {
            require_read(format!("identity/entity/id/{id}"))?;
            id
        }
        EntityKey::Name(name) => {
            require_read(format!("identity/entity/name/{name}"))?;
            let found = sys.identities.entity_by_name(cx.view, &name).await?;
            found.map(|entity| entity.id.clone()).unwrap_or_default()
        }
    };
    let Some(profile) = profile(sys, cx, &id).await? else {
        return Err(Error::invalid(format!("{field} names no entity")));
    };

    for group in &profile.groups {
        require_read(format!("identity/group/id/{}", group.id))?;
    }
    for name in profile.policies.iter() {
        require_read(policy_path(name))?;
    }
    Ok(id)
}
