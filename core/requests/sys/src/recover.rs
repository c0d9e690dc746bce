//! Recovers one mount, KV path or policy from a snapshot. The crate `backup` declares the endpoint.
//!
//! The keyring of the running cluster decrypts the snapshot (`source`). The data goes into a staging
//! mount in many commits (`stage`), and the commit of the request decides that the recovery takes
//! place. It turns the staging mount into the recovered mount (`mounts`), or stores the task that
//! copies the secrets (`secrets`). A policy needs only that commit (`policies`). An overwrite first
//! saves a safety snapshot (`undo`).
//!
//! Besides `sudo`, the caller needs the permissions of the requests that would do the same by hand.
//!
//! The handler runs several times for one request. After each slow step, such as staging, it keeps
//! the result in the request's memo and asks the pipeline for a rerun.
//!
//! The *memo* is a cache that all attempts of one request share.

use std::sync::Arc;

use audit::ImpliedOperation;
use logical::{Memo, Operation, Reauthorization};
use mount::MountRecord;
use sdk::{Code, Context, Error, JsonSchema, Reply, Result};
use serde::{Deserialize, Serialize};

use self::source::Source;
pub use self::{
    host::RecoveryHost,
    secrets::resume_recovery,
    undo::{Overwrite, Replaced},
};
use crate::{Services, permissions::Permissions};

mod host;
mod mounts;
mod policies;
mod secrets;
mod source;
mod stage;
mod undo;

/// Maximum number of recovered secrets that get audit entries of their own.
const AUDITED_MAX: usize = 10_000;

/// The parameters of a recovery.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Input {
    /// Path of a secrets mount, such as "pki".
    #[schemars(extend("format" = "path"))]
    mount: String,
    /// Path of a KV secret with its mount, such as "secret/app". A trailing slash means a folder.
    #[schemars(extend("format" = "location"))]
    kv: String,
    /// Name of an ACL policy, in lower case.
    policy: String,
    /// Whether to validate the request without changing anything.
    dry_run: bool,
    /// Whether an existing mount, secret or policy is replaced. The server saves a snapshot first.
    overwrite: bool,
    /// Whether to accept a snapshot whose completeness cannot be verified.
    force: bool,
    /// Whether an overwrite continues if the current data cannot be saved first.
    allow_unsaved: bool,
    /// Whether to refuse an overwrite without a saved copy, even with `allow_unsaved`.
    reject_losses: bool,
}

/// The result of a recovery.
#[derive(Clone, Default, JsonSchema, Serialize)]
pub struct Output {
    /// Number of mounts, secrets or policies that were recovered, or that a dry run would recover.
    recovered: u64,
    /// How many of these replace an existing one.
    replaced: u64,
    /// Number of secrets that were skipped because they already exist.
    skipped: u64,
    /// Paths or names of the first 100 recovered objects.
    names: Vec<String>,
    #[serde(skip)]
    warnings: Vec<String>,
}

/// Returns the node's side of a recovery in the namespace of the services.
pub type FindHost = fn(&Services) -> Result<Arc<dyn RecoveryHost>>;

/// Whether data stays on its cluster, or is replicated to performance secondaries.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Locality {
    Local,
    Shared,
}

impl Locality {
    fn of(mount: &MountRecord) -> Self {
        if mount.local { Self::Local } else { Self::Shared }
    }

    fn is_local(self) -> bool {
        self == Self::Local
    }
}

/// One attempt of a request.
struct Recovery<'a> {
    sys: &'a Services,
    cx: Context<'a>,
    input: &'a Input,
    permissions: Permissions,
    find_host: FindHost,
}

/// Handles one attempt of a request for a recovery.
pub async fn run(
    sys: &Services,
    cx: Context<'_>,
    input: Input,
    find_host: FindHost,
) -> Result<Reply<Output>> {
    // A KV recovery has returned `Reply::pending`. This is the further call after the commit, which
    // copies the staged secrets.
    if cx.memo.is_detached() {
        return secrets::finish(cx.memo).await;
    }

    check_request(&cx)?;
    // A cluster that does not even own its local data, such as a DR secondary, can recover nothing.
    // The check for shared data follows when the object is known.
    find_host(sys)?.check_owns(Locality::Local.is_local())?;

    let permissions = Permissions::of_caller(sys, &cx).await?;
    let recovery = Recovery { sys, cx, input: &input, permissions, find_host };
    match [&input.mount, &input.kv, &input.policy].map(|given| !given.is_empty()) {
        [true, false, false] => mounts::recover(&recovery).await,
        [false, true, false] => secrets::recover(&recovery).await,
        [false, false, true] => policies::recover(&recovery).await,
        _ => Err(Error::invalid("give exactly one of the query parameters mount, kv and policy")),
    }
}

/// Checks the parameters, and the namespace of the caller.
fn check_request(cx: &Context<'_>) -> Result<()> {
    // A dry run without a value must not replace data.
    if cx.request.data.values().any(|it| it == "") {
        return Err(Error::invalid("a parameter is empty; give it a value, or leave it out"));
    }

    // A snapshot has the data of all tenants, also of an earlier namespace with the same name.
    if !cx.caller.is_some_and(|caller| caller.namespace.is_root()) {
        let text = "permission denied: a recovery needs a token of the root namespace";
        return Err(Error::new(Code::PermissionDenied, text));
    }
    Ok(())
}

impl Recovery<'_> {
    /// Returns the node's side of the recovery, if this cluster may write the local or shared data.
    fn host(&self, locality: Locality) -> Result<Arc<dyn RecoveryHost>> {
        let host = (self.find_host)(self.sys)?;
        host.check_owns(locality.is_local())?;
        Ok(host)
    }

    /// Receives the snapshot, and checks that this cluster has saved it.
    async fn source(&self) -> Result<Source> {
        let upload = self.cx.request.upload.as_ref().ok_or_else(|| {
            Error::invalid(
                "the request contains no snapshot; send it as the body, and name a namespace only \
                 in the header X-Vault-Namespace",
            )
        })?;
        let archive = upload.file().await?;

        let host = self.host(Locality::Local)?;
        host.authenticate(Arc::clone(&archive), self.input.force).await?;
        Source::open(host, archive, self.sys).await
    }

    /// Fails unless the request allows to replace the object that `what` names.
    fn check_may_overwrite(&self, what: &str) -> Result<()> {
        if self.input.overwrite {
            return Ok(());
        }
        Err(Error::invalid(format!(
            "{what} exists, so nothing was changed; set overwrite (the flag -overwrite) to replace \
             its present content"
        )))
    }

    /// Keeps the result of a slow step in the request's memo, and returns the error that makes the
    /// pipeline rerun the handler. The step has no time limit, so the pipeline must check the
    /// token, its policies and the time again.
    fn rerun_with<T: Send + 'static>(&self, prepared: T) -> Error {
        self.cx.memo.insert((), prepared);
        Error::needs(Reauthorization)
    }

    /// Records the recovered `secrets` for the audit log, by API path. If there are none or too
    /// many, records only `whole`, the path of the mount, folder or policy.
    fn audit(&self, whole: String, secrets: &[String]) {
        let paths = if (1..=AUDITED_MAX).contains(&secrets.len()) { secrets } else { &[whole] };
        for path in paths {
            ImpliedOperation::record(&self.cx, Operation::Read, path.clone());
            ImpliedOperation::record(&self.cx, Operation::Create, path.clone());
        }
    }

    /// Logs the recovery after the commit.
    fn log(&self, object: String) {
        let namespace = self.sys.namespace.path.to_string();
        self.cx.view.on_commit(Box::new(move || {
            tracing::info!(namespace, object, "a client has recovered data from a snapshot");
        }));
    }
}

impl Output {
    fn of_one(name: &str, replaces: bool, warnings: Vec<String>) -> Self {
        let names = vec![name.to_owned()];
        Self { recovered: 1, replaced: replaces.into(), skipped: 0, names, warnings }
    }

    fn reply(&self, memo: &Memo) -> Result<Reply<Self>> {
        let mut reply = Reply::new(self)?.audited(&["names"], &[]);
        if self.replaced > 0 {
            reply = reply.with_warning(
                "Overwriting discards the versions and changes that came after the snapshot.",
            );
        }
        Ok(reply.with_warnings(self.warnings.iter().chain(&undo::warnings(memo))))
    }
}
