//! `sys/policies/who-can`: the policies with a rule for a path, and their entities and groups.
//!
//! Each policy is judged alone. A holder may have further policies that change the result.

use logical::{Data, Operation, PeekView, budget};
use policy::{Acl, Effect, PathAuth, Refusal};
use sdk::{Context, JsonSchema, Reply, Result};
use serde::{Deserialize, Serialize};

use crate::{
    Services,
    explain::{ShownRule, Target, hints, policy_path},
    permissions::{Permissions, Probe},
};

/// Maximum number of entities, and of groups, that are listed for one policy.
const HOLDERS_MAX: usize = 1000;
/// The same limit for all policies together, because each of them repeats the names of its holders.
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
}

#[derive(Default, JsonSchema, Serialize)]
struct Reach {
    /// Name of the policy.
    name: String,
    /// The operations that the policy allows.
    allows: Vec<&'static str>,
    /// The operations that also depend on parameters, response wrapping, templates or sudo.
    may_allow: Vec<&'static str>,
    /// Whether the policy denies access to the path.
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

pub(super) async fn list(sys: &Services, cx: Context<'_>, input: Input) -> Result<Reply<Output>> {
    let permissions = Permissions::of_caller(sys, &cx).await?;
    let shows = permissions.require_list(&policy_path(""))?;
    let target = Target::find(sys, &cx, &input.path).await?;
    let mut probes = Vec::from(OPERATIONS.map(|operation| target.probe(operation)));
    probes.dedup_by_key(|probe| probe.operation);
    let read = target.probe(Operation::Read);
    let hints = hints::for_path(&permissions, &target, &read);
    let mut output = Output { policies: Vec::new(), incomplete: false, hints };
    output.hints.extend(logical::path::warning(&target.path));
    if read.endpoint.auth == PathAuth::None {
        output.hints.push("The endpoint needs no token, so everybody can reach it.".to_owned());
    }
    for name in sys.policies.list(cx.view).await?.into_iter().filter(|name| name != "root") {
        if !(shows(&name) && permissions.may_read(&policy_path(&name))) {
            output.incomplete = true;
            continue;
        }
        let acl = sys.policies.acl_of(cx.view, std::slice::from_ref(&name), "", cx.now).await?;
        let acl = acl.below(&target.prefix);
        budget::spend(1 + acl.rule_count()).await;
        let stray = hints::stray_rules(&permissions, &target, &read, &acl, cx.now);
        let reach = reach(name, &acl, &probes, cx.now);
        match reach.rules.is_empty() {
            true => output.hints.extend(stray.into_iter().map(|(_, hint)| hint)),
            false => output.policies.push(reach),
        }
    }
    add_holders(sys, &cx, &permissions, &mut output).await?;
    Reply::new(&output)
}

/// Returns what one policy allows and denies.
fn reach(name: String, acl: &Acl, probes: &[Probe], now: jiff::Timestamp) -> Reach {
    let (mut reach, parameters) = (Reach { name, ..Reach::default() }, Data::new());
    for probe in probes {
        let request = probe.request(&parameters);
        let mut told = acl.explain(&request, &probe.spellings(&parameters), now);
        told.rules.retain(|found| match found.effect {
            Effect::Denies | Effect::Grants => true,
            Effect::Unfilled => found.rule.capabilities.contains(request.capability),
            Effect::Overruled | Effect::LacksCapability | Effect::Outranked | Effect::Expired => {
                false
            }
        });
        let is_templated = told.rules.iter().any(|found| found.rule.is_templated());
        let is_restricted = told.rules.iter().any(|it| it.rule.restrictions != Default::default());
        match told.refusal {
            _ if told.rules.is_empty() => {}
            // A rule that denies with a template denies fewer paths once the template has a value.
            Some(Refusal::Denied) => reach.denies = true,
            None if !is_restricted && !is_templated => reach.allows.push(probe.operation.name()),
            Some(_) | None => reach.may_allow.push(probe.operation.name()),
        }
        for rule in told.rules.iter().map(|found| ShownRule::new(found, Vec::new())) {
            if !reach.rules.contains(&rule) {
                reach.rules.push(rule);
            }
        }
    }
    reach
}

/// Adds the entities and groups that the caller may list and read.
async fn add_holders(
    sys: &Services,
    cx: &Context<'_>,
    permissions: &Permissions,
    output: &mut Output,
) -> Result<()> {
    let lists = |kind| permissions.require_list(&format!("identity/{kind}/id/")).ok();
    let (lists_entity, lists_group) = (lists("entity"), lists("group"));
    output.incomplete |= lists_entity.is_none() || lists_group.is_none();
    if output.policies.is_empty() || (lists_entity.is_none() && lists_group.is_none()) {
        return Ok(());
    }
    let names: Vec<_> = output.policies.iter().map(|reach| reach.name.clone()).collect();
    let (entities, groups) = sys.identities.holders(&PeekView(cx.view), &names).await?;
    budget::spend(entities.len() + groups.len()).await;
    let entities =
        entities.iter().map(|it| ("entity", &lists_entity, &it.id, &it.name, &it.policies));
    let groups = groups.iter().map(|it| ("group", &lists_group, &it.id, &it.name, &it.policies));
    let holders_max = HOLDERS_MAX.min(ALL_HOLDERS_MAX / names.len());
    for (kind, lists, id, name, policies) in entities.chain(groups) {
        let is_listed = lists.as_ref().is_some_and(|shows| shows(id));
        if !(is_listed && permissions.may_read(&format!("identity/{kind}/id/{id}"))) {
            output.incomplete = true;
            continue;
        }
        let policies: Vec<_> = policies.iter().map(|name| name.to_lowercase()).collect();
        for reach in output.policies.iter_mut().filter(|reach| policies.contains(&reach.name)) {
            let holders = if kind == "entity" { &mut reach.entities } else { &mut reach.groups };
            match holders.len() < holders_max {
                true => holders.push(Holder { id: id.clone(), name: name.clone() }),
                false => reach.truncated = true,
            }
        }
    }
    Ok(())
}
