//! `sys/rekey`, `sys/rekey-recovery-key`, `sys/rotate/root` and `sys/rotate/recovery`: new unseal
//! keys and recovery keys.
//!
//! The key holders enter their present keys one by one. They also need a token, unless their
//! listener allows `sys/rekey` without one. The last key creates the new keys. They take effect with
//! the commit of the request, or after their holders have entered them as a proof.
//!
//! Several paths act on the same keys, such as `rekey/init` and `rotate/root/init`. Such paths are
//! *twins*: a `deny` rule for one path also holds for the other.

use crypto::Secret;
use logical::{Call, budget};
use sdk::{Context, Error, Flag, JsonSchema, Nothing, PathAuth, Reply, Result, Routes, Writes};
use seal::{KeyChange, NewKeys, Protection, Rekey, RekeyRequest, RekeyStatus, RekeyTarget};
use serde::Deserialize;

use self::format::{Progress, Status, Verification, VerificationProgress};
use crate::{
    SealAccess, Services,
    attempts::{Api, AttemptChange, KeyEntry, OperationId, Slot, check_optional_nonce},
    errors::seal_error,
    events::{log_on_commit, log_refused_key},
    rotate::transaction,
    seals::Split,
};

mod backup;
mod format;

/// Flags of the endpoints for which the listener decides whether they need a token.
const REKEY: &[Flag] = &[Flag::OnDrSecondaries, Flag::CarriesKeys, Flag::Rekey];
/// Flags of the endpoints that always need a token.
const ROTATE: &[Flag] = &[Flag::OnDrSecondaries, Flag::CarriesKeys];

/// Units of a task's [`budget`] for one encryption with a PGP key.
const PGP_UNITS: usize = 16;

#[derive(Deserialize, JsonSchema)]
struct NewRekey {
    #[serde(flatten)]
    split: Split,
    /// Whether the server keeps a backup of the encrypted keys.
    // Vault's client for Go sends the name with a capital.
    #[serde(default)]
    #[schemars(extend("x-aliases" = ["Backup"]))]
    backup: bool,
    /// Whether the new keys take effect only after their holders have verified them.
    #[serde(default)]
    require_verification: bool,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    for (pattern, auth, flags) in [
        ("rekey/init", PathAuth::None, REKEY),
        ("rekey-recovery-key/init", PathAuth::None, REKEY),
        ("rotate/root/init", PathAuth::Token, ROTATE),
        // This path needs `sudo`. If there are no recovery keys yet, it creates them without the
        // consent of any key holder, and these keys can then generate a root token.
        ("rotate/recovery/init", PathAuth::Sudo, ROTATE),
    ] {
        let help = "Starts, reads or cancels a rekey of the unseal keys or recovery keys.";
        routes
            .at(pattern, help)
            .acting_on(keys_of)
            .strict_twins()
            .flags(flags)
            .auth(auth)
            .read(status)
            .write(begin)
            .tolerates(&["stored_shares"])
            .writes(Writes::Local)
            .delete(cancel)
            .writes(Writes::Local);
    }

    for (update_path, verify_path, auth, flags) in [
        ("rekey/update", "rekey/verify", PathAuth::None, REKEY),
        ("rekey-recovery-key/update", "rekey-recovery-key/verify", PathAuth::None, REKEY),
        ("rotate/root/update", "rotate/root/verify", PathAuth::Token, ROTATE),
        ("rotate/recovery/update", "rotate/recovery/verify", PathAuth::Token, ROTATE),
    ] {
        routes
            .at(
                update_path,
                "Submits a current key share. Returns the new keys once the threshold is reached.",
            )
            .acting_on(keys_of)
            .strict_twins()
            .flags(flags)
            .auth(auth)
            .write(update)
            .writes(Writes::Local);
        routes
            .at(verify_path, "Submits a new key share to verify the rekey.")
            .acting_on(keys_of)
            .strict_twins()
            .flags(flags)
            .auth(auth)
            .read(verification)
            .write(verify_key)
            .writes(Writes::Local)
            .delete(restart_verification)
            .writes(Writes::Local);
    }

    let help = "Rotates the root key. The unseal keys and recovery keys remain valid.";
    routes
        .at("rotate/root", help)
        .reaches(&["rotate", "rekey/init"])
        .flags(ROTATE)
        .auth(PathAuth::Sudo)
        .write(rotate_root)
        .writes(Writes::Local);
    backup::routes(routes);
}

/// A rekey endpoint, as selected by the request path.
struct RekeyEndpoint<'s> {
    api: Api,
    target: RekeyTarget,
    slot: &'s Slot<Rekey>,
    seal: SealAccess,
}

impl<'s> RekeyEndpoint<'s> {
    fn of(sys: &'s Services, call: &Call<'_>) -> Result<Self> {
        let api = Api::of(call, "rotate/");
        let target = target(call.path);
        let seal = sys.control.seal()?;
        if target == RekeyTarget::Recovery && !seal.protection.is_auto() {
            return Err(seal_error(seal::Error::NoRecoverySeal));
        }

        let slot = sys.attempts.rekey(api, target);
        Ok(Self { api, target, slot, seal })
    }

    /// Returns the name of the operation in the log.
    fn name(&self) -> &'static str {
        match self.target {
            RekeyTarget::Recovery => "rekey of the recovery keys",
            RekeyTarget::Root if self.protection().is_auto() => "rekey of the root key",
            RekeyTarget::Root => "rekey of the unseal keys",
        }
    }

    fn log(&self, call: &Call<'_>, event: &str) {
        log_on_commit(call, format!("{}: {event}", self.name()));
    }

    /// Logs a refused key, and returns the error for the client. The request is not committed, so
    /// the progress of the rekey is updated at once.
    fn refuse_key(
        &self,
        call: &Call<'_>,
        attempt: AttemptChange<Rekey>,
        error: seal::Error,
    ) -> Error {
        attempt.apply();
        log_refused_key(call, self.name(), &error);
        seal_error(error)
    }

    fn protection(&self) -> &Protection {
        &self.seal.protection
    }

    fn status(&self, rekey: Option<&Rekey>) -> Status {
        let required = self.protection().authority().map_or(0, |authority| authority.threshold);
        format::status(self.api, rekey, required)
    }

    /// Returns the response with a rekey's new keys, and adds the change of keys to the commit of
    /// the request. There is no change in two cases: the new keys must be verified first, or they
    /// are in effect already and the client has repeated its last request.
    async fn issue(&self, call: &Call<'_>, status: &RekeyStatus, new: NewKeys) -> Result<Progress> {
        if let Some(change) = new.change {
            self.commit(call, status, &new.shares, change).await?;
        } else {
            self.log(call, "the new keys were returned, and the present keys do not change now");
        }
        Ok(Progress::Complete(format::new_keys(self.api, status, &new.shares)))
    }

    /// Adds a rekey's new keys and their backup to the commit of a request. The backup is not
    /// replaced earlier, because the rekey can be cancelled until its keys take effect.
    async fn commit(
        &self,
        call: &Call<'_>,
        status: &RekeyStatus,
        shares: &[Secret<Vec<u8>>],
        change: KeyChange,
    ) -> Result<()> {
        if status.backup {
            backup::store(call.view, self.target, status, shares)?;
        }
        self.log(call, "finished, the new keys are in effect");
        let storage = self.seal.storage.as_ref();
        self.protection().change_keys(storage, transaction(call)?, change).await.map_err(seal_error)
    }
}

/// Returns the keys that a path or the pattern of a route is for.
fn target(path: &str) -> RekeyTarget {
    if path.contains("recovery") { RekeyTarget::Recovery } else { RekeyTarget::Root }
}

/// Names the keys on which a route acts. Only routes for the same keys are twins.
fn keys_of(pattern: &str) -> &'static str {
    if matches!(target(pattern), RekeyTarget::Recovery) { "recovery" } else { "root" }
}

async fn status(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<Status>> {
    let endpoint = RekeyEndpoint::of(sys, &cx)?;
    let rekey = endpoint.slot.lock().await;
    let running = rekey.as_ref().filter(|rekey| rekey.is_running(endpoint.protection()));
    endpoint.api.reply(&endpoint.status(running))
}

async fn begin(sys: &Services, cx: Context<'_>, input: NewRekey) -> Result<Reply<Progress>> {
    let endpoint = RekeyEndpoint::of(sys, &cx)?;
    let protection = endpoint.protection();
    let request = RekeyRequest {
        split: input.split.into(),
        backup: input.backup,
        require_verification: input.require_verification,
    };

    let mut attempt = AttemptChange::begin(endpoint.slot).await;
    if attempt.next.as_ref().is_some_and(|rekey| rekey.is_running(protection)) {
        return Err(Error::invalid("rekey already in progress"));
    }

    let shares = request.split.shares;
    let threshold = request.split.threshold;
    endpoint.log(&cx, &format!("started, with key_shares={shares} and key_threshold={threshold}"));

    // Nobody can consent to the first recovery keys, so the token alone creates them.
    let is_first = endpoint.target == RekeyTarget::Recovery && protection.authority().is_none();
    let response = if is_first && endpoint.api == Api::Token {
        let (rekey, new) = Rekey::create_recovery_keys(&request).map_err(seal_error)?;
        let issued = endpoint.issue(&cx, &rekey.status(), new).await?;
        attempt.next = Some(rekey);
        issued
    } else {
        let rekey = Rekey::begin(protection, endpoint.target, &request).map_err(seal_error)?;
        let status = endpoint.status(Some(&rekey));
        attempt.next = Some(rekey);
        Progress::Running(status)
    };
    attempt.on_commit(cx.view);
    endpoint.api.reply(&response)
}

async fn cancel(sys: &Services, cx: Context<'_>, input: OperationId) -> Result<Reply> {
    let endpoint = RekeyEndpoint::of(sys, &cx)?;
    let mut attempt = AttemptChange::begin(endpoint.slot).await;

    if let Some(rekey) = &attempt.next
        && rekey.is_running(endpoint.protection())
    {
        let status = rekey.status();
        let has_keys = status.progress > 0 || !status.verification_nonce.is_empty();
        endpoint.api.check_cancel(input.nonce(), &status.nonce, has_keys)?;
        endpoint.log(&cx, "cancelled");
        attempt.next = None;
    }

    attempt.on_commit(cx.view);
    Ok(Reply::none())
}

async fn update(sys: &Services, cx: Context<'_>, input: KeyEntry) -> Result<Reply<Progress>> {
    let endpoint = RekeyEndpoint::of(sys, &cx)?;
    let protection = endpoint.protection();
    let storage = endpoint.seal.storage.as_ref();
    let key = input.key()?;

    let mut attempt = AttemptChange::begin(endpoint.slot).await;
    // Unlike the other handlers, this one also accepts a rekey that has just finished. If the
    // response with the new keys was lost, the client can send the last key again, and gets the new
    // keys again.
    let Some(rekey) = attempt.next.as_mut().filter(|rekey| !rekey.is_over(protection)) else {
        return Err(Error::invalid(match endpoint.target {
            RekeyTarget::Root => "no barrier rekey in progress",
            RekeyTarget::Recovery => "no recovery rekey in progress",
        }));
    };

    // The last key creates the new shares, and encrypts each of them with its PGP key.
    budget::spend(rekey.status().fingerprints.len() * PGP_UNITS).await;
    let entered =
        rekey.enter_key(protection, storage, transaction(&cx)?, input.operation.nonce(), key).await;

    let response = match entered {
        Ok(None) => {
            endpoint.log(&cx, &format!("key {} was entered", rekey.status().progress));
            Progress::Running(endpoint.status(Some(&*rekey)))
        }
        Ok(Some(new)) => endpoint.issue(&cx, &rekey.status(), new).await?,
        Err(error) => return Err(endpoint.refuse_key(&cx, attempt, error)),
    };

    attempt.on_commit(cx.view);
    endpoint.api.reply(&response)
}

async fn verification(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<Verification>> {
    let endpoint = RekeyEndpoint::of(sys, &cx)?;
    let rekey = endpoint.slot.lock().await;
    let running = rekey.as_ref().filter(|rekey| rekey.is_running(endpoint.protection()));
    endpoint.api.reply(&format::verification(running.ok_or_else(no_rekey)?))
}

async fn verify_key(
    sys: &Services,
    cx: Context<'_>,
    input: KeyEntry,
) -> Result<Reply<VerificationProgress>> {
    let endpoint = RekeyEndpoint::of(sys, &cx)?;
    let key = input.key()?;
    let nonce = input.operation.nonce();

    let mut attempt = AttemptChange::begin(endpoint.slot).await;
    let running = attempt.next.as_mut().filter(|rekey| rekey.is_running(endpoint.protection()));
    let rekey = running.ok_or_else(no_rekey)?;

    let response = match rekey.verify_key(nonce, key) {
        Ok(None) => {
            let progress = rekey.status().verification_progress;
            endpoint.log(&cx, &format!("new key {progress} was entered for the verification"));
            VerificationProgress::Running(format::verification(rekey))
        }
        Ok(Some(change)) => {
            endpoint.commit(&cx, &rekey.status(), rekey.pending_shares(), change).await?;
            attempt.next = None;
            VerificationProgress::Complete { nonce: nonce.to_owned(), complete: true }
        }
        Err(error) => return Err(endpoint.refuse_key(&cx, attempt, error)),
    };

    attempt.on_commit(cx.view);
    endpoint.api.reply(&response)
}

/// Discards the new keys that were entered to verify a rekey. The nonce is optional, because
/// clients of Vault send none, and the keys can be entered again.
async fn restart_verification(
    sys: &Services,
    cx: Context<'_>,
    input: OperationId,
) -> Result<Reply<Verification>> {
    let endpoint = RekeyEndpoint::of(sys, &cx)?;
    let mut attempt = AttemptChange::begin(endpoint.slot).await;
    let running = attempt.next.as_mut().filter(|rekey| rekey.is_running(endpoint.protection()));
    let rekey = running.ok_or_else(no_rekey)?;
    check_optional_nonce(input.nonce(), &rekey.status().verification_nonce)?;

    rekey.restart_verification();
    endpoint.log(&cx, "the verification starts again");
    let response = format::verification(rekey);
    attempt.on_commit(cx.view);
    endpoint.api.reply(&response)
}

fn no_rekey() -> Error {
    Error::invalid("no rekey configuration found")
}

async fn rotate_root(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    let SealAccess { protection, storage } = sys.control.seal()?;
    let change = protection.change_keys(storage.as_ref(), transaction(&cx)?, KeyChange::RootKey);
    match change.await {
        Ok(()) => {}
        Err(error) if error.is_wrong_key() => {
            return Err(Error::invalid(
                "the server does not know its combined unseal key; seal and unseal it, or use \
                 sys/rotate/root/init",
            ));
        }
        Err(error) => return Err(seal_error(error)),
    }

    log_on_commit(&cx, "the root key was rotated");
    Ok(Reply::none())
}
