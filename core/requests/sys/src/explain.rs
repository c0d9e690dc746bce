//! `sys/policies/explain`: which rule of which policy allows or denies a request.
//!
//! The response reveals only what the caller could find out with other requests. So every token may
//! use the endpoint, without a grant in its policies.

use std::{sync::Arc, time::Duration};

use logical::{Data, Operation, budget};
use policy::{AccessRequest, Acl, Explanation, MatchedRule};
use sdk::{Context, Error, Flag, JsonSchema, PathAuth, Reply, Result, Routes, Seconds, Writes};
use serde::{Deserialize, Serialize};

use self::subject::{Origin, Subject, SubjectInput};
use crate::{
    Services,
    namespaces::{self, ResolvedPath},
    permissions::{Permissions, Probe, policy_path},
};

mod hints;
mod subject;
mod who_can;

/// Maximum length of the path that is explained.
const PATH_BYTES_MAX: usize = 4096;

/// Reason code for a subject whose entity is disabled. Its requests fail whatever the policies say.
const ENTITY_DISABLED: &str = "entity_disabled";

/// Operation of a request.
#[derive(Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum OperationName {
    Create,
    #[default]
    Read,
    Update,
    Patch,
    Delete,
    List,
    Scan,
}

impl From<OperationName> for Operation {
    fn from(name: OperationName) -> Self {
        match name {
            OperationName::Create => Self::Create,
            OperationName::Read => Self::Read,
            OperationName::Update => Self::Update,
            OperationName::Patch => Self::Patch,
            OperationName::Delete => Self::Delete,
            OperationName::List => Self::List,
            OperationName::Scan => Self::Scan,
        }
    }
}

#[derive(Deserialize, JsonSchema)]
struct Input {
    /// API path of the request, without "/v1/".
    #[schemars(extend("format" = "path"))]
    path: String,
    /// Operation of the request. The default is read.
    #[serde(default)]
    operation: OperationName,
    /// Parameters of the request.
    #[serde(default)]
    parameters: Data,
    /// TTL of the wrapping token, if the request asks for response wrapping.
    #[serde(default)]
    wrap_ttl: Seconds,
    #[serde(flatten)]
    subject: SubjectInput,
}

#[derive(JsonSchema, Serialize)]
struct Output {
    /// Whether the policies allow the request.
    allowed: bool,
    /// The operation that policies check. Many endpoints check a creation as an update.
    operation: &'static str,
    /// The path that determined the result. It can differ from the request if the endpoint has
    /// aliases.
    path: String,
    /// Reason code, such as "granted" or "no_rule".
    reason: &'static str,
    /// Human-readable reason.
    message: String,
    /// The rules that match the path. Those that apply come first.
    rules: Vec<ShownRule>,
    /// Whether policies are omitted because the caller may not read them.
    incomplete: bool,
    /// Advice on likely mistakes.
    hints: Vec<String>,
    /// The API path that was probably meant, if the given path leads to no secret in KV version 2.
    #[serde(skip_serializing_if = "Option::is_none")]
    suggested_path: Option<String>,
}

#[derive(JsonSchema, PartialEq, Serialize)]
struct ShownRule {
    /// Name of the policy.
    policy: String,
    /// Line number of the rule in the policy.
    line: u32,
    /// Path pattern of the rule, with the values of its templates.
    pattern: String,
    /// Capabilities of the rule.
    capabilities: Vec<&'static str>,
    /// The rule's part in the decision, such as "grants", "denies" or "outranked".
    effect: &'static str,
    /// Where the subject gets the policy from.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    origins: Vec<Origin>,
}

impl ShownRule {
    fn new(found: &MatchedRule<'_>, origins: Vec<Origin>) -> Self {
        Self {
            policy: found.policy.to_owned(),
            line: found.rule.line,
            pattern: found.rule.path.clone(),
            capabilities: found.rule.capabilities.names(),
            effect: found.effect.name(),
            origins,
        }
    }
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("policies/explain", "Explains which rule of which policy allows or denies a request.")
        .distinct()
        .flags(&[Flag::InNamespaces])
        .auth(PathAuth::AnyToken)
        .write(explain)
        .writes(Writes::Nothing);
    routes
        .at("policies/who-can", "Lists the policies for a path, and their entities and groups.")
        .distinct()
        .flags(&[Flag::InNamespaces])
        .auth(PathAuth::AnyToken)
        .write(who_can::list)
        .writes(Writes::Nothing);
}

/// A path whose decisions are explained. It may lie in a descendant namespace.
struct Target {
    /// Path of that namespace from the namespace of the request, or empty.
    prefix: String,
    /// Path within that namespace.
    path: String,
    mounts: Arc<mount::MountTable>,
}

impl Target {
    async fn find(sys: &Services, cx: &Context<'_>, path: &str) -> Result<Self> {
        let path = path.trim_start_matches('/');
        if path.is_empty() || path.len() > PATH_BYTES_MAX {
            let text =
                format!("path must have 1 to {PATH_BYTES_MAX} bytes, such as secret/data/app");
            return Err(Error::invalid(text));
        }

        let ResolvedPath { mounts, rest, .. } = namespaces::resolve(sys, cx.view, path).await?;
        let prefix = path.strip_suffix(rest).unwrap_or_default().to_owned();
        Ok(Self { prefix, path: rest.to_owned(), mounts })
    }

    /// Routes a request. A creation becomes an update if the endpoint does not distinguish them.
    fn probe(&self, operation: Operation) -> Probe {
        let mut probe = Probe::new(&self.mounts, operation, &self.path);
        if self.prefix.is_empty() && crate::is_public_path(&self.path) {
            probe.endpoint.auth = PathAuth::None;
        }

        if operation == Operation::Create
            && let Some(mount) = &probe.mount
            && !mount.backend.describe_path(probe.rest()).is_some_and(|it| it.distinguishes_create)
        {
            probe.operation = Operation::Update;
        }
        probe
    }
}

async fn explain(sys: &Services, cx: Context<'_>, input: Input) -> Result<Reply<Output>> {
    let permissions = Permissions::of_caller(sys, &cx).await?;
    let subject = Subject::find(sys, &cx, &permissions, input.subject).await?;
    let target = Target::find(sys, &cx, &input.path).await?;
    let acl = subject.acl.below(&target.prefix);
    budget::spend(acl.rule_count()).await;

    let probe = target.probe(input.operation.into());
    let wrap_ttl = Some(Duration::from(input.wrap_ttl));
    let request = AccessRequest { wrap_ttl, ..probe.request(&input.parameters) };
    let spellings = probe.spellings(&input.parameters);
    let explanation = acl.explain(&request, &spellings, cx.now);
    let mut reason = Reason::of(&explanation, &probe, &acl, &subject);
    if explanation.refusal.is_some() && acl.refusing_limit(&request, &spellings).is_some() {
        reason.message.push_str(", in the policies of the token's creator or entity");
    }

    // Hints and rules quote policies, so they are limited to those that the caller may read.
    let is_readable = |name: &str| subject.is_local && permissions.may_read(&policy_path(name));

    let mut hints = hints::for_path(&permissions, &target, &probe);
    hints.extend(logical::path::warning(&target.path));
    for stray in hints::stray_rules(&permissions, &target, &probe, &acl, cx.now) {
        if is_readable(&stray.policy) {
            hints.push(stray.hint);
        }
    }

    let mut rules = Vec::new();
    for found in &explanation.rules {
        if is_readable(found.policy) {
            rules.push(ShownRule::new(found, subject.origins(found.policy, &permissions)));
        }
    }

    Reply::new(&Output {
        allowed: explanation.refusal.is_none() && reason.code != ENTITY_DISABLED,
        operation: probe.operation.name(),
        path: explanation.path.clone(),
        reason: reason.code,
        message: reason.message,
        rules,
        // This is set even if the hidden policies have no rule for the path. Otherwise it would
        // reveal a part of their content.
        incomplete: !acl.is_root() && !acl.policy_names().all(is_readable),
        hints,
        suggested_path: hints::suggested_path(&permissions, &target, &probe),
    })
}

/// The reason for a decision, as a word and as a sentence.
struct Reason {
    code: &'static str,
    message: String,
}

impl Reason {
    fn new(code: &'static str, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    fn of(explanation: &Explanation<'_>, probe: &Probe, acl: &Acl, subject: &Subject) -> Self {
        let auth = probe.endpoint.auth;
        if auth != PathAuth::None && subject.is_disabled() {
            return Self::new(ENTITY_DISABLED, "the entity is disabled");
        }
        if auth != PathAuth::None && subject.has_ended {
            let cause = "a change of the entity, its aliases or its groups has ended the token, \
                         which would have lost a deny; log in again";
            return Self::new("token_ended", cause);
        }
        if let Some(refusal) = &explanation.refusal {
            return Self::new(refusal.name(), refusal.to_string());
        }

        match auth {
            PathAuth::None => Self::new("no_token_needed", "the endpoint needs no token"),
            _ if acl.is_root() => Self::new("root", "the root policy allows everything"),
            PathAuth::AnyToken => {
                Self::new("granted", "the endpoint needs no rule, and none denies it")
            }
            PathAuth::Sudo => {
                Self::new("granted", "the rule that applies grants it, together with sudo")
            }
            PathAuth::Token => Self::new("granted", "the rule that applies grants it"),
        }
    }
}
