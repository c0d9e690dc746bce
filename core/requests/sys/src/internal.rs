//! `sys/internal/ui`: the mounts and policies of the caller, for user interfaces and the CLI.

use std::{collections::BTreeMap, sync::Arc};

use logical::{Call, Reason, View, budget};
use mount::{Mount, MountClass};
use policy::Acl;
use sdk::{
    Code, Context, Data, Error, Flag, JsonSchema, Keys, Nothing, PathAuth, Reply, Result, Routes,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    Services,
    mount_info::{self, MountDetails, MountSummary},
};

#[derive(Deserialize, JsonSchema)]
struct ApiPath {
    /// API path, without "/v1/".
    path: String,
}

#[derive(JsonSchema, Serialize)]
struct VisibleMounts {
    /// Auth methods, by path.
    auth: BTreeMap<String, VisibleMount>,
    /// Secrets engines, by path.
    secret: BTreeMap<String, VisibleMount>,
}

#[derive(JsonSchema, Serialize)]
#[serde(untagged)]
enum VisibleMount {
    /// What a client with a token sees.
    Details(Box<MountDetails>),
    /// What a client without a token sees.
    Summary(MountSummary),
}

#[derive(JsonSchema, Serialize)]
struct FoundMount {
    /// Path of the mount.
    path: String,
    #[serde(flatten)]
    details: MountDetails,
}

#[derive(JsonSchema, Serialize)]
struct ResultantAcl {
    /// Always empty, because no listener is confined to a namespace.
    chroot_namespace: &'static str,
    /// Permissions of the rules for single paths, by path.
    #[serde(skip_serializing_if = "Option::is_none")]
    exact_paths: Option<Data>,
    /// Permissions of the rules that end in "*", by prefix.
    #[serde(skip_serializing_if = "Option::is_none")]
    glob_paths: Option<Data>,
    /// Whether the caller has the root policy, which needs no rules.
    root: bool,
    /// Permissions of the rules with "+" segments, by the whole pattern. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    wildcard_paths: Option<Data>,
}

#[derive(JsonSchema, Serialize)]
struct MountTypes {
    /// Types of auth methods that can be enabled.
    auth: Vec<String>,
    /// Types of secrets engines that can be enabled.
    secret: Vec<String>,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    let help = "Lists the mounts that the caller can use. Without a token: the public mounts.";
    routes
        .at("internal/ui/mounts", help)
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .auth(PathAuth::None)
        .read(mounts);
    routes
        .at("internal/ui/mounts/:path*", "Returns the details of the mount that contains a path.")
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .auth(PathAuth::None)
        .read(mount);
    let help = "Lists the available secrets engine and auth method types. Any token has access.";
    routes
        .at("internal/ui/mount-types", help)
        .flags(&[Flag::InNamespaces])
        .auth(PathAuth::None)
        .read(mount_types);
    let help = "Returns the combined permissions of the caller's policies.";
    routes
        .at("internal/ui/resultant-acl", help)
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .read(resultant);
    routes
        .at("internal/ui/namespaces", "Lists the namespaces that the caller can use.")
        .flags(&[Flag::InNamespaces])
        .auth(PathAuth::None)
        .read(namespaces);
}

/// Returns the caller's access control list, or `None` for a request without a token. An invalid
/// token is an error.
pub(crate) async fn acl(sys: &Services, call: &Call<'_>) -> Result<Option<Arc<Acl>>> {
    let caller = match (call.caller, &call.request.token) {
        (Some(caller), _) => caller,
        (None, None) => return Ok(None),
        (None, Some(_)) => return Err(Error::invalid_token()),
    };
    sys.policies.acl_of_caller(call.view, caller, call.now).await.map(Some)
}

async fn mounts(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<VisibleMounts>> {
    let acl = acl(sys, &cx).await?;
    let mounts = sys.mounts()?;
    budget::spend(mounts.routes().all().len()).await;
    let mut visible = VisibleMounts { auth: BTreeMap::new(), secret: BTreeMap::new() };
    for (class, shown) in
        [(MountClass::Auth, &mut visible.auth), (MountClass::Secret, &mut visible.secret)]
    {
        for mount in mounts.list(class) {
            let entry = show(sys, cx.view, &mount, acl.as_deref()).await?;
            shown.extend(entry.map(|entry| (mount.record.path.clone(), entry)));
        }
    }
    Reply::new(&visible)
}

/// Returns the details of a mount that the caller may see, or `None` for a hidden mount.
async fn show(
    sys: &Services,
    view: &dyn View,
    mount: &Mount,
    acl: Option<&Acl>,
) -> Result<Option<VisibleMount>> {
    let is_public = mount.record.config.listing_visibility == "unauth";
    Ok(match acl {
        Some(acl) if is_public || acl.grants_below(mount.path()) => {
            Some(VisibleMount::Details(Box::new(mount_info::details(sys, view, mount).await?)))
        }
        None if is_public => Some(VisibleMount::Summary(mount_info::summary(mount))),
        Some(_) | None => None,
    })
}

async fn mount(sys: &Services, cx: Context<'_>, input: ApiPath) -> Result<Reply<FoundMount>> {
    let acl = acl(sys, &cx).await?.ok_or_else(Error::no_token)?;
    let path = input.path.trim_end_matches('/');
    // The command line asks for paths that begin with a namespace, too.
    let (namespace, mounts, rest) = crate::namespaces::resolve(sys, cx.view, path).await?;
    let prefix = namespace.path.strip_prefix(&*sys.namespace.path).unwrap_or_default();
    let found = mounts.resolve(rest).map(|(mount, _)| (format!("{prefix}{}", mount.path()), mount));
    let Some((found, mount)) = found.filter(|(found, _)| acl.grants_below(found)) else {
        return Err(Error::new(
            Code::PermissionDenied,
            format!(
                "preflight capability check returned 403, please ensure client's policies grant \
                 access to path \"{path}/\""
            ),
        )
        .with_reason(Reason::MountNotVisible));
    };
    let details = mount_info::details(sys, cx.view, &mount).await?;
    Reply::new(&FoundMount { path: found, details })
}

async fn resultant(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<ResultantAcl>> {
    let acl = acl(sys, &cx).await?.ok_or_else(Error::no_token)?;
    // The response has all rules of all policies, whose number is not known here.
    budget::spend(budget::LARGE).await;
    let mut all = acl.resultant();
    let root = all.get("root").and_then(Value::as_bool).unwrap_or(false);
    let mut rules =
        |name: &str| all.get_mut(name).and_then(Value::as_object_mut).map(std::mem::take);
    Reply::new(&ResultantAcl {
        chroot_namespace: "",
        exact_paths: rules("exact_paths"),
        glob_paths: rules("glob_paths"),
        root,
        wildcard_paths: rules("wildcard_paths").filter(|rules| !rules.is_empty()),
    })
}

async fn mount_types(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<MountTypes>> {
    acl(sys, &cx).await?.ok_or_else(Error::no_token)?;
    Reply::new(&MountTypes {
        auth: crate::plugin_catalog::names(sys, &cx, "auth").await?,
        secret: crate::plugin_catalog::names(sys, &cx, "secret").await?,
    })
}

async fn namespaces(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<Keys>> {
    let Some(acl) = acl(sys, &cx).await? else { return Reply::new(&Keys { keys: Vec::new() }) };
    let paths = crate::namespaces::below(sys, cx.view).await?.into_keys();
    Reply::new(&Keys { keys: paths.filter(|path| acl.grants_below(path)).collect() })
}
