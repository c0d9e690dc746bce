//! The endpoints of recovery mode: `sys/generate-recovery-token`, and the engine for `sys/raw`.
//!
//! The last key opens the barrier and returns the recovery token. The token exists only in memory,
//! so the mode reads no stored token, policy or mount, any of which may be damaged.

use std::sync::Arc;

use async_trait::async_trait;
use barrier::{Barrier, Store};
use crypto::{RootKey, Secret, random};
use logical::{Backend, Code, Error, Flag, Operation, Pattern, Request, Response, Result};
use sdk::{Engine, Routes};
use seal::{Quorum, ShareOutcome, UnsealOutcome};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use crate::{
    SealAccess,
    attempts::{Api, KeyEntry, OperationId},
    errors::seal_error,
    raw::{self, RawAccess},
    root_token::NewAttempt,
    token_cipher::TokenCipher,
};

/// Pattern and flags of the endpoint that [`RecoveryToken::generate`] handles.
pub(crate) const TOKEN_ENDPOINT: (Pattern, &[Flag]) =
    (Pattern("generate-recovery-token/:step"), &[Flag::CarriesKeys]);

/// Start of a recovery token, as in Vault.
const TOKEN_PREFIX: &str = "hvr.";
/// Length of a generated one-time password, as in Vault.
const OTP_LENGTH: usize = 28;

/// The generation of the recovery token, and then the token with the barrier that it unlocks.
pub struct RecoveryToken {
    seal: SealAccess,
    store: Store,
    state: Mutex<State>,
}

/// Decides whether this server may open the barrier, which completes unfinished commits.
#[async_trait]
pub trait ReplayGuard: Sync {
    /// Fails if those commits may belong to a node that still runs.
    async fn check_replay(&self, root_key: &RootKey) -> Result<()>;
}

enum State {
    Idle,
    Generating(Attempt),
    Issued { token: Secret<String>, barrier: Barrier },
}

struct Attempt {
    nonce: String,
    quorum: Quorum,
    cipher: TokenCipher,
}

/// The engine that serves `raw/` in recovery mode.
struct RecoveryEngine;

impl Engine for RecoveryEngine {
    const HELP: &'static str = "Repairs stored entries in recovery mode.";

    fn routes(routes: &mut Routes<Self>) {
        raw::routes(routes);
    }
}

impl RawAccess for RecoveryEngine {
    const IS_RECOVERY: bool = true;

    fn is_enabled(&self) -> bool {
        true
    }
}

/// Returns the backend of `sys/` in recovery mode. The caller checks the recovery token.
pub fn recovery_backend() -> Arc<dyn Backend> {
    sdk::backend(RecoveryEngine)
}

impl RecoveryToken {
    /// Creates the state of a server that has just started in recovery mode.
    pub fn new(seal: SealAccess, store: Store) -> Self {
        Self { seal, store, state: Mutex::new(State::Idle) }
    }

    /// Returns the open barrier if the request has the recovery token.
    pub async fn authorize(&self, request: &Request) -> Result<Barrier> {
        match (&*self.state.lock().await, &request.token) {
            (State::Issued { token, barrier }, Some(sent))
                if crypto::ct_eq(token.expose().as_bytes(), sent.expose().as_bytes()) =>
            {
                Ok(barrier.clone())
            }
            _ => Err(Error::new(
                Code::PermissionDenied,
                "permission denied; recovery mode accepts only its recovery token: create it with \
                 \"strongroom operator generate-root -recovery-token -init\"",
            )),
        }
    }

    /// Handles a request to `sys/generate-recovery-token/<step>`.
    pub async fn generate(
        &self,
        step: &str,
        request: &Request,
        guard: &dyn ReplayGuard,
    ) -> Result<Response> {
        let state = &mut *self.state.lock().await;
        if matches!(state, State::Issued { .. }) && request.operation != Operation::Read {
            return Err(Error::invalid(
                "attempt to generate recovery token when already unsealed; restart the server to \
                 get another token",
            ));
        }

        let SealAccess { protection, storage } = &self.seal;
        if !protection.load(storage.as_ref()).await.map_err(seal_error)? {
            return Err(seal_error(seal::Error::NotInitialized));
        }
        let keys = protection.authority().ok_or_else(|| seal_error(seal::Error::NoRecoveryKey))?;

        let changed = match (step, request.operation) {
            ("attempt", Operation::Read) => json!({}),
            ("attempt", Operation::Update) => begin(state, keys.threshold, &input(request)?)?,
            ("attempt", Operation::Delete) => return cancel(state, &input(request)?),
            ("update", Operation::Update) => {
                self.update(state, keys.threshold, request, guard).await?
            }
            ("attempt" | "update", _) => return Err(Error::unsupported_operation()),
            _ => return Err(Error::unsupported_path()),
        };

        let mut response = Response::json(status(state, keys.threshold));
        if let (Some(data), Value::Object(changed)) = (&mut response.data, changed) {
            data.extend(changed);
        }
        Ok(Response { only_data: true, ..response })
    }

    /// Enters a key. Returns the members in which the response differs from the status.
    async fn update(
        &self,
        state: &mut State,
        required: usize,
        request: &Request,
        guard: &dyn ReplayGuard,
    ) -> Result<Value> {
        let input: KeyEntry = input(request)?;
        let State::Generating(attempt) = state else {
            return Err(Error::invalid("no root generation in progress"));
        };
        if input.operation.nonce() != attempt.nonce {
            return Err(seal_error(seal::Error::WrongNonce));
        }

        let keys = match attempt.quorum.enter_key(input.key()?).map_err(seal_error)? {
            ShareOutcome::Repeated => return Err(seal_error(seal::Error::RepeatedKey)),
            ShareOutcome::Incomplete => return Ok(json!({ "otp_length": 0 })),
            ShareOutcome::Complete(keys) => keys,
        };

        let client = request.peer.address.ip();
        let barrier = self.open(&keys, guard).await.inspect_err(|error| {
            let error = error.with_cause();
            tracing::warn!(%client, error, "recovery token generation: the keys were refused");
        })?;

        let digits = attempt.cipher.token_length().saturating_sub(TOKEN_PREFIX.len());
        let token = Secret::new([TOKEN_PREFIX, &random::base62(digits)].concat());
        let changed = json!({
            "nonce": attempt.nonce,
            "started": true,
            "complete": true,
            "progress": required,
            "encoded_token": attempt.cipher.encrypt(token.expose())?,
            "pgp_fingerprint": attempt.cipher.fingerprint(),
            "otp_length": 0,
        });

        tracing::warn!(%client, "recovery token generation: finished, a recovery token exists");
        *state = State::Issued { token, barrier };
        Ok(changed)
    }

    /// Opens the barrier with a complete set of unseal keys or recovery keys.
    async fn open(&self, keys: &[Secret<Vec<u8>>], guard: &dyn ReplayGuard) -> Result<Barrier> {
        let protection = &self.seal.protection;
        let storage = self.seal.storage.as_ref();
        protection.reset();

        for key in keys {
            let entered = protection.enter_key(storage, None, key.clone()).await;
            let UnsealOutcome::Unsealed(opened) = entered.map_err(seal_error)? else { continue };
            guard.check_replay(&opened.root_key).await?;

            // The text names the keyring or the journal, and contains no secret.
            let barrier = Barrier::open(self.store.clone(), &opened.root_key).await;
            let barrier = barrier.map_err(|it| Error::new(Code::Internal, it.to_string()))?;

            // With auto-unseal, the KMS opens the barrier, and so far the recovery keys were
            // compared only with an unencrypted record. That record could be forged, so the keys
            // are verified again.
            protection.verify_quorum(storage, &barrier.begin(), keys).await.map_err(seal_error)?;
            return Ok(barrier);
        }
        Err(Error::invalid("the number of required keys has changed; cancel, and begin again"))
    }
}

/// Begins the generation. Returns the members in which the response differs from the status.
fn begin(state: &mut State, required: usize, input: &NewAttempt) -> Result<Value> {
    if matches!(state, State::Generating(_)) {
        return Err(Error::invalid("root generation already in progress"));
    }

    let is_chosen = !(input.otp.is_empty() && input.pgp_key.is_empty());
    let generated = if is_chosen { String::new() } else { random::base62(OTP_LENGTH) };
    let otp = if is_chosen { &input.otp } else { &generated };
    let cipher = TokenCipher::choose(otp, &input.pgp_key)?;

    let attempt = Attempt { nonce: random::uuid(), quorum: Quorum::new(required), cipher };
    *state = State::Generating(attempt);
    tracing::info!("recovery token generation: started");
    Ok(json!({ "otp": generated }))
}

fn cancel(state: &mut State, input: &OperationId) -> Result<Response> {
    if let State::Generating(Attempt { nonce, quorum, .. }) = state {
        let has_keys = quorum.progress().entered > 0;
        Api::Keys.check_cancel(input.nonce(), nonce, has_keys)?;
        *state = State::Idle;
    }
    Ok(Response::none())
}

fn status(state: &State, required: usize) -> Value {
    let attempt = match state {
        State::Generating(attempt) => Some(attempt),
        State::Idle | State::Issued { .. } => None,
    };
    json!({
        "nonce": attempt.map_or("", |it| &it.nonce),
        "started": attempt.is_some(),
        "progress": attempt.map_or(0, |it| it.quorum.progress().entered),
        "required": required,
        "complete": false,
        "encoded_token": "",
        "encoded_root_token": "",
        "pgp_fingerprint": attempt.map(|it| it.cipher.fingerprint()).unwrap_or_default(),
        "otp": "",
        "otp_length": attempt.map_or(OTP_LENGTH, |it| it.cipher.token_length()),
    })
}

fn input<T: DeserializeOwned>(request: &Request) -> Result<T> {
    logical::check_names(&request.data, &["key", "nonce", "otp", "pgp_key"], &[])?;

    // The message of the parser could quote a key.
    let invalid = |_| Error::invalid("key, nonce, otp and pgp_key must be strings");
    T::deserialize(Value::Object(request.data.clone())).map_err(invalid)
}
