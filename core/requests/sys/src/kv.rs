//! `sys/kv/copy` and `sys/kv/move`: carry KV secrets with their history to another path.
//!
//! The endpoints are not part of the KV engine, because each path of a version 1 mount may be a secret.
//! A request first checks all secrets without writing. It then reads and checks each secret again in
//! its transaction, so that the commit fails if a secret has changed.
//!
//! To *carry* or *transfer* a secret means to copy or move it. A *step* is one request and its
//! commit. With `in_steps`, a client transfers a large folder in several steps.

use logical::{Call, PeekView, View};
use sdk::{Context, Error, Flag, JsonSchema, PathAuth, Reply, Result, Routes};
use serde::{Deserialize, Serialize};

use self::{
    location::Location,
    transfer::{Carried, Cost, Mode, Transfer},
};
use crate::{Services, permissions::Permissions};

pub(crate) mod location;
mod transfer;

/// Maximum size of the secrets in one atomic transfer, in bytes. Most storages accept less.
const ATOMIC_BYTES_MAX: usize = 16 << 20;
/// Maximum size of the secrets in one step, in bytes. A larger secret gets a step of its own. The
/// smallest limit of etcd is 256 KiB per batch.
const STEP_BYTES_MAX: usize = 128 << 10;
/// Number of reads that a step reserves, because a commit checks only a limited number of values.
/// They cover both mounts, the settings of the destination, and the first secret that does not fit.
const RESERVED_READS: usize = 7;

#[derive(Deserialize, JsonSchema)]
struct Input {
    /// Path of a secret with its mount, such as "secret/app". A trailing slash means a folder.
    #[schemars(extend("format" = "location"))]
    source: String,
    /// New path with its mount. With a trailing slash, a secret keeps its name in this folder.
    #[schemars(extend("format" = "location"))]
    destination: String,
    /// Whether existing secrets at the destination are replaced. Their history is lost.
    #[serde(default)]
    overwrite: bool,
    /// Number of most recent versions to transfer. 0 means all. A move destroys the others.
    #[serde(default)]
    newest: u32,
    /// Whether to validate the request without changing anything.
    #[serde(default)]
    dry_run: bool,
    /// Whether a folder may be transferred in batches. The response then includes "next".
    #[serde(default)]
    in_steps: bool,
    /// The value of "next" from the previous batch. Secrets up to this name are skipped.
    #[serde(default)]
    after: String,
}

#[derive(JsonSchema, Serialize)]
struct Output {
    /// The secrets that were transferred, or that would be in a dry run.
    secrets: Vec<Carried>,
    /// Whether the number of keys is small enough for a single atomic commit.
    atomic: bool,
    /// Number of secrets left for later batches.
    remaining: usize,
    /// The value of "after" for the next batch, if secrets remain.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

/// The secrets that the commit of one request transfers.
#[derive(Default)]
struct Step {
    secrets: Vec<Carried>,
    /// Whether the destination mount has shortened the lifetime of a version.
    shortens_lifetime: bool,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    let help = "Copies a KV secret or folder with all versions and metadata.";
    routes
        .at("kv/copy", help)
        .distinct()
        .flags(&[Flag::InNamespaces])
        .auth(PathAuth::AnyToken)
        .write(copy);

    let help = "Moves a KV secret or folder with all versions and metadata.";
    routes
        .at("kv/move", help)
        .distinct()
        .flags(&[Flag::InNamespaces])
        .auth(PathAuth::AnyToken)
        .write(relocate);
}

async fn copy(sys: &Services, cx: Context<'_>, input: Input) -> Result<Reply<Output>> {
    carry(sys, cx, &input, Mode::Copy).await
}

async fn relocate(sys: &Services, cx: Context<'_>, input: Input) -> Result<Reply<Output>> {
    carry(sys, cx, &input, Mode::Move).await
}

/// Copies or moves the secrets of a request. With `in_steps`, transfers as many secrets as fit into
/// one commit, and the client sends another request for the rest.
async fn carry(
    sys: &Services,
    cx: Context<'_>,
    input: &Input,
    mode: Mode,
) -> Result<Reply<Output>> {
    let permissions = &Permissions::of_caller(sys, &cx).await?;
    let source = &Location::find(permissions, cx.view, "source", &input.source).await?;
    let destination =
        Location::find(permissions, cx.view, "destination", &input.destination).await?;
    if mode == Mode::Move {
        check_same_locality(source, &destination)?;
    }

    let destination = &destination.receiving(source);
    // Only the destination must be a valid path. So a client can rename a secret whose present name
    // no URL can express.
    logical::path::check("destination", &destination.path)?;
    let limit = commit_limit(cx.view, input);
    let transfer = Transfer { permissions, source, destination, input, mode, limit, now: cx.now };

    let is_first_step = input.after.is_empty();
    let names = source.names(permissions, &PeekView(cx.view)).await?;
    if names.is_empty() && is_first_step {
        return Err(Error::invalid(format!("source {:?} has no secrets", source.shown(""))));
    }
    // Skips the names up to `after`, which earlier steps have handled. A single secret has an empty
    // name, and is never skipped.
    let (skipped, names): (Vec<_>, Vec<_>) =
        names.into_iter().partition(|name| source.is_folder() && *name <= input.after);

    // The first step checks all secrets. Later steps skip that, because `carry_step` checks each
    // secret that it transfers.
    if input.dry_run || !input.in_steps || is_first_step {
        let planned = plan(&transfer, &PeekView(cx.view), &names).await?;
        if input.dry_run {
            return reply(&planned);
        }
        if !planned.atomic && !input.in_steps {
            return Err(too_large(names.len(), limit));
        }
    }

    let Step { secrets, shortens_lifetime } = carry_step(&transfer, &cx, &names).await?;
    let remaining = names.len() - secrets.len();
    if remaining > 0 && !input.in_steps {
        return Err(too_large(names.len(), limit));
    }

    let last_carried = names.iter().take(secrets.len()).next_back();
    let next = if remaining > 0 { last_carried.cloned() } else { None };
    let atomic = remaining == 0 && is_first_step;
    let mut reply = reply(&Output { secrets, atomic, remaining, next })?;

    if shortens_lifetime {
        reply = reply.with_warning(
            "The destination mount has delete_version_after, which now applies to these versions.",
        );
    }
    if mode == Mode::Move && remaining == 0 && !skipped.is_empty() {
        reply = reply.with_warning(
            "The source still has secrets, which were skipped or written during the move. List the \
             source to see them.",
        );
    }
    Ok(reply)
}

/// Refuses a move between a local mount and a replicated one.
fn check_same_locality(source: &Location, destination: &Location) -> Result<()> {
    if source.mount.record.local != destination.mount.record.local {
        return Err(Error::invalid(
            "only one of source and destination is in a local mount; copy the secrets, and delete \
             them afterwards",
        ));
    }
    Ok(())
}

/// Returns the maximum cost of the secrets that this request can transfer in its commit.
fn commit_limit(view: &dyn View, input: &Input) -> Cost {
    Cost {
        reads: view.writes_max().saturating_sub(RESERVED_READS),
        writes: view.writes_max(),
        bytes: if input.in_steps { STEP_BYTES_MAX } else { ATOMIC_BYTES_MAX },
    }
}

/// Transfers the first secret, and as many further ones as fit into the commit of the request.
async fn carry_step(transfer: &Transfer<'_>, call: &Call<'_>, names: &[String]) -> Result<Step> {
    let mut step = Step::default();
    let mut used = Cost::default();

    for name in names {
        let mut item = transfer.prepare(call.view, name).await?;
        used = used.plus(item.cost);
        if !step.secrets.is_empty() && !used.is_within(transfer.limit) {
            break;
        }

        step.shortens_lifetime |= transfer.apply(call.view, &mut item).await?;
        transfer.audit(call, &item);
        step.secrets.push(item.carried);
    }
    Ok(step)
}

/// Checks all secrets, and returns the response to a dry run.
async fn plan(transfer: &Transfer<'_>, view: &dyn View, names: &[String]) -> Result<Output> {
    let mut secrets = Vec::new();
    let mut used = Cost::default();
    for name in names {
        let item = transfer.prepare(view, name).await?;
        used = used.plus(item.cost);
        secrets.push(item.carried);
    }

    let atomic = names.len() <= 1 || used.is_within(transfer.limit);
    Ok(Output { secrets, atomic, remaining: 0, next: None })
}

fn reply(output: &Output) -> Result<Reply<Output>> {
    Ok(Reply::new(output)?.audited(&["source", "destination", "next"], &[]))
}

fn too_large(count: usize, limit: Cost) -> Error {
    Error::invalid(format!(
        "the {count} secrets of source do not fit into one commit of {} keys, so nothing was \
         changed; set in_steps (the flag -in-steps) to carry them in several commits",
        limit.writes
    ))
}
