//! `sys/leases` and its deprecated paths: look up, renew and revoke leases.

use std::{collections::BTreeMap, time::Duration};

use access::{LEASES_FOLLOW, Lease, LeaseId, LeaseState, RevokeMode};
use logical::AwaitedRevocation;
use sdk::{
    Context, Error, Flag, JsonSchema, Keys, LeaseTerms, Nothing, Outcome, PathAuth, Reply, Result,
    Routes, Seconds, SignedSeconds, Writes,
};
use serde::{Deserialize, Serialize};

use crate::{
    Services,
    permissions::Permissions,
    survivors,
    user_names::{self, LeasePrefixes},
    values::Time,
};

/// Maximum number of irrevocable leases in a response, unless the request sets `limit`.
const DEFAULT_LIMIT: usize = 10_000;

#[derive(Deserialize, JsonSchema)]
struct Lookup {
    /// Lease ID.
    #[serde(default)]
    lease_id: String,
}

/// A lease that the parameters or the path name.
#[derive(Deserialize, JsonSchema)]
struct Target {
    #[serde(flatten)]
    parameter: Lookup,
    /// Lease ID, if the `lease_id` parameter is empty.
    url_lease_id: String,
}

#[derive(Deserialize, JsonSchema)]
struct Prefix {
    /// Lease ID prefix, in whole path segments.
    prefix: String,
}

#[derive(Deserialize, JsonSchema)]
struct Renewal {
    #[serde(flatten)]
    target: Target,
    /// Requested lease TTL. Default: the TTL of the role or mount.
    #[serde(default)]
    increment: SignedSeconds,
}

/// The revocation of one lease, or of the leases below a prefix.
#[derive(Deserialize, JsonSchema)]
struct Revocation<T> {
    #[serde(flatten)]
    target: T,
    /// Whether the response waits for the revocation. The default is true.
    sync: Option<bool>,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Filter {
    /// Lease type. The only type is "irrevocable".
    #[serde(rename = "type")]
    kind: String,
    /// Accepted, but has no effect: send the request to each namespace.
    #[serde(rename = "include_child_namespaces")]
    _include_child_namespaces: bool,
    /// Maximum number of leases in a list, or "none" for all.
    limit: String,
}

#[derive(JsonSchema, Serialize)]
struct Details {
    /// Time when the lease expires.
    expire_time: Time,
    /// Lease ID.
    id: String,
    /// Time when the lease was created.
    issue_time: Time,
    /// Time of the last renewal.
    last_renewal: Option<Time>,
    /// Path of the request that created the lease.
    path: String,
    /// Whether the lease can be renewed.
    renewable: bool,
    /// Remaining TTL of the lease.
    ttl: Seconds,
    /// Error of the last attempt to revoke the lease.
    #[serde(skip_serializing_if = "Option::is_none")]
    revoke_error: Option<String>,
}

#[derive(JsonSchema, Serialize)]
struct Counts {
    /// Number of leases, by mount accessor.
    #[serde(rename = "counts")]
    by_mount: BTreeMap<String, u64>,
    /// Total number of irrevocable leases.
    lease_count: usize,
}

#[derive(JsonSchema, Serialize)]
struct IrrevocableList {
    /// Total number of irrevocable leases.
    lease_count: usize,
    /// The leases, up to the limit.
    leases: Vec<LeaseStatus>,
}

#[derive(JsonSchema, Serialize)]
struct LeaseStatus {
    /// Lease ID.
    lease_id: String,
    /// Error of the last attempt to revoke the lease.
    error: Option<String>,
}

#[derive(JsonSchema, Serialize)]
struct Progress {
    /// Number of leases pending revocation. Above 100, it is an upper bound.
    pending: usize,
    /// Number of leases whose last revocation has failed.
    failed: usize,
    /// Up to ten leases of each kind.
    leases: Vec<LeaseStatus>,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("leases/lookup", "Returns the details of a lease, or lists leases.")
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .write(lookup)
        .writes(Writes::Nothing)
        .list(list_top);
    routes
        .at("leases/lookup/:prefix*", "Lists the leases under a prefix.")
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .auth(PathAuth::Sudo)
        .list(list);
    routes
        .at("leases/tidy", "Accepted, but has no effect: the server cleans up leases continuously.")
        .flags(&[Flag::InNamespaces])
        .write(tidy)
        .writes(Writes::Nothing);
    routes
        .at("leases/count", "Counts irrevocable leases.")
        .flags(&[Flag::InNamespaces])
        .read(count);
    routes
        .at("leases", "Lists irrevocable leases.")
        .flags(&[Flag::InNamespaces])
        .auth(PathAuth::Sudo)
        .read(list_irrevocable);

    // Old clients renew and revoke at paths without `leases/`. Revocations are `using_reserve`, so
    // they also work on a full storage backend, which reserves space for such writes.
    routes
        .at("leases/renew/:url_lease_id*", "Renews a lease.")
        .formerly_at("renew/:url_lease_id*")
        .flags(&[Flag::InNamespaces])
        .write(renew)
        .ignoring_unknown_parameters()
        .writes(Writes::Local);
    routes
        .at("leases/revoke/:url_lease_id*", "Revokes a lease.")
        .formerly_at("revoke/:url_lease_id*")
        .flags(&[Flag::InNamespaces])
        .write(revoke)
        .writes(Writes::Local)
        .using_reserve();
    routes
        .at(
            "leases/revoke-prefix/:prefix*",
            "Revokes all leases under a prefix, or shows the progress.",
        )
        .formerly_at("revoke-prefix/:prefix*")
        .flags(&[Flag::InNamespaces])
        .auth(PathAuth::Sudo)
        .read(progress)
        .write(revoke_prefix)
        .writes(Writes::Local)
        .using_reserve()
        .warning_of_other_clusters(survivors::REVOKED_ONLY_HERE);
    let help = "Revokes all leases under a prefix, even if the backend fails.";
    routes
        .at("leases/revoke-force/:prefix*", help)
        .formerly_at("revoke-force/:prefix*")
        .flags(&[Flag::InNamespaces])
        .auth(PathAuth::Sudo)
        .write(revoke_by_force)
        .writes(Writes::Local)
        .using_reserve()
        .warning_of_other_clusters(survivors::REVOKED_ONLY_HERE);
}

impl Lookup {
    fn id(&self) -> Result<&str> {
        match self.lease_id.as_str() {
            "" => Err(Error::invalid("lease_id must be specified")),
            id => Ok(id),
        }
    }
}

impl Target {
    /// Returns the lease ID from the parameters, or else from the path. Fails if the policies
    /// forbid the request for that lease.
    ///
    /// The pipeline has checked only the URL. So an ID in the parameters is checked here, or it
    /// could bypass a rule such as a `deny` for `sys/leases/revoke/database/*`.
    async fn authorized_id(&self, sys: &Services, cx: &Context<'_>) -> Result<&str> {
        let in_url = self.url_lease_id.as_str();
        let id = match self.parameter.id() {
            Err(_) if !in_url.is_empty() => in_url,
            given => given?,
        };
        if id == in_url || cx.grant.is_root() {
            return Ok(id);
        }

        // Builds the path that the request would have with the ID in its URL.
        let endpoint = cx.request.path.strip_suffix(in_url).unwrap_or_default();
        let path = format!("{}/{}", endpoint.trim_end_matches('/'), id.trim_matches('/'));
        let permissions = Permissions::of_caller(sys, cx).await?;
        if in_url.is_empty() {
            // A grant for the endpoint without an ID covers all leases, except the denied ones.
            permissions.require_no_denial(&cx.request.path, &path)?;
        } else {
            // The grant was for the lease in the URL, so this other lease needs its own grant.
            permissions.require(cx.operation, &path, &cx.request.data)?;
        }
        Ok(id)
    }
}

impl<T> Revocation<T> {
    fn mode(&self) -> RevokeMode {
        match self.sync {
            Some(false) => RevokeMode::Queued,
            Some(true) | None => RevokeMode::Inline,
        }
    }
}

/// Returns the error of the last failed attempt to revoke a lease.
fn revoke_error(lease: &Lease) -> Option<String> {
    match &lease.state {
        LeaseState::Failing { error, .. } | LeaseState::Irrevocable { error } => {
            Some(error.clone())
        }
        LeaseState::Live | LeaseState::Forced => None,
    }
}

async fn lookup(sys: &Services, cx: Context<'_>, input: Lookup) -> Result<Reply<Details>> {
    let lease = sys.leases.lookup(cx.view, input.id()?, cx.now).await?;
    let ttl = Duration::try_from(lease.expires.duration_since(cx.now)).unwrap_or_default();
    let details = Details {
        revoke_error: revoke_error(&lease),
        expire_time: Time(lease.expires),
        id: input.lease_id,
        issue_time: Time(lease.issued),
        last_renewal: lease.renewed.map(Time),
        path: lease.path,
        renewable: lease.renewable,
        ttl: ttl.into(),
    };
    Ok(Reply::new(&details)?.audited(&["expire_time", "issue_time", "last_renewal"], &[]))
}

async fn list_top(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<Keys>> {
    Ok(Reply::keys(sys.leases.list(cx.view, "").await?))
}

async fn list(sys: &Services, cx: Context<'_>, input: Prefix) -> Result<Reply<Keys>> {
    Ok(Reply::keys(sys.leases.list(cx.view, input.prefix.trim_end_matches('/')).await?))
}

async fn renew(sys: &Services, cx: Context<'_>, input: Renewal) -> Result<Reply> {
    let id = input.target.authorized_id(sys, &cx).await?;
    let renewed = sys.leases.renew(cx.view, id, input.increment.or_zero(), cx.now).await?;

    let terms =
        LeaseTerms { ttl: renewed.ttl, renewable: renewed.renewable, ..LeaseTerms::default() };
    Ok(Reply::new(&Nothing {})?.edit(|response| {
        response.lease = Some(terms);
        id.clone_into(&mut response.lease_id);
        if let Some(added) = renewed.response {
            response.data = added.data.or(response.data.take());
            response.warnings = added.warnings;
            response.forced_wrap = added.forced_wrap;
        }
        response.warn_all(renewed.warnings);
    }))
}

async fn revoke(sys: &Services, cx: Context<'_>, input: Revocation<Target>) -> Result<Reply> {
    let id = input.target.authorized_id(sys, &cx).await?;
    if !sys.leases.exists(cx.view, id).await? {
        if sys.leases.matches(cx.view, id).await? {
            return Err(Error::invalid(
                "nothing was revoked: this is only a prefix of lease IDs; give a whole ID, or use \
                 \"lease revoke -prefix\"",
            ));
        }
        if sys.tokens.lookup(cx.view, id, cx.now).await?.is_some() {
            return Err(Error::invalid(
                "nothing was revoked: this is a token; use \"token revoke\"",
            ));
        }
        return Ok(Reply::unmatched("lease"));
    }

    let warning = survivors::warning_for_lease(sys, cx.view, id).await?;
    sys.leases.revoke(cx.view, id, input.mode(), cx.now).await?;
    Ok(revoked(id).with_warnings(warning))
}

/// Reports whether a lease ID or a prefix names the leases of tokens.
fn is_of_tokens(prefix: &str) -> bool {
    prefix.split('/').next() == Some("auth")
}

/// Returns the reply to a revocation that has found leases with this ID or prefix. For tokens, it
/// warns that their own leases are revoked later, in the background.
pub(crate) fn revoked(prefix: &str) -> Reply {
    if is_of_tokens(prefix) { Reply::none().with_warning(LEASES_FOLLOW) } else { Reply::none() }
}

async fn progress(sys: &Services, cx: Context<'_>, input: Prefix) -> Result<Reply<Progress>> {
    if input.prefix.is_empty() {
        return Err(Error::unsupported_path());
    }
    let left = sys.leases.unfinished(cx.view, &input.prefix, cx.now).await?;
    let leases = left.named.into_iter().map(|(lease_id, error)| LeaseStatus { lease_id, error });
    Reply::new(&Progress { pending: left.pending, failed: left.failed, leases: leases.collect() })
}

async fn revoke_prefix(
    sys: &Services,
    cx: Context<'_>,
    input: Revocation<Prefix>,
) -> Result<Reply> {
    let mode = match input.mode() {
        RevokeMode::Inline => RevokeMode::InlineThenQueued,
        other => other,
    };
    revoke_below(sys, cx, &input.target.prefix, mode).await
}

async fn revoke_by_force(sys: &Services, cx: Context<'_>, input: Prefix) -> Result<Reply> {
    revoke_below(sys, cx, &input.prefix, RevokeMode::Forced).await
}

/// Revokes the leases below a prefix. Unless `mode` is `Queued`, the node waits for the revocation
/// before it responds.
async fn revoke_below(
    sys: &Services,
    cx: Context<'_>,
    prefix: &str,
    mode: RevokeMode,
) -> Result<Reply> {
    let prefix = prefix.trim_end_matches('/');
    if prefix.is_empty() {
        return Err(Error::unsupported_path());
    }

    // A user may have tokens below several login paths, such as `auth/ldap/login/alice` and
    // `auth/ldap/login/Alice`. All are revoked, but only the first one determines the reply.
    let LeasePrefixes { prefixes, warning } = user_names::lease_prefixes(sys, &cx, prefix).await?;
    let prefix = prefixes.first().map_or(prefix, String::as_str);
    let survivor_warnings = survivors::warnings_for_prefix(sys, cx.view, prefix, mode).await?;

    let has_leases = sys.leases.matches(cx.view, prefix).await?;
    let awaited = if has_leases && mode != RevokeMode::Queued {
        // With `must_finish`, leases that remain cause an error instead of a warning. Tokens do not
        // need that, because the commit makes them invalid. A forced revocation must not fail.
        let must_finish = mode == RevokeMode::InlineThenQueued && !is_of_tokens(prefix);
        Some(AwaitedRevocation::start(cx.memo, prefix, must_finish))
    } else {
        None
    };
    sys.leases.revoke_prefixes(cx.view, &prefixes, mode, cx.now).await?;

    let reply = if has_leases {
        revoked(prefix).awaiting_revocation(awaited)
    } else {
        Reply::unmatched("lease")
    };
    Ok(survivors::warn(reply, survivor_warnings).with_warnings(warning))
}

async fn tidy(_: &Services, _: Context<'_>, _: Nothing) -> Result<Reply> {
    let text = "Tidy operation successfully started. Any information from the operation will be \
                printed to the server logs.";
    Ok(Reply::warning(text).with_outcome(Outcome::Accepted))
}

/// Returns the leases whose revocation failed, or `None` if the request names no lease type.
async fn irrevocable_leases(
    sys: &Services,
    cx: Context<'_>,
    filter: &Filter,
) -> Result<Option<Vec<(LeaseId, Lease)>>> {
    match filter.kind.as_str() {
        "irrevocable" => sys.leases.irrevocable(cx.view).await.map(Some),
        "" => Ok(None),
        other => Err(Error::invalid(format!("unknown lease type \"{other}\""))),
    }
}

async fn count(sys: &Services, cx: Context<'_>, input: Filter) -> Result<Reply<Counts>> {
    let Some(leases) = irrevocable_leases(sys, cx, &input).await? else {
        return Ok(Reply::none());
    };

    let mounts = sys.mounts()?;
    let mut by_mount = BTreeMap::<String, u64>::new();
    for (_, lease) in &leases {
        let mount = mounts.resolve(&lease.path).map(|(mount, _)| mount.record.accessor.clone());
        *by_mount.entry(mount.unwrap_or_default()).or_default() += 1;
    }
    of_one_namespace(cx, &Counts { by_mount, lease_count: leases.len() })
}

async fn list_irrevocable(
    sys: &Services,
    cx: Context<'_>,
    input: Filter,
) -> Result<Reply<IrrevocableList>> {
    let Some(leases) = irrevocable_leases(sys, cx, &input).await? else {
        return Ok(Reply::none());
    };
    let limit = match input.limit.as_str() {
        "" => DEFAULT_LIMIT,
        "none" => usize::MAX,
        text => text.parse().map_err(|_| Error::invalid("limit must be a number or \"none\""))?,
    };

    let mut shown = Vec::new();
    for (id, lease) in leases.iter().take(limit) {
        shown.push(LeaseStatus { lease_id: id.to_string(), error: revoke_error(lease) });
    }
    of_one_namespace(cx, &IrrevocableList { lease_count: leases.len(), leases: shown })
}

/// Returns a reply, with a warning if the request has asked for the leases of lower namespaces.
fn of_one_namespace<T: Serialize>(cx: Context<'_>, data: &T) -> Result<Reply<T>> {
    let why = "each namespace reports only its own leases";
    let unused = sdk::refuse_unused(&cx.request.data, &["include_child_namespaces"], why).err();
    Ok(Reply::new(data)?.with_warnings(unused.map(|error| error.public.to_string())))
}
