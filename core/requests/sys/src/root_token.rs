//! `sys/generate-root` and `sys/generate-root-token`: a new root token with the consent of the key
//! holders, for example after all root tokens were revoked.
//!
//! The client that begins chooses how the token is encrypted: with a one-time password, or with a
//! PGP key. So the holder of the last key, who gets the response, cannot use the token.
//!
//! The operation token of a DR secondary is a root token in the secondary's own folder.

use access::{IssuedToken, SERVICE_TOKEN_LENGTH};
use crypto::random;
use logical::Call;
use replication::DR_SECONDARY_FOLDER;
use sdk::{Context, Error, Flag, JsonSchema, Nothing, PathAuth, Reply, Result, Routes, Writes};
use seal::{Authorization, Protection};
use serde::{Deserialize, Serialize};

use crate::{
    SealAccess, Services,
    attempts::{Api, AttemptChange, KeyEntry, OperationId, TokenAttempt},
    errors::seal_error,
    events::{log_on_commit, log_refused_key},
    replication::surface::check_dr_secondary,
    rotate::transaction,
    token_cipher::{self, TokenCipher},
};

/// Name of the operation in the log.
const OPERATION: &str = "root token generation";
/// Start of the paths that generate the operation token of a DR secondary.
const OF_DR_SECONDARY: &str = "replication/";

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct NewAttempt {
    /// One-time password that encrypts the token, with 26 or 28 characters.
    pub(crate) otp: String,
    /// PGP key that encrypts the token.
    pub(crate) pgp_key: String,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Encoded {
    /// Encrypted token.
    #[serde(rename = "encoded_token")]
    token: String,
    /// One-time password.
    otp: String,
}

#[derive(JsonSchema, Serialize)]
struct Decoded {
    /// The root token.
    token: String,
}

/// The state of a root token generation. The endpoints of `generate-root` return all fields.
#[derive(JsonSchema, Serialize)]
struct Status {
    /// Whether token generation is in progress.
    started: bool,
    /// Whether this request submitted the last required key.
    complete: bool,
    /// Number of key shares submitted.
    progress: usize,
    /// Number of key shares required.
    required: usize,
    /// One-time password, if the server generated it for this request.
    #[serde(skip_serializing_if = "Option::is_none")]
    otp: Option<String>,
    /// Length of a one-time password.
    #[serde(skip_serializing_if = "Option::is_none")]
    otp_length: Option<usize>,
    /// Nonce of the operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    nonce: Option<String>,
    /// Fingerprint of the PGP key that encrypts the token, or empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pgp_fingerprint: Option<String>,
    /// The encrypted token, if the generation is complete.
    #[serde(skip_serializing_if = "Option::is_none")]
    encoded_token: Option<String>,
    /// Older name of `encoded_token`.
    #[serde(skip_serializing_if = "Option::is_none")]
    encoded_root_token: Option<String>,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    for (attempt_path, update_path, auth, flags) in [
        (
            "generate-root/attempt",
            "generate-root/update",
            PathAuth::None,
            [Flag::BeforeFirstCopy, Flag::RepairsQuotas, Flag::GenerateRoot].as_slice(),
        ),
        (
            "generate-root-token/attempt",
            "generate-root-token/update",
            PathAuth::Token,
            [Flag::BeforeFirstCopy, Flag::RepairsQuotas].as_slice(),
        ),
        (
            "replication/dr/secondary/generate-operation-token/attempt",
            "replication/dr/secondary/generate-operation-token/update",
            PathAuth::None,
            [Flag::OnDrSecondaries, Flag::ChangesRole].as_slice(),
        ),
    ] {
        routes
            .at(attempt_path, "Starts, reads or cancels root token generation.")
            .acting_on(token_of)
            .strict_twins()
            .flags(flags)
            .flags(&[Flag::CarriesKeys])
            .auth(auth)
            .read(status)
            .write(begin)
            .writes(Writes::Local)
            .delete(cancel)
            .writes(Writes::Local);

        let help =
            "Submits a key share. Returns the encoded root token once the threshold is reached.";
        routes
            .at(update_path, help)
            .acting_on(token_of)
            .strict_twins()
            .flags(flags)
            .flags(&[Flag::CarriesKeys])
            .auth(auth)
            .write(update)
            .writes(Writes::Local);
    }

    routes
        .at("decode-token", "Decodes a root token with its one-time password.")
        .flags(&[Flag::OnDrSecondaries, Flag::CarriesKeys])
        .auth(PathAuth::None)
        .write(decode)
        .writes(Writes::Nothing);
}

/// Names the token that a route generates. Only routes for the same token are *twins*: a `deny`
/// rule for one of them also holds for the others.
fn token_of(pattern: &str) -> &'static str {
    if pattern.starts_with(OF_DR_SECONDARY) { "operation" } else { "root" }
}

/// Returns the family of the request's endpoint. Fails for the path of an operation token, unless
/// the cluster is a DR secondary.
fn api(sys: &Services, call: &Call<'_>) -> Result<Api> {
    if call.path.starts_with(OF_DR_SECONDARY) {
        check_dr_secondary(sys)?;
    }
    Ok(Api::of(call, "generate-root-token/"))
}

/// Describes a root token generation in progress, or that there is none. `otp` is the one-time
/// password that the server has just generated, or empty.
fn show(api: Api, attempt: Option<&TokenAttempt>, protection: &Protection, otp: &str) -> Status {
    let authorization = attempt.map(|attempt| &attempt.authorization);
    let required = protection.authority().map_or(0, |authority| authority.threshold);
    let is_old = api.has_old_format();
    let has_details = is_old || attempt.is_some();
    let fingerprint = attempt.map_or_else(String::new, |it| it.cipher.fingerprint());

    Status {
        started: attempt.is_some(),
        complete: false,
        progress: authorization.map_or(0, Authorization::progress),
        required,
        otp: Some(otp.to_owned()),
        otp_length: Some(attempt.map_or(SERVICE_TOKEN_LENGTH, |it| it.cipher.token_length())),
        nonce: has_details.then(|| authorization.map_or("", Authorization::nonce).to_owned()),
        pgp_fingerprint: has_details.then_some(fingerprint),
        encoded_token: is_old.then(String::new),
        encoded_root_token: is_old.then(String::new),
    }
}

async fn status(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<Status>> {
    let api = api(sys, &cx)?;
    let protection = sys.control.seal()?.protection;
    let attempt = sys.attempts.root_token(api).lock().await;
    let running = attempt.as_ref().filter(|it| it.authorization.is_current(&protection));
    api.reply(&show(api, running, &protection, ""))
}

async fn begin(sys: &Services, cx: Context<'_>, input: NewAttempt) -> Result<Reply<Status>> {
    let api = api(sys, &cx)?;
    let protection = sys.control.seal()?.protection;

    let is_chosen = !(input.otp.is_empty() && input.pgp_key.is_empty());
    let generated = if is_chosen { String::new() } else { random::base62(SERVICE_TOKEN_LENGTH) };
    let otp = if is_chosen { &input.otp } else { &generated };
    let cipher = TokenCipher::choose(otp, &input.pgp_key)?;

    let mut change = AttemptChange::begin(sys.attempts.root_token(api)).await;
    if change.next.as_ref().is_some_and(|it| it.authorization.is_current(&protection)) {
        return Err(Error::invalid("root generation already in progress for this namespace"));
    }

    let authorization = Authorization::begin(&protection).map_err(seal_error)?;
    let attempt = TokenAttempt { authorization, cipher };
    let status = show(api, Some(&attempt), &protection, &generated);

    log_on_commit(&cx, format!("{OPERATION}: started"));
    change.next = Some(attempt);
    change.on_commit(cx.view);
    api.reply(&status)
}

async fn cancel(sys: &Services, cx: Context<'_>, input: OperationId) -> Result<Reply> {
    let api = api(sys, &cx)?;
    let mut change = AttemptChange::begin(sys.attempts.root_token(api)).await;
    if let Some(attempt) = change.next.take() {
        let authorization = &attempt.authorization;
        let has_keys = authorization.progress() > 0;
        api.check_cancel(input.nonce(), authorization.nonce(), has_keys)?;
        log_on_commit(&cx, format!("{OPERATION}: cancelled"));
    }
    change.on_commit(cx.view);
    Ok(Reply::none())
}

async fn update(sys: &Services, cx: Context<'_>, input: KeyEntry) -> Result<Reply<Status>> {
    let api = api(sys, &cx)?;
    let SealAccess { protection, storage } = sys.control.seal()?;
    let key = input.key()?;
    let nonce = input.operation.nonce();

    let mut change = AttemptChange::begin(sys.attempts.root_token(api)).await;
    let running = change.next.as_mut().filter(|it| it.authorization.is_current(&protection));
    let Some(attempt) = running else {
        return Err(Error::invalid("no root generation in progress"));
    };

    let authorization = &mut attempt.authorization;
    let entered =
        authorization.enter_key(&protection, storage.as_ref(), transaction(&cx)?, nonce, key);
    let is_complete = match entered.await {
        Ok(is_complete) => is_complete,
        Err(error) => {
            // The request fails and is not committed, so the progress is updated at once.
            change.apply();
            return Err(refuse_key(&cx, error));
        }
    };

    let required = authorization.required();
    let progress = if is_complete { required } else { authorization.progress() };
    let encrypted = if is_complete {
        let issued = create_token(sys, &cx, attempt.cipher.token_length()).await?;
        attempt.cipher.encrypt(issued.token.expose())?
    } else {
        log_on_commit(&cx, format!("{OPERATION}: key {progress} was entered"));
        String::new()
    };

    let is_old = api.has_old_format();
    let status = Status {
        started: true,
        complete: is_complete,
        progress,
        required,
        otp: is_old.then(String::new),
        otp_length: is_old.then_some(0),
        nonce: Some(nonce.to_owned()),
        pgp_fingerprint: Some(attempt.cipher.fingerprint()),
        encoded_root_token: is_old.then(|| encrypted.clone()),
        encoded_token: Some(encrypted),
    };

    if is_complete {
        change.next = None;
    }
    change.on_commit(cx.view);
    api.reply(&status)
}

/// Creates the root token, or the operation token of a DR secondary.
async fn create_token(sys: &Services, call: &Call<'_>, length: usize) -> Result<IssuedToken> {
    if call.path.starts_with(OF_DR_SECONDARY) {
        log_on_commit(call, format!("{OPERATION}: finished, a new DR operation token exists"));
        let own = call.view.in_namespace(DR_SECONDARY_FOLDER)?;
        return sys.tokens.create_long_root(&*own, call.now, length).await;
    }
    log_on_commit(call, format!("{OPERATION}: finished, a new root token exists"));
    sys.tokens.create_long_root(call.view, call.now, length).await
}

/// Logs why a key was refused, and returns the error for the client.
fn refuse_key(call: &Call<'_>, error: seal::Error) -> Error {
    log_refused_key(call, OPERATION, &error);
    if error.is_wrong_key() {
        Error::invalid(format!("root generation aborted: unable to authenticate: {error}"))
    } else {
        seal_error(error)
    }
}

async fn decode(_: &Services, _: Context<'_>, input: Encoded) -> Result<Reply<Decoded>> {
    if input.token.is_empty() || input.otp.is_empty() {
        return Err(Error::invalid("provided 'encoded_token' or 'otp' is empty"));
    }
    Reply::new(&Decoded { token: token_cipher::decrypt(&input.token, &input.otp)? })
}
