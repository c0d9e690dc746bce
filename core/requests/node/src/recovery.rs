//! Recovery mode: the node stays sealed, and serves only `sys/raw` and `sys/verify`.
//!
//! The node never becomes active, so it loads no mounts, and starts no workers and no links. Each
//! write holds the HA lock and checks a claim of its own, as the commits of an active node do.

use std::{sync::Arc, time::Duration};

use activation::{
    ACTIVATION,
    errors::{lock_error, unfinished_restore},
};
use barrier::{Barrier, Claim, Transaction};
use ha::LeaderLease;
use logical::{Call, Code, Error, Memo, MountInfo, Operation, Request, Response, Result};
use mount::{TransactionView, translate};
use pipeline::stages::capability;
use policy::{AccessRequest, PathAuth, Verbatim};
use serde_json::Value;
use supervision::verify;
use sys::{RecoveryToken, SealAccess};

use crate::Node;

/// Time for which a write waits for the HA lock.
const LOCK_WAIT: Duration = Duration::from_secs(10);

/// What an operator does if a write does not get the HA lock.
const CLUSTER_REMEDY: &str = "nothing was written, because this node did not get the HA lock; stop \
    or seal all other nodes, and repeat the request; with the storage raft, a majority must run: \
    start the other nodes with -recovery too";

impl Node {
    /// Keeps this node sealed for the rest of its life, and lets the key holders repair its entries.
    /// The caller must do this before the node gets a request or unseals itself.
    pub fn enter_recovery_mode(&self) {
        let seal = SealAccess {
            protection: self.facts.protection.clone(),
            storage: self.facts.storage.clone(),
        };
        let token = RecoveryToken::new(seal, self.facts.store.clone());
        self.recovery.get_or_init(|| token);

        tracing::warn!(
            "the server is in recovery mode, and serves no clients; create a token for sys/raw with \
             \"strongroom operator generate-root -recovery-token -init\""
        );
    }

    /// Reports whether this node was started in recovery mode.
    pub fn is_in_recovery_mode(&self) -> bool {
        self.recovery.get().is_some()
    }

    /// Fails in recovery mode.
    pub(crate) fn refuse_in_recovery_mode(&self) -> Result<()> {
        if self.is_in_recovery_mode() { Err(Error::invalid(not_served().public)) } else { Ok(()) }
    }

    /// Handles a request in recovery mode.
    pub(crate) async fn recover(
        &self,
        token: &RecoveryToken,
        request: Request,
    ) -> Result<Response> {
        if !request.namespace.is_root() {
            return Err(not_served());
        }
        let path = request.path.strip_prefix("sys/").ok_or_else(not_served)?;
        if let Some(step) = path.strip_prefix("generate-recovery-token/") {
            return token.generate(step, &request, self).await;
        }
        if !matches!(path.split('/').next(), Some("raw" | "verify")) {
            return Err(not_served());
        }

        let barrier = token.authorize(&request).await?;
        // No audit device is open, so the log is the only record of what the token has done.
        let client = request.peer.address.ip();
        let operation = request.operation;
        tracing::info!(%client, ?operation, path = request.path, "request in recovery mode");

        let _transition = self.transition.lock().await;
        self.forget_cached(&barrier).await?;
        match (path, operation) {
            ("verify", Operation::Read) => self.verify_batch(&barrier, &request).await,
            (_, Operation::Update | Operation::Delete) => {
                self.repair(&barrier, path, &request).await
            }
            _ => self.call_raw(&barrier.begin(), path, &request).await,
        }
    }

    /// Answers `sys/verify`.
    async fn verify_batch(&self, barrier: &Barrier, request: &Request) -> Result<Response> {
        let after = request.data.get("after").and_then(Value::as_str).unwrap_or_default();
        let report =
            verify::verify_batch(&self.facts, &self.seal_proofs, barrier, after, None).await?;
        Ok(Response::json(serde_json::to_value(report).map_err(Error::internal)?))
    }

    /// Drops what another node may have changed in the storage.
    async fn forget_cached(&self, barrier: &Barrier) -> Result<()> {
        if let Some(cache) = &self.facts.cache {
            cache.purge();
        }
        barrier.refresh().await.map(drop).map_err(translate)
    }

    /// Runs a write of `sys/raw` while no other node is active.
    async fn repair(&self, barrier: &Barrier, path: &str, request: &Request) -> Result<Response> {
        // An invalid request must not replace the claim.
        self.call_raw(&barrier.begin(), path, request).await?;

        let lock = self.lock.acquire(LOCK_WAIT).await.map_err(|it| not_locked(lock_error(it)))?;
        let lock = lock.ok_or_else(|| not_locked(Error::invalid("the HA lock is not free")))?;

        let result = self.write_under_claim(barrier, lock.lease(), path, request).await;
        lock.release().await;
        result
    }

    /// Claims the storage, and commits a write of `sys/raw`. The caller holds the HA lock.
    async fn write_under_claim(
        &self,
        barrier: &Barrier,
        lease: &Arc<LeaderLease>,
        path: &str,
        request: &Request,
    ) -> Result<Response> {
        let claim = self.claim_for_repair(barrier, lease).await?;

        let transaction = barrier.begin().with_claim(Some(claim));
        let response = self.call_raw(&transaction, path, request).await?;
        // The write is in no commit log. Without the claim, the replication history starts
        // again, so that no secondary takes its own data for a copy of the repaired data.
        transaction.delete(ACTIVATION);
        transaction.commit().await.map_err(translate)?;
        Ok(response)
    }

    /// Completes the unfinished work of the last active node, and replaces its claim, even a damaged
    /// one.
    async fn claim_for_repair(&self, barrier: &Barrier, lease: &Arc<LeaderLease>) -> Result<Claim> {
        self.open_write_gate().await?;
        self.forget_cached(barrier).await?;
        barrier.recover().await.map_err(translate)?;

        if barrier.find_claim(ACTIVATION).await.is_err_and(|error| error.is_damage()) {
            barrier.delete(ACTIVATION).await.map_err(translate)?;
        }
        let storage = self.facts.storage.as_ref();
        let Some(claim) = activation::claim(barrier, storage, lease, None).await? else {
            return Err(Error::unavailable("the storage rejects writes; see the log", "no claim"));
        };

        self.archives.finish_restore(None).await.map_err(unfinished_restore)?;
        barrier.discard_outdated_records().await.map_err(translate)?;
        // A restore also replaces the keyring.
        self.forget_cached(barrier).await?;
        Ok(claim)
    }

    /// Runs the handler of `sys/raw` in a transaction, which the caller may commit.
    async fn call_raw(
        &self,
        transaction: &Transaction,
        path: &str,
        request: &Request,
    ) -> Result<Response> {
        // The recovery token is checked, and has no policies.
        let access = AccessRequest {
            path: &request.path,
            capability: capability(request.operation),
            auth: PathAuth::None,
            parameters: &request.data,
            endpoint: &Verbatim,
            wrap_ttl: None,
        };
        let grant = policy::decide(None, &access).granted().ok_or_else(Error::denied)?;

        let call = Call {
            request,
            operation: request.operation,
            path,
            mount: &MountInfo::default(),
            caller: None,
            view: &TransactionView(transaction),
            grant: &grant,
            now: self.facts.clock.now(),
            memo: &Memo::default(),
        };
        sys::recovery_backend().handle(call).await
    }
}

fn not_served() -> Error {
    let text = "this node is in recovery mode, and serves only sys/generate-recovery-token, sys/raw \
                and sys/verify; restart it without -recovery";
    Error::new(Code::Sealed, text)
}

fn not_locked(cause: Error) -> Error {
    Error::unavailable(CLUSTER_REMEDY, cause)
}
