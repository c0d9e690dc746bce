//! `sys/policies/acl` and the deprecated `sys/policy`: manage ACL policies.

use std::collections::BTreeMap;

use access::{PolicyRecord, PolicyWrite};
use jiff::{SignedDuration, Timestamp};
use logical::{Data, PeekView, resembles_date};
use policy::Rule;
use sdk::{
    Context, Error, Flag, JsonSchema, Keys, Nothing, Reply, Result, Routes, SignedSeconds, Warning,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    Services,
    policy_gaps::{denials, grants},
    values::{Time, sent_text},
};

/// Response fields with times, which audit entries contain in clear text.
const TIMES: &[&str] = &["modified", "expiration"];

#[derive(Deserialize, JsonSchema)]
struct Named {
    /// Name of the policy.
    name: String,
}

#[derive(Deserialize, JsonSchema)]
struct NewPolicy {
    /// Policy text in HCL or JSON. Can be encoded in base64.
    #[serde(default)]
    policy: String,
    #[serde(flatten)]
    settings: Settings,
}

#[derive(Deserialize, JsonSchema)]
struct NewRules {
    /// Policy text in HCL or JSON. Can be encoded in base64. Its deprecated name is "rules".
    #[serde(default)]
    #[schemars(extend("x-aliases" = ["rules"]))]
    policy: String,
    #[serde(flatten)]
    settings: Settings,
}

#[derive(Deserialize, JsonSchema)]
struct Settings {
    /// Name of the policy.
    name: String,
    /// Time when the policy expires, or empty for never. If omitted, the policy keeps its expiration.
    #[serde(default)]
    expiration: String,
    /// Time until the policy expires.
    #[serde(default)]
    #[schemars(extend("x-stands-for" = "expiration"))]
    ttl: SignedSeconds,
    /// Version to replace. -1 requires that the policy does not exist.
    #[schemars(extend("x-keeps-null" = true))]
    cas: Option<i64>,
    /// Whether later changes require "cas".
    #[schemars(extend("x-keeps-null" = true))]
    cas_required: Option<bool>,
    #[serde(flatten)]
    templates: Templates,
}

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
struct Templates {
    /// Whether template values can contain slashes.
    #[serde(rename = "allow_slashes_in_identity_templates")]
    slashes: bool,
    /// Whether template values can contain wildcards.
    #[serde(rename = "allow_wildcards_in_identity_templates")]
    wildcards: bool,
}

#[derive(JsonSchema, Serialize)]
struct StoredPolicy {
    /// Text of the policy.
    policy: String,
    #[serde(flatten)]
    details: Details,
}

#[derive(JsonSchema, Serialize)]
struct StoredRules {
    /// Text of the policy.
    rules: String,
    #[serde(flatten)]
    details: Details,
}

#[derive(JsonSchema, Serialize)]
struct Details {
    #[serde(flatten)]
    templates: Templates,
    /// Whether changes require "cas".
    cas_required: bool,
    /// Name of the policy.
    name: String,
    /// Version of the policy, which each change increments.
    version: i64,
    /// Time of the last change.
    #[serde(skip_serializing_if = "Option::is_none")]
    modified: Option<Time>,
    /// Time when the policy expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    expiration: Option<Time>,
}

#[derive(JsonSchema, Serialize)]
struct Names {
    /// Names of the policies.
    keys: Vec<String>,
    /// The same names as in "keys".
    policies: Vec<String>,
}

#[derive(JsonSchema, Serialize)]
struct DetailedList {
    /// Text and settings of each policy, by name.
    key_info: BTreeMap<String, StoredPolicy>,
    /// Names of the policies.
    keys: Vec<String>,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("policy", "Lists the policies. Deprecated path.")
        .reaches(&["policies/acl"])
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .read(deprecated_list)
        .list(deprecated_list);
    routes
        .at("policy/:name*", "Reads, writes or deletes a policy. Deprecated path.")
        .strict_twins()
        .closing_alone("policy/:name*")
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .ignoring_case()
        .tolerates(&["modified", "version"])
        .read(deprecated_read)
        .write(deprecated_write)
        .delete(delete)
        .warning_if_absent();

    routes
        .at("policies/acl", "Lists the policies.")
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .list(list);
    routes
        .at("policies/acl/:name*", "Reads, writes or deletes a policy.")
        .strict_twins()
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .ignoring_case()
        .tolerates(&["modified", "version"])
        .read(read)
        .write(write)
        .delete(delete)
        .warning_if_absent();

    routes
        .at("policies/detailed/acl", "Lists the policies with their texts and settings.")
        .reaches(&["policies/acl"])
        .reaches_from(
            "policies/detailed/acl/:first/:name*",
            &["policies/acl/:first/:name*", "policy/:first/:name*"],
        )
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .ignoring_case()
        .list(detailed);
}

async fn deprecated_list(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<Names>> {
    let keys = sys.policies.list(cx.view).await?;
    Ok(Reply::new(&Names { policies: keys.clone(), keys })?.with_top_level_data())
}

async fn list(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<Keys>> {
    Ok(Reply::keys(sys.policies.list(cx.view).await?))
}

async fn detailed(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<DetailedList>> {
    let mut keys = sys.policies.list(cx.view).await?;
    // Sort by the number of folders in the name, with `root` at the end.
    keys.sort_by_key(|name| (name == "root", name.matches('/').count()));

    let view = cx.view;
    let now = cx.now;
    let policies = sdk::read_each(&keys, |name| async move {
        let record = sys.policies.get(&PeekView(view), name, now).await?;
        Ok(record.map(|record| (name.clone(), show(record))))
    });
    let key_info = BTreeMap::from_iter(policies.await?);
    Ok(Reply::new(&DetailedList { key_info, keys })?.audited(TIMES, &[]))
}

fn show(record: PolicyRecord) -> StoredPolicy {
    let details = Details {
        templates: Templates { slashes: record.slashes, wildcards: record.wildcards },
        cas_required: record.cas_required,
        name: record.name,
        version: record.version,
        modified: record.modified.map(Time),
        expiration: record.expiration.map(Time),
    };
    StoredPolicy { policy: record.text, details }
}

async fn read(sys: &Services, cx: Context<'_>, input: Named) -> Result<Reply<StoredPolicy>> {
    read_reply(sys.policies.get(cx.view, &input.name, cx.now).await?, show)
}

async fn deprecated_read(
    sys: &Services,
    cx: Context<'_>,
    input: Named,
) -> Result<Reply<StoredRules>> {
    let reply = read_reply(sys.policies.get(cx.view, &input.name, cx.now).await?, |record| {
        let StoredPolicy { policy, details } = show(record);
        StoredRules { rules: policy, details }
    });
    Ok(reply?.with_top_level_data())
}

/// Returns the reply to the read of a policy, with the warning about its text.
fn read_reply<T: Serialize>(
    record: Option<PolicyRecord>,
    show: fn(PolicyRecord) -> T,
) -> Result<Reply<T>> {
    let warning = record.as_ref().and_then(PolicyRecord::warning);
    let reply = Reply::found(record.map(show))?.audited(TIMES, &[]);
    Ok(reply.with_warnings(warning))
}

async fn deprecated_write(sys: &Services, cx: Context<'_>, input: NewRules) -> Result<Reply> {
    let reply =
        write(sys, cx, NewPolicy { policy: input.policy, settings: input.settings }).await?;

    if sent_text(&cx.request.data, "policy").is_empty() {
        let text = "'rules' is deprecated, please use 'policy' instead";
        return Ok(reply.with_warning(Warning::in_body(text)));
    }
    Ok(reply)
}

async fn write(sys: &Services, cx: Context<'_>, input: NewPolicy) -> Result<Reply> {
    let NewPolicy { policy, settings } = input;
    let old =
        Error::unless_damaged(sys.policies.get(cx.view, &settings.name, cx.now).await)?.flatten();
    let keeps_end = sdk::is_omitted(&cx.request.data, "expiration");
    let kept_end = old.as_ref().and_then(|old| old.expiration).filter(|_| keeps_end);

    let write = PolicyWrite {
        text: &policy,
        cas: settings.cas,
        cas_required: settings.cas_required,
        expiration: expiration(&settings, cx.now)?.or(kept_end),
        wildcards: settings.templates.wildcards,
        slashes: settings.templates.slashes,
    };

    let dropped = old.and_then(|old| dropped_settings(&old, &cx.request.data));

    let past_expiration = write.expiration.filter(|end| *end <= cx.now);
    let parsed = sys.policies.set(cx.view, &settings.name, write, cx.now).await?;
    let expiry = match past_expiration {
        Some(end) => Some(format!("The policy has no effect, because it expired at {end}.")),
        None => expiry_warning(&parsed.rules, cx.now),
    };

    let name = settings.name.to_lowercase();
    let reply = if name == settings.name {
        Reply::none()
    } else {
        Reply::warning(format!("policy name was converted to {name}"))
    };

    // The warnings about denials come first, because a long header is cut off.
    let mut warnings = Box::pin(denials::warnings(sys, &cx, &name)).await;
    warnings.extend(Box::pin(grants::warnings(sys, &cx, &parsed.rules)).await);
    Ok(reply.with_warnings(dropped).with_warnings(expiry).with_warnings(warnings))
}

/// Returns a warning about the settings that a write resets because it does not mention them.
fn dropped_settings(old: &PolicyRecord, sent: &Data) -> Option<String> {
    let mut dropped = Vec::new();
    for (name, was_set) in [
        ("allow_slashes_in_identity_templates", old.slashes),
        ("allow_wildcards_in_identity_templates", old.wildcards),
    ] {
        if was_set && sdk::is_omitted(sent, name) {
            dropped.push(format!("{name}=true"));
        }
    }
    if dropped.is_empty() {
        return None;
    }

    Some(format!(
        "This write has removed settings of the policy: {}. To keep them, write it again with \
         these parameters, or with the flags in \"strongroom policy write -h\".",
        dropped.join(" ")
    ))
}

/// Returns a warning about the first rule whose expiration resembles a date, or else has passed.
fn expiry_warning(rules: &[Rule], now: Timestamp) -> Option<String> {
    let mut ends = rules.iter().filter_map(|rule| Some((rule.line, rule.expiration?)));
    let date = ends.clone().find(|(_, end)| resembles_date(end.as_second()));
    let (line, end) = date.or_else(|| ends.find(|(_, end)| *end <= now))?;

    let effect = if end <= now { "has no effect, because it expired at" } else { "lasts until" };
    Some(format!(
        "The rule in line {line} {effect} {end}. A number in \"expiration\" counts as seconds \
         since 1970; write a date like \"2030-12-31T00:00:00Z\"."
    ))
}

/// Returns the time at which a new policy expires. `ttl` takes precedence over `expiration`.
fn expiration(settings: &Settings, now: Timestamp) -> Result<Option<Timestamp>> {
    let SignedSeconds(ttl) = settings.ttl;
    if ttl != 0 {
        return match now.checked_add(SignedDuration::from_secs(ttl)) {
            Ok(end) if end > now => Ok(Some(end)),
            _ => Err(Error::invalid("ttl must be positive and end before the year 10000")),
        };
    }

    let text = settings.expiration.as_str();
    if text.is_empty() {
        return Ok(None);
    }
    text.parse().map(Some).map_err(|_| {
        Error::invalid(format!(
            "Field validation failed: error converting input for field \"expiration\": {} is not a \
             time; write a date like 2030-12-31T00:00:00Z",
            Value::from(text)
        ))
    })
}

async fn delete(sys: &Services, cx: Context<'_>, input: Named) -> Result<Reply> {
    sys.policies.delete(cx.view, &input.name).await?;
    Ok(Reply::none())
}
