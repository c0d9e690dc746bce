//! The subject of an explanation: the caller, another token, an entity, or a set of policies.

use std::sync::Arc;

use identity::Profile;
use logical::{Data, Operation};
use policy::Acl;
use sdk::{Context, Error, JsonSchema, Result};
use serde::{Deserialize, Serialize};

use crate::{
    Services,
    explain::policy_path,
    permissions::{Permissions, parameter},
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
    token_policies: Vec<String>,
    profile: Option<Arc<Profile>>,
}

/// The source of one of a subject's policies.
#[derive(JsonSchema, PartialEq, Serialize)]
pub(super) struct Origin {
    /// "token", "entity" or "group".
    #[serde(rename = "type")]
    kind: &'static str,
    /// Name of the entity or group, if the caller may read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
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
        let (token_policies, entity_id) = match (accessor, entity_id, entity_name, policies) {
            (None, None, None, None) => return Self::caller(sys, cx, permissions).await,
            (Some(accessor), None, None, None) => token(sys, cx, permissions, accessor).await?,
            (None, None, None, Some(names)) if names.is_empty() => {
                return Err(Error::invalid("policies is empty; name at least one policy"));
            }
            (None, None, None, Some(names)) => {
                (named(sys, cx, permissions, names).await?, String::new())
            }
            (None, id, name, names) if id.is_some() != name.is_some() => {
                let names = named(sys, cx, permissions, names.unwrap_or_default()).await?;
                (names, entity(sys, cx, permissions, id, name).await?)
            }
            _ => {
                return Err(Error::invalid(
                    "give only one of accessor, entity_id and entity_name, and no policies with accessor",
                ));
            }
        };
        let acl = sys.policies.acl_of(cx.view, &token_policies, &entity_id, cx.now).await?;
        Ok(Self {
            acl,
            is_local: true,
            token_policies,
            profile: profile(sys, cx, &entity_id).await?,
        })
    }

    async fn caller(sys: &Services, cx: &Context<'_>, permissions: &Permissions) -> Result<Self> {
        let caller = cx.caller.ok_or_else(Error::no_token)?;
        // A token with a disabled entity has no rules. The error does not reveal which cause applies.
        let text = "permission denied: the token lacks update on \"sys/capabilities-self\" in this \
                    namespace, or its entity is disabled or deleted";
        permissions
            .require(Operation::Update, "sys/capabilities-self", &Data::new())
            .map_err(|_| Error::new(sdk::Code::PermissionDenied, text))?;
        let is_local = caller.namespace.path == cx.request.namespace.path;
        let profile = if is_local { profile(sys, cx, &caller.entity_id).await? } else { None };
        let token_policies = caller.token_policies.clone();
        Ok(Self { acl: Arc::clone(&permissions.acl), is_local, token_policies, profile })
    }

    pub(super) fn is_disabled(&self) -> bool {
        self.profile.as_ref().is_some_and(|profile| profile.entity.disabled)
    }

    /// Returns all ways in which the subject has a policy.
    pub(super) fn origins(&self, policy: &str, permissions: &Permissions) -> Vec<Origin> {
        let has = |names: &[String]| names.iter().any(|name| name.to_lowercase() == policy);
        let holder = |kind, id: &str, name: &str| {
            let is_readable = permissions.may_read(&format!("identity/{kind}/id/{id}"));
            Origin { kind, name: is_readable.then(|| name.to_owned()) }
        };
        let mut origins = Vec::new();
        if has(&self.token_policies) {
            origins.push(Origin { kind: "token", name: None });
        }
        if let Some(profile) = &self.profile {
            if has(&profile.entity.policies) {
                origins.push(holder("entity", &profile.entity.id, &profile.entity.name));
            }
            let groups = profile.groups.iter().filter(|group| has(&group.policies));
            origins.extend(groups.map(|group| holder("group", &group.id, &group.name)));
        }
        origins.dedup();
        origins
    }
}

async fn profile(sys: &Services, cx: &Context<'_>, id: &str) -> Result<Option<Arc<Profile>>> {
    if id.is_empty() { Ok(None) } else { sys.identities.profile(cx.view, id).await }
}

/// Returns the policies and the entity ID of the token with an accessor.
async fn token(
    sys: &Services,
    cx: &Context<'_>,
    permissions: &Permissions,
    accessor: String,
) -> Result<(Vec<String>, String)> {
    for path in ["sys/capabilities-accessor", "auth/token/lookup-accessor"] {
        permissions.require(Operation::Update, path, &parameter("accessor", accessor.as_str()))?;
    }
    match sys.tokens.by_accessor(cx.view, &accessor, cx.now).await? {
        Some((_, entry)) => Ok((entry.policies.clone(), entry.entity_id.clone())),
        None => Err(Error::invalid("accessor belongs to no valid token")),
    }
}

/// Checks that policies exist and that the caller may read them. Returns their names in lower case.
async fn named(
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
async fn entity(
    sys: &Services,
    cx: &Context<'_>,
    permissions: &Permissions,
    id: Option<String>,
    name: Option<String>,
) -> Result<String> {
    let require = |path: String| permissions.require(Operation::Read, &path, &Data::new());
    let (field, id) = match name {
        Some(name) => {
            require(format!("identity/entity/name/{name}"))?;
            let found = sys.identities.entity_by_name(cx.view, &name).await?;
            ("entity_name", found.map(|entity| entity.id.clone()).unwrap_or_default())
        }
        None => {
            let id = id.unwrap_or_default();
            require(format!("identity/entity/id/{id}"))?;
            ("entity_id", id)
        }
    };
    let unknown = || Error::invalid(format!("{field} names no entity"));
    let profile = profile(sys, cx, &id).await?.ok_or_else(unknown)?;
    for group in &profile.groups {
        require(format!("identity/group/id/{}", group.id))?;
    }
    for name in &profile.policies {
        require(policy_path(name))?;
    }
    Ok(id)
}
