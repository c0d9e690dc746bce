//! `sys/policies/who-can`: the policies with a rule for a path, and their entities and groups.
//!
//! Each policy is judged alone. A holder may have further policies that change the result.

use identity::{Entity, Group};
use logical::{Data, Operation, PeekView, budget};
use policy::{Acl, Capability, Effect, MatchedRule, PathAuth, Refusal};
use sdk::{Context, JsonSchema, Reply, Result};
use serde::{Deserialize, Serialize};

use crate::{
    Services,
    explain::{ShownRule, Target, hints},
    permissions::{Permissions, Probe, policy_path},
};

/// Maximum number of entities, and of groups, that are listed for one policy.
const HOLDERS_MAX: usize = 1000;
/// Maximum number of entities, and of groups, in the whole response. A holder counts once for each
/// of its policies.
const ALL_HOLDERS_MAX: usize = 10_000;

const OPERATIONS: [Operation; 7] = [
    Operation::Read,
    Operation::Create,
    Operation::Update,
    Operation::Patch,
    Operation::Delete,
    Operation::List,
    Operation::Scan,
];

#[derive(Deserialize, JsonSchema)]
pub(super) struct Input {
    /// API path, without "/v1/".
    path: String,
}

#[derive(JsonSchema, Serialize)]
pub(super) struct Output {
    /// The policies that allow or deny requests to the path. The root policy is not listed.
    policies: Vec<Reach>,
    /// Whether policies, entities or groups are omitted because the caller may not read them.
    incomplete: bool,
    /// Advice on likely mistakes.
    hints: Vec<String>,
    /// The API path that was probably meant, if the given path leads to no secret in KV version 2.
    #[serde(skip_serializing_if = "Option::is_none")]
    suggested_path: Option<String>,
}

#[derive(Default, JsonSchema, Serialize)]
struct Reach {
    /// Name of the policy.
    name: String,
    /// The operations that the policy allows.
    allows: Vec<&'static str>,
    /// The operations that also depend on parameters, response wrapping, templates or sudo.
    may_allow: Vec<&'static str>,
    /// Whether the policy denies an operation on the path.
    denies: bool,
    /// The rules that have this effect.
    rules: Vec<ShownRule>,
    /// The entities that the policy is directly attached to.
    entities: Vec<Holder>,
    /// The groups that have the policy. Their members and subgroups inherit it.
    groups: Vec<Holder>,
    /// Whether the policy has more entities or groups than are listed.
    truncated: bool,
}

#[derive(JsonSchema, Serialize)]
struct Holder {
    /// ID of the entity or group.
    id: String,
    /// Name of the entity or group.
    name: String,
}

/// An entity or a group that has one of the listed policies.
struct Candidate<'a> {
    kind: HolderKind,
    id: &'a str,
    name: &'a str,
    policies: &'a [String],
}

#[derive(Clone, Copy)]
enum HolderKind {
    Entity,
    Group,
}

impl HolderKind {
    /// Returns the API path that lists the IDs of this kind.
    const fn folder(self) -> &'static str {
        match self {
            Self::Entity => "identity/entity/id/",
            Self::Group => "identity/group/id/",
        }
    }
}

pub(super) async fn list(sys: &Services, cx: Context<'_>, input: Input) -> Result<Reply<Output>> {
    let permissions = Permissions::of_caller(sys, &cx).await?;
    let is_listed = permissions.require_list(&policy_path(""))?;
    let target = Target::find(sys, &cx, &input.path).await?;

    // `probe` may turn a creation into an update, so the duplicate update is removed.
    let mut probes = Vec::from(OPERATIONS.map(|operation| target.probe(operation)));
    probes.dedup_by_key(|probe| probe.operation);

    let read = target.probe(Operation::Read);
    let mut hints = hints::for_path(&permissions, &target, &read);
    hints.extend(logical::path::warning(&target.path));
    if read.endpoint.auth == PathAuth::None {
        hints.push("The endpoint needs no token, so everybody can reach it.".to_owned());
    }

    let suggested_path = hints::suggested_path(&permissions, &target, &read);
    let mut output = Output { policies: Vec::new(), incomplete: false, hints, suggested_path };
    for name in sys.policies.list(cx.view).await?.into_iter().filter(|name| name != "root") {
        if !(is_listed(&name) && permissions.may_read(&policy_path(&name))) {
            output.incomplete = true;
            continue;
        }

        let acl = sys.policies.acl_of(cx.view, std::slice::from_ref(&name), "", cx.now).await?;
        let acl = acl.below(&target.prefix);
        budget::spend(1 + acl.rule_count()).await;

        let stray_rules = hints::stray_rules(&permissions, &target, &read, &acl, cx.now);
        let reach = evaluate_policy(name, &acl, &probes, cx.now);
        if reach.rules.is_empty() {
            output.hints.extend(stray_rules.into_iter().map(|stray| stray.hint));
        } else {
            output.policies.push(reach);
        }
    }

    add_holders(sys, &cx, &permissions, &mut output).await?;
    Reply::new(&output)
}

/// Returns what one policy allows and denies.
fn evaluate_policy(name: String, acl: &Acl, probes: &[Probe], now: jiff::Timestamp) -> Reach {
    let mut reach = Reach { name, ..Reach::default() };
    let parameters = Data::new();

    for probe in probes {
        let request = probe.request(&parameters);
        let explanation = acl.explain(&request, &probe.spellings(&parameters), now);
        let mut rules = explanation.rules;
        rules.retain(|found| may_be_decisive(found, request.capability));
        if rules.is_empty() {
            continue;
        }

        let is_templated = rules.iter().any(|found| found.rule.is_templated());
        let is_restricted = rules.iter().any(|found| found.rule.restrictions != Default::default());
        match explanation.refusal {
            // A rule that denies with a template denies fewer paths once the template has a value.
            Some(Refusal::Denied) => reach.denies = true,
            None if !is_restricted && !is_templated => reach.allows.push(probe.operation.name()),
            Some(_) | None => reach.may_allow.push(probe.operation.name()),
        }

        for found in &rules {
            let rule = ShownRule::new(found, Vec::new());
            if !reach.rules.contains(&rule) {
                reach.rules.push(rule);
            }
        }
    }
    reach
}

/// Reports whether a rule decides on a capability, or may do so once its templates have values.
fn may_be_decisive(found: &MatchedRule<'_>, capability: Capability) -> bool {
    match found.effect {
        Effect::Denies | Effect::Grants => true,
        Effect::Unfilled => found.rule.capabilities.contains(capability),
        Effect::Overruled | Effect::LacksCapability | Effect::Outranked | Effect::Expired => false,
    }
}

/// Adds the entities and groups that the caller may list and read.
async fn add_holders(
    sys: &Services,
    cx: &Context<'_>,
    permissions: &Permissions,
    output: &mut Output,
) -> Result<()> {
    let entity_filter = permissions.require_list(HolderKind::Entity.folder()).ok();
    let group_filter = permissions.require_list(HolderKind::Group.folder()).ok();
    output.incomplete |= entity_filter.is_none() || group_filter.is_none();
    if output.policies.is_empty() || (entity_filter.is_none() && group_filter.is_none()) {
        return Ok(());
    }

    let names: Vec<_> = output.policies.iter().map(|reach| reach.name.clone()).collect();
    let (entities, groups) = sys.identities.holders(&PeekView(cx.view), &names).await?;
    budget::spend(entities.len() + groups.len()).await;

    let holders_max = HOLDERS_MAX.min(ALL_HOLDERS_MAX / names.len());
    let entities = entities.iter().map(Candidate::of_entity);
    for candidate in entities.chain(groups.iter().map(Candidate::of_group)) {
        let Candidate { kind, id, .. } = candidate;
        let filter = match kind {
            HolderKind::Entity => &entity_filter,
            HolderKind::Group => &group_filter,
        };

        let is_listed = filter.as_ref().is_some_and(|shows| shows(id));
        if is_listed && permissions.may_read(&format!("{}{id}", kind.folder())) {
            candidate.add_to(&mut output.policies, holders_max);
        } else {
            output.incomplete = true;
        }
    }
    Ok(())
}

impl<'a> Candidate<'a> {
    fn of_entity(entity: &'a Entity) -> Self {
        let Entity { id, name, policies, .. } = entity;
        Self { kind: HolderKind::Entity, id, name, policies }
    }

    fn of_group(group: &'a Group) -> Self {
        let Group { id, name, policies, .. } = group;
        Self { kind: HolderKind::Group, id, name, policies }
    }

    /// Lists this entity or group under each of its policies that has room for another holder.
    fn add_to(&self, reaches: &mut [Reach], holders_max: usize) {
        let policies: Vec<_> = self.policies.iter().map(|name| name.to_lowercase()).collect();
        for reach in reaches.iter_mut().filter(|reach| policies.contains(&reach.name)) {
            let holders = match self.kind {
                HolderKind::Entity => &mut reach.entities,
                HolderKind::Group => &mut reach.groups,
            };

            if holders.len() < holders_max {
                holders.push(Holder { id: self.id.to_owned(), name: self.name.to_owned() });
            } else {
                reach.truncated = true;
            }
        }
    }
}
