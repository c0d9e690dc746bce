//! Intents that a request carries out itself, before it answers.
//!
//! If such an intent fails, the client gets an error instead of the response. The background worker
//! then repeats the intent. But if the response has a lease, nobody would know the secret that the
//! intent creates. So the intent is dropped, and the lease is revoked.

use std::time::Duration;

use access::{LEASES, UndeliveredLease};
use barrier::Transaction;
use logical::{Code, Error, INTENTS, LOCAL, Result};
use tokio::time::Instant;

use crate::{
    active::{Active, hold::recovered, intent_queue::OpenIntent, namespaces::NamespaceState},
    background::{
        intent_owner::{awaits_release, data_prefix},
        intents,
        work::{Work, run_in_time},
    },
    waits::ATTEMPT_TIME,
};

/// Lifetime of a lease whose request could neither finish its intent nor revoke the lease.
const UNDELIVERED_TIME: Duration = ATTEMPT_TIME.saturating_mul(2);

/// An intent that a request waits for.
pub struct Awaited {
    /// The task, as the queue has it.
    pub(crate) open: OpenIntent,
    /// The lease of the response.
    pub(crate) lease: Option<UndeliveredLease>,
}

impl Awaited {
    /// Returns the storage key of the intent.
    pub fn key(&self) -> &str {
        &self.open.key
    }

    /// Finds the intent and the lease in the transaction of a request, and shortens the lease.
    /// `shared_key` is the key of the intent within the namespace, unless the handler has stored it as
    /// local data. Fails if a hold would stop the intent.
    pub async fn prepare(
        active: &Active,
        namespace: &NamespaceState,
        transaction: &Transaction,
        shared_key: String,
    ) -> Result<Box<Self>> {
        // The local form of `core/intents/<rest>` is `core/intents/local/<rest>`.
        let local_key = shared_key.replacen(INTENTS, &format!("{INTENTS}{LOCAL}"), 1);
        let prefix = namespace.namespace.storage_prefix();
        let intents = transaction.puts_below(&format!("{prefix}{INTENTS}"));
        let is_local = intents.contains(&format!("{prefix}{local_key}"));
        let key = if is_local { local_key } else { shared_key };

        let view = namespace.view(transaction);
        let mut lease = None;
        // The lease comes from the transaction, because a wrapped response does not name its lease.
        // `leases.hold` shortens only a lease of the intent's mount, and so skips that of the
        // wrapping token.
        let folder = format!("{prefix}{LEASES}");
        for record in transaction.puts_below(&folder) {
            let id = record.strip_prefix(&folder).unwrap_or_default();
            let held = namespace.access.leases.hold(&view, id, data_prefix(&key), UNDELIVERED_TIME);
            lease = lease.or(held.await?);
        }

        if let Some(mount) = namespace.mounts.by_data_prefix(data_prefix(&key)) {
            active.hold().check(&mount)?;
            // The retries and the later steps of this rotation would wait for the release.
            if awaits_release(&mount, &key) {
                return Err(Error::invalid(recovered::reason(mount.path())));
            }
        }

        let key = format!("{prefix}{key}");
        let open = OpenIntent { at: Instant::now(), key, failures: 0, is_inherited: false };
        Ok(Box::new(Self { open, lease }))
    }

    /// Carries out the intent after the commit of the request.
    pub async fn run(&self, active: &Active, namespace: &NamespaceState) -> Result<()> {
        let key = &self.open.key;
        let done = intents::run(active, namespace, key, Work::Awaited(self)).await;
        let Err(error) = done.and_then(|()| self.check_clock(active)) else { return Ok(()) };

        let Some(lease) = &self.lease else {
            let text = "the request is accepted, but a part of it is not done yet; the server \
                        completes it later, so do not send the request again";
            return Err(unfinished(text, &error));
        };

        let abandon = Work::Abandon(key, lease).run(active, namespace, active.clock.now());
        if let Err(error) = run_in_time(active, abandon).await {
            // The lease expires after `UNDELIVERED_TIME`.
            let error = error.with_cause();
            tracing::debug!(intent = key, error, "cannot revoke the lease of a failed request");
        }

        let text = "the secret could not be created, so the server revokes its lease; request a \
                    new secret";
        Err(unfinished(text, &error))
    }

    /// Fails if the clock has jumped past the short lifetime of the lease. The backend may then have
    /// skipped the intent as outdated, or the lease may have expired.
    fn check_clock(&self, active: &Active) -> Result<()> {
        match &self.lease {
            Some(lease) if lease.is_overdue(active.clock.now()) => Err(Error::new(
                Code::Upstream,
                "the clock of the server has jumped during the request",
            )),
            Some(_) | None => Ok(()),
        }
    }
}

/// Returns the error for a committed request that has waited for background work which failed. The
/// pipeline must not repeat such a request.
fn unfinished(text: &str, error: &Error) -> Error {
    let public = match error.code {
        // The backend describes the problem.
        Code::Upstream | Code::InvalidRequest => format!("{text}: {error}"),
        _ => text.to_owned(),
    };
    // The source is a text, because the pipeline repeats a request after an error that contains a
    // conflict.
    Error::unconfirmed(public, error.with_cause())
}
