//! The profile of an entity: its groups, its policies, and the values of templates.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
};

use logical::{Error, Result, View};
use parking_lot::Mutex;

use crate::{
    Entity, EntityAlias, Group, Mounts,
    cache::Stamp,
    epochs::DISABLED_METHODS,
    members::{MEMBER_OF, Members, PENDING},
    store,
};

/// Maximum number of groups that a [`Graph`] keeps. A full one is emptied.
const NODES_MAX: usize = 16_384;

/// Maximum memory for the names of all policies of an entity, including the inherited ones.
const POLICY_NAMES_BYTES_MAX: usize = 2 << 20;

/// Policies that no entity can have.
pub(crate) const NOT_ASSIGNABLE: [&str; 2] = ["root", "response-wrapping"];

static SERIAL: AtomicU64 = AtomicU64::new(1);

/// An entity with all that it gets from groups.
#[derive(Debug)]
pub struct Profile {
    /// The record of the entity.
    pub entity: Entity,
    /// The direct and inherited groups, sorted by ID.
    pub groups: Vec<Arc<Group>>,
    /// The policies of the entity and of its groups, in lower case and sorted.
    pub policies: Arc<[String]>,
    /// A number that no other profile in this process has, as a key for caches.
    pub serial: u64,
    /// IDs of the groups that have the entity itself as a member.
    pub(crate) direct: BTreeSet<String>,
    /// The lapsed memberships, which block all tokens. See `epochs.rs`.
    pub(crate) lapsed: Vec<Membership>,
    pub(crate) stamp: Stamp,
}

/// The IDs of an entity alias and of one of its external groups.
#[derive(Debug)]
pub(crate) struct Membership {
    pub(crate) alias: String,
    pub(crate) group: String,
}

/// The groups that have been read, with their nesting. All its reads need a
/// [`PeekView`](logical::PeekView), because their number has no limit.
#[derive(Default)]
pub(crate) struct Graph {
    /// The members of the groups whose index is incomplete.
    pending: OnceLock<BTreeMap<String, Arc<Members>>>,
    /// Groups by ID; `None` for a deleted group.
    nodes: Mutex<HashMap<String, Option<Node>>>,
}

#[derive(Clone)]
struct Node {
    group: Arc<Group>,
    parents: Arc<BTreeSet<String>>,
}

// === impl Profile ===

impl Profile {
    /// Finds the groups and policies of an entity.
    pub(crate) async fn load(
        view: &dyn View,
        graph: &Graph,
        mounts: &dyn Mounts,
        entity: Entity,
        stamp: Stamp,
    ) -> Result<Self> {
        Self::load_with(view, graph, Some(mounts), entity, stamp).await
    }

    /// Works like [`load`](Self::load), but also counts the external groups of auth methods that this
    /// cluster lacks, such as the local ones of a secondary. The result must not be cached.
    pub(crate) async fn in_any_cluster(
        view: &dyn View,
        graph: &Graph,
        entity: Entity,
    ) -> Result<Self> {
        Self::load_with(view, graph, None, entity, Stamp::default()).await
    }

    async fn load_with(
        view: &dyn View,
        graph: &Graph,
        mounts: Option<&dyn Mounts>,
        entity: Entity,
        stamp: Stamp,
    ) -> Result<Self> {
        let mut direct = graph.parents(view, &entity.id).await?;
        let of_merged = sdk::read_each(entity.merged_ids.clone(), |id| async move {
            graph.parents(view, &id).await.map(Some)
        });
        direct.extend(of_merged.await?.into_iter().flatten());

        for alias in entity.aliases.iter().filter(|alias| !alias.groups.is_empty()) {
            // No login could ever end a membership that comes from a disabled auth method.
            if let Some(mounts) = mounts
                && mounts.auth_method(&alias.mount_accessor).is_none()
            {
                // The groups of a damaged method may have policies that deny.
                mounts.check_auth_methods()?;
                continue;
            }

            let ids: Vec<String> = alias.groups.keys().cloned().collect();
            for Node { group, .. } in graph.read_nodes(view, ids).await? {
                if is_external_member(alias, &group) {
                    direct.insert(group.id.clone());
                }
            }
        }

        let groups = graph.with_ancestors(view, &direct).await?;
        direct.retain(|id| groups.contains_key(id));

        let policies = effective_policies(&entity, &groups).into();
        let groups = groups.into_values().collect();
        let lapsed = graph.lapsed(view, mounts, &entity).await?;
        let serial = SERIAL.fetch_add(1, Ordering::Relaxed);
        Ok(Self { entity, groups, policies, serial, direct, lapsed, stamp })
    }

    /// Returns the memory that a list of names needs. Each member of a group, and each of its tokens,
    /// has a copy of the names of the group's policies.
    pub fn bytes_of_names(names: &[String]) -> usize {
        names.iter().map(|name| size_of::<String>() + name.len()).sum()
    }

    /// Fails if the entity has too many policies. None can be left out, because it may deny a path.
    pub(crate) fn check_size(&self) -> Result<()> {
        if Self::bytes_of_names(&self.policies) > POLICY_NAMES_BYTES_MAX {
            return Err(Error::invalid(format!(
                "the names of the policies of the entity {} and its groups need more than \
                 {POLICY_NAMES_BYTES_MAX} bytes; remove policies or memberships",
                self.entity.id
            )));
        }
        Ok(())
    }

    /// Returns the value of a template such as `identity.entity.name`, without its braces.
    pub fn value(&self, template: &str) -> Option<String> {
        let found = match template.strip_prefix("identity.")?.split_once('.')? {
            ("entity", field) => self.entity_value(field),
            ("groups", selector) => self.group_value(selector),
            _ => None,
        };
        found.cloned()
    }

    fn entity_value(&self, field: &str) -> Option<&String> {
        let entity = &self.entity;
        let Some(selector) = field.strip_prefix("aliases.") else {
            return select(field, &entity.id, &entity.name, &entity.metadata);
        };

        let (accessor, field) = selector.split_once('.')?;
        let alias = entity.alias(accessor)?;
        match field.strip_prefix("custom_metadata.") {
            Some(key) => alias.custom_metadata.get(key),
            None => select(field, &alias.id, &alias.name, &alias.metadata),
        }
    }

    fn group_value(&self, selector: &str) -> Option<&String> {
        let (by, rest) = selector.split_once('.')?;
        let (wanted, field) = rest.split_once('.')?;

        let group = self.groups.iter().find(|group| match by {
            "ids" => group.id == wanted,
            "names" => group.name == wanted,
            _ => false,
        })?;
        select(field, &group.id, &group.name, &group.metadata)
    }
}

impl logical::TemplateValues for Profile {
    fn value(&self, template: &str) -> Option<String> {
        Self::value(self, template)
    }
}

/// Reports whether a group still has the group alias that the last login of `alias` has matched.
fn is_external_member(alias: &EntityAlias, group: &Group) -> bool {
    let Some(group_alias) = &group.alias else { return false };
    alias.groups.get(&group.id) == Some(&group_alias.id)
        && group_alias.mount_accessor == alias.mount_accessor
}

/// Returns the assignable policies of an entity and of its groups, in lower case and sorted.
fn effective_policies(entity: &Entity, groups: &BTreeMap<String, Arc<Group>>) -> Vec<String> {
    let inherited = groups.values().flat_map(|group| &group.policies);
    let names = entity.policies.iter().chain(inherited);

    let mut policies: BTreeSet<String> = names.map(|name| name.to_lowercase()).collect();
    policies.retain(|name| !NOT_ASSIGNABLE.contains(&name.as_str()));
    Vec::from_iter(policies)
}

/// Returns the field `id`, `name` or `metadata.<key>` of an entity, an alias or a group.
fn select<'v>(
    field: &str,
    id: &'v String,
    name: &'v String,
    metadata: &'v store::Metadata,
) -> Option<&'v String> {
    match field {
        "id" => Some(id),
        "name" => Some(name),
        _ => metadata.get(field.strip_prefix("metadata.")?),
    }
}

// === impl Graph ===

impl Graph {
    /// Returns the IDs of the internal groups that list an entity or a group as a member.
    pub(crate) async fn parents(&self, view: &dyn View, id: &str) -> Result<BTreeSet<String>> {
        // The pending groups are read before the index. A group stops being pending only when its
        // index is complete, so this order misses no membership.
        let pending = self.pending(view).await?;
        let indexed = store::list(view, &format!("{MEMBER_OF}{id}/")).await?;

        let indexed = indexed.into_iter().filter(|group| !pending.contains_key(group));
        let listing = pending.iter().filter(|(_, members)| members.contains(id));
        Ok(indexed.chain(listing.map(|(group, _)| group.clone())).collect())
    }

    /// Returns these groups and all groups that contain them, by ID.
    pub(crate) async fn with_ancestors(
        &self,
        view: &dyn View,
        ids: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, Arc<Group>>> {
        let mut found = BTreeMap::<String, Arc<Group>>::new();
        let mut level = ids.clone();

        while !level.is_empty() {
            let ids = Vec::from_iter(std::mem::take(&mut level));
            for node in self.read_nodes(view, ids).await? {
                level.extend(node.parents.iter().cloned());
                found.insert(node.group.id.clone(), node.group);
            }
            level.retain(|id| !found.contains_key(id));
        }

        Ok(found)
    }

    /// Returns the memberships of an entity that have ended with their group alias or auth method,
    /// and that must end its tokens. Without `mounts`, any auth method may be disabled.
    pub(crate) async fn lapsed(
        &self,
        view: &dyn View,
        mounts: Option<&dyn Mounts>,
        entity: &Entity,
    ) -> Result<Vec<Membership>> {
        let mut lapsed = Vec::new();
        for alias in entity.aliases.iter().filter(|alias| !alias.groups.is_empty()) {
            let mut left = BTreeSet::<String>::new();
            if mounts.is_none_or(|it| it.auth_method(&alias.mount_accessor).is_none()) {
                let key = store::name_key(&alias.mount_accessor);
                left = store::get(view, DISABLED_METHODS, &key).await?.unwrap_or_default();
                left.retain(|id| alias.groups.contains_key(id));
            }

            let groups = self.ending_tokens(view, alias.groups.keys().cloned().collect()).await?;
            let changed = groups.iter().filter(|group| !is_external_member(alias, group));
            left.extend(changed.map(|group| group.id.clone()));
            lapsed.extend(
                left.into_iter().map(|group| Membership { alias: alias.id.clone(), group }),
            );
        }
        Ok(lapsed)
    }

    /// Returns those of these groups that end the tokens of an entity that leaves them.
    pub(crate) async fn ending_tokens(
        &self,
        view: &dyn View,
        ids: Vec<String>,
    ) -> Result<Vec<Arc<Group>>> {
        let groups = self.read_nodes(view, ids).await?.into_iter().map(|node| node.group);
        Ok(groups.filter(|group| group.ends_tokens).collect())
    }

    /// Returns the groups with these IDs that exist, and reads the unknown ones concurrently.
    async fn read_nodes(&self, view: &dyn View, ids: Vec<String>) -> Result<Vec<Node>> {
        sdk::read_each(ids, |id| async move { self.node(view, &id).await }).await
    }

    async fn pending(&self, view: &dyn View) -> Result<&BTreeMap<String, Arc<Members>>> {
        if let Some(pending) = self.pending.get() {
            return Ok(pending);
        }

        let mut pending = BTreeMap::new();
        for group in store::list(view, PENDING).await? {
            let members = Members::cached(view, &group).await?;
            pending.insert(group, members);
        }

        Ok(self.pending.get_or_init(|| pending))
    }

    async fn node(&self, view: &dyn View, id: &str) -> Result<Option<Node>> {
        let known = self.nodes.lock().get(id).cloned();
        if let Some(node) = known {
            return Ok(node);
        }

        let node = match Group::by_id(view, id).await? {
            Some(group) => {
                let parents = Arc::new(self.parents(view, id).await?);
                Some(Node { group: Arc::new(group), parents })
            }
            None => None,
        };

        let mut nodes = self.nodes.lock();
        if nodes.len() >= NODES_MAX {
            nodes.clear();
        }
        nodes.insert(id.to_owned(), node.clone());
        Ok(node)
    }
}
