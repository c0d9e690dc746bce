//! Entities, groups and aliases as responses show them. As in Vault, many empty values are null.

use logical::PeekView;
use sdk::{Context, JsonSchema, Reply, Result, View};
use serde::Serialize;

use crate::{
    Entity, EntityAlias, Group, GroupAlias, Identities, Profile, cache::Stamp, members::Members,
    profile::Graph, store::Metadata,
};

/// Time fields, which audit entries contain in clear text.
const TIMES: &[&str] = &["creation_time", "last_update_time"];

/// The fields of a read that each write changes. A client may write back older values.
pub(super) const CHANGED_BY_WRITES: &[&str] = &["last_update_time", "modify_index"];
/// Fields whose content comes from clients.
const PAIRS: &[&str] = &["metadata", "custom_metadata"];

#[derive(JsonSchema, Serialize)]
pub(super) struct ShownEntity {
    /// ID of the entity.
    id: String,
    /// Name of the entity.
    name: String,
    /// Key-value pairs.
    metadata: Option<Metadata>,
    /// Policies attached directly to the entity.
    policies: Vec<String>,
    /// Whether the entity's tokens and logins are rejected.
    disabled: bool,
    /// Aliases of the entity.
    aliases: Vec<ShownAlias>,
    /// IDs of the groups that have the entity as a member.
    direct_group_ids: Vec<String>,
    /// IDs of the groups that the entity belongs to indirectly.
    inherited_group_ids: Vec<String>,
    /// IDs of the direct and inherited groups.
    group_ids: Vec<String>,
    /// IDs of the entities that were merged into this one.
    merged_entity_ids: Option<Vec<String>>,
    /// Creation time.
    creation_time: String,
    /// Time of the last change.
    last_update_time: String,
    /// ID of the namespace.
    namespace_id: String,
}

#[derive(JsonSchema, Serialize)]
pub(super) struct ShownGroup {
    /// ID of the group.
    id: String,
    /// Name of the group.
    name: String,
    /// `internal` or `external`.
    #[serde(rename = "type")]
    kind: &'static str,
    /// Key-value pairs.
    metadata: Option<Metadata>,
    /// Policies for the group's members.
    policies: Option<Vec<String>>,
    /// Alias of an external group, or an empty object.
    alias: OptionalAlias,
    /// IDs of the entities that are direct members.
    member_entity_ids: Option<Vec<String>>,
    /// IDs of the groups that are direct members.
    member_group_ids: Option<Vec<String>>,
    /// IDs of the groups that have this group as a direct member.
    parent_group_ids: Option<Vec<String>>,
    /// Number of writes to the group.
    modify_index: u64,
    /// Creation time.
    creation_time: String,
    /// Time of the last change.
    last_update_time: String,
    /// ID of the namespace.
    namespace_id: String,
}

#[derive(JsonSchema, Serialize)]
struct OptionalAlias {
    #[serde(flatten)]
    alias: Option<ShownAlias>,
}

/// The name of an alias and its auth method.
#[derive(JsonSchema, Serialize)]
struct AliasName {
    /// Name in the auth method.
    name: String,
    /// Accessor of the auth method.
    mount_accessor: String,
    /// Path of the auth method, unless it was disabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    mount_path: Option<String>,
    /// Type of the auth method, unless it was disabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    mount_type: Option<String>,
}

/// An alias in a list of entities or groups.
#[derive(JsonSchema, Serialize)]
pub(super) struct ListedAlias {
    /// ID of the alias.
    id: String,
    #[serde(flatten)]
    name: AliasName,
}

/// An alias in a list of aliases.
#[derive(JsonSchema, Serialize)]
pub(super) struct AliasSummary {
    #[serde(flatten)]
    name: AliasName,
    /// ID of the entity or group.
    canonical_id: String,
    /// Key-value pairs from the last login.
    metadata: Option<Metadata>,
    /// Key-value pairs that an operator has set.
    custom_metadata: Option<Metadata>,
    /// Whether the auth method is local.
    local: bool,
}

#[derive(JsonSchema, Serialize)]
pub(super) struct ShownAlias {
    /// ID of the alias.
    pub(super) id: String,
    #[serde(flatten)]
    pub(super) summary: AliasSummary,
    /// IDs of the merged entities that had the alias before.
    merged_from_canonical_ids: Option<Vec<String>>,
    /// Creation time.
    creation_time: String,
    /// Time of the last change.
    last_update_time: String,
    #[serde(flatten)]
    origin: Option<AliasOrigin>,
}

/// The fields that an alias lacks inside an entity or group.
#[derive(JsonSchema, Serialize)]
struct AliasOrigin {
    /// ID of the namespace.
    namespace_id: String,
    /// Always empty, because IDs of other systems are not stored.
    external_id: &'static str,
    /// Always empty.
    issuer: &'static str,
}

/// Creates the reply with an entity, or "not found".
pub(super) async fn entity(
    identities: &Identities,
    cx: Context<'_>,
    entity: Option<Entity>,
) -> Result<Reply<ShownEntity>> {
    let Some(entity) = entity else { return Ok(Reply::none()) };
    super::denials::check_entity(cx, &entity)?;

    let view = PeekView(cx.view);
    let graph = Graph::default();
    let loaded = Profile::load(&view, &graph, &*identities.mounts, entity, Stamp::default());
    let Profile { entity, groups, direct, .. } = loaded.await?;

    let group_ids: Vec<String> = groups.iter().map(|group| group.id.clone()).collect();
    let alias = |alias| ShownAlias::of_entity(identities, &entity.id, alias);
    let shown = ShownEntity {
        aliases: entity.aliases.into_iter().map(alias).collect(),
        id: entity.id,
        name: entity.name,
        metadata: non_empty_map(entity.metadata),
        policies: entity.policies,
        disabled: entity.disabled,
        inherited_group_ids: group_ids.iter().filter(|id| !direct.contains(*id)).cloned().collect(),
        direct_group_ids: Vec::from_iter(direct),
        group_ids,
        merged_entity_ids: non_empty_list(entity.merged_ids),
        creation_time: entity.created.to_string(),
        last_update_time: entity.updated.to_string(),
        namespace_id: cx.request.namespace.id.to_string(),
    };

    Ok(Reply::new(&shown)?.audited(TIMES, PAIRS))
}

/// Creates the reply with a group, or "not found".
pub(super) async fn group(
    identities: &Identities,
    cx: Context<'_>,
    group: Option<Group>,
) -> Result<Reply<ShownGroup>> {
    let Some(group) = group else { return Ok(Reply::none()) };
    super::denials::check_group(cx, &group)?;

    let view: &dyn View = &PeekView(cx.view);
    let members = Members::present(view, &group).await?;
    let parents = Graph::default().parents(view, &group.id).await?;

    let alias = group.alias.map(|alias| ShownAlias::of_group(identities, &group.id, alias));
    let shown = ShownGroup {
        id: group.id,
        name: group.name,
        kind: group.kind.name(),
        metadata: non_empty_map(group.metadata),
        policies: non_empty_list(group.policies),
        alias: OptionalAlias { alias },
        member_entity_ids: non_empty_list(members.entities),
        member_group_ids: non_empty_list(members.groups),
        parent_group_ids: non_empty_list(parents),
        modify_index: group.version,
        creation_time: group.created.to_string(),
        last_update_time: group.updated.to_string(),
        namespace_id: cx.request.namespace.id.to_string(),
    };

    Ok(Reply::new(&shown)?.audited(TIMES, PAIRS))
}

/// Creates the reply with an alias, or "not found".
pub(super) fn alias(cx: Context<'_>, alias: Option<ShownAlias>) -> Result<Reply<ShownAlias>> {
    let namespace_id = cx.request.namespace.id.to_string();
    let origin = Some(AliasOrigin { namespace_id, external_id: "", issuer: "" });
    Ok(Reply::found(alias.map(|alias| ShownAlias { origin, ..alias }))?.audited(TIMES, PAIRS))
}

impl ShownAlias {
    pub(super) fn of_entity(identities: &Identities, entity: &str, alias: EntityAlias) -> Self {
        let mount = identities.mounts.auth_method(&alias.mount_accessor);
        let local = mount.as_ref().is_some_and(|mount| mount.is_local);
        let (mount_path, mount_type) = mount.map(|mount| (mount.path, mount.kind)).unzip();
        let mount_accessor = alias.mount_accessor;

        Self {
            id: alias.id,
            summary: AliasSummary {
                name: AliasName { name: alias.name, mount_accessor, mount_path, mount_type },
                canonical_id: entity.to_owned(),
                metadata: non_empty_map(alias.metadata),
                custom_metadata: non_empty_map(alias.custom_metadata),
                local,
            },
            merged_from_canonical_ids: non_empty_list(alias.merged_from),
            creation_time: alias.created.to_string(),
            last_update_time: alias.updated.to_string(),
            origin: None,
        }
    }

    pub(super) fn of_group(identities: &Identities, group: &str, alias: GroupAlias) -> Self {
        let GroupAlias { id, name, mount_accessor, created, updated, .. } = alias;
        let alias =
            EntityAlias { id, name, mount_accessor, created, updated, ..Default::default() };
        Self::of_entity(identities, group, alias)
    }
}

impl From<ShownAlias> for ListedAlias {
    fn from(alias: ShownAlias) -> Self {
        Self { id: alias.id, name: alias.summary.name }
    }
}

fn non_empty_map(pairs: Metadata) -> Option<Metadata> {
    Some(pairs).filter(|pairs| !pairs.is_empty())
}

fn non_empty_list(items: impl IntoIterator<Item = String>) -> Option<Vec<String>> {
    Some(Vec::from_iter(items)).filter(|items| !items.is_empty())
}
