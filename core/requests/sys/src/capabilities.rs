//! `sys/capabilities`: the capabilities of a token on given paths.

use std::collections::BTreeMap;

use access::TokenEntry;
use logical::{Operation, budget};
use policy::{Acl, Capability};
use sdk::{Code, Context, Error, Flag, JsonSchema, Reply, Result, Routes, Writes};
use serde::{Deserialize, Serialize};

use crate::{
    Services,
    namespaces::{self, ResolvedPath},
    permissions::Probe,
};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Paths {
    /// API paths, without "/v1/".
    #[serde(rename = "paths")]
    #[schemars(extend("format" = "path"))]
    current: Vec<String>,
    /// Deprecated alias for "paths". The response covers the paths of both parameters.
    #[serde(rename = "path")]
    #[schemars(extend("format" = "path", "x-stands-for" = "paths"))]
    deprecated: Vec<String>,
}

#[derive(Deserialize, JsonSchema)]
struct OfToken {
    /// The token.
    #[serde(default)]
    token: String,
    #[serde(flatten)]
    paths: Paths,
}

#[derive(Deserialize, JsonSchema)]
struct OfAccessor {
    /// Accessor of the token.
    #[serde(default)]
    accessor: String,
    #[serde(flatten)]
    paths: Paths,
}

#[derive(Deserialize, JsonSchema)]
struct OfCaller {
    /// Accepted, but has no effect.
    #[serde(rename = "token")]
    _token: Option<String>,
    #[serde(flatten)]
    paths: Paths,
}

#[derive(JsonSchema, Serialize)]
struct Capabilities {
    /// The capabilities, if the request has one path. Each path also has a field with its name.
    #[serde(rename = "capabilities", skip_serializing_if = "Option::is_none")]
    of_only_path: Option<Vec<&'static str>>,
    #[serde(flatten)]
    by_path: BTreeMap<String, Vec<&'static str>>,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("capabilities", "Returns the capabilities of a token on the given paths.")
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .write(of_token)
        .writes(Writes::Nothing);

    let help = "Returns the capabilities of the token with this accessor on the given paths.";
    routes
        .at("capabilities-accessor", help)
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .write(of_accessor)
        .writes(Writes::Nothing);
    routes
        .at("capabilities-self", "Returns the capabilities of the caller on the given paths.")
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .write(of_caller)
        .lacks(&["namespace"])
        .writes(Writes::Nothing);
}

async fn of_token(sys: &Services, cx: Context<'_>, input: OfToken) -> Result<Reply<Capabilities>> {
    let paths = input.paths.all()?;
    if input.token.is_empty() {
        return Err(Error::listed(Code::InvalidRequest, "no token found"));
    }
    match sys.tokens.lookup(cx.view, &input.token, cx.now).await? {
        Some((_, entry)) => capabilities_of_token(sys, cx, &entry, paths).await,
        None => Err(Error::listed(Code::InvalidRequest, "invalid token")),
    }
}

async fn of_accessor(
    sys: &Services,
    cx: Context<'_>,
    input: OfAccessor,
) -> Result<Reply<Capabilities>> {
    if input.accessor.is_empty() {
        return Err(Error::invalid("missing accessor"));
    }
    let paths = input.paths.all()?;
    match sys.tokens.by_accessor(cx.view, &input.accessor, cx.now).await? {
        Some((_, entry)) => capabilities_of_token(sys, cx, &entry, paths).await,
        None => Err(Error::listed(Code::InvalidRequest, "invalid accessor")),
    }
}

async fn of_caller(
    sys: &Services,
    cx: Context<'_>,
    input: OfCaller,
) -> Result<Reply<Capabilities>> {
    let caller = cx.caller.ok_or_else(Error::no_token)?;
    let acl = sys.policies.acl_of_caller(cx.view, caller, cx.now).await?;
    capabilities(sys, cx, &acl, input.paths.all()?).await
}

impl Paths {
    /// Returns the paths of both parameters. Fails if there is none.
    fn all(mut self) -> Result<Vec<String>> {
        self.current.append(&mut self.deprecated);
        if self.current.is_empty() {
            return Err(Error::invalid("paths must be supplied"));
        }
        Ok(self.current)
    }
}

async fn capabilities_of_token(
    sys: &Services,
    cx: Context<'_>,
    entry: &TokenEntry,
    paths: Vec<String>,
) -> Result<Reply<Capabilities>> {
    let TokenEntry { policies, entity_id, delegation, .. } = entry;
    let acl = sys
        .policies
        .acl_of_token(cx.view, policies, entity_id, entry.entity_epoch, delegation, cx.now)
        .await?;
    capabilities(sys, cx, &acl, paths).await
}

/// Returns the capabilities that a request to `path` would really have. A *spelling* is another
/// path that leads to the same object, such as `sys/policy/app` for `sys/policies/acl/app`. A rule
/// for a spelling can remove capabilities that the rule for `path` grants.
async fn capabilities_on_path(
    sys: &Services,
    cx: Context<'_>,
    acl: &Acl,
    path: &str,
) -> Result<Vec<&'static str>> {
    let only_deny = [Capability::Deny.name()];
    let mut names = acl.capabilities(path);
    if acl.is_root() || names == only_deny {
        return Ok(names);
    }

    // The spellings depend on the endpoint, which may be in a descendant namespace.
    let ResolvedPath { mounts, rest, .. } = namespaces::resolve(sys, cx.view, path).await?;
    let acl = acl.below(path.strip_suffix(rest).unwrap_or_default());
    names.retain(|name| {
        let Some(capability) = Capability::parse(name) else { return false };
        let probe = Probe::new(&mounts, operation_for(capability, rest), rest);
        acl.keeps(rest, capability, &probe.spellings(&sdk::Data::new()))
    });

    Ok(if names.is_empty() { only_deny.into() } else { names })
}

/// Returns the operation with which a client would use a capability on a path.
fn operation_for(capability: Capability, path: &str) -> Operation {
    match capability {
        Capability::Create | Capability::Update => Operation::Update,
        Capability::Patch => Operation::Patch,
        Capability::Delete => Operation::Delete,
        Capability::List | Capability::Scan if path.ends_with('/') => Operation::List,
        _ => Operation::Read,
    }
}

async fn capabilities(
    sys: &Services,
    cx: Context<'_>,
    acl: &Acl,
    paths: Vec<String>,
) -> Result<Reply<Capabilities>> {
    let is_single = paths.len() == 1;
    let mut by_path = BTreeMap::new();
    for path in paths {
        budget::spend(1).await;
        let names = capabilities_on_path(sys, cx, acl, path.trim_start_matches('/')).await?;
        by_path.insert(path, names);
    }

    let of_only_path = if is_single { by_path.values().next().cloned() } else { None };
    Ok(Reply::new(&Capabilities { of_only_path, by_path })?.with_top_level_data())
}
