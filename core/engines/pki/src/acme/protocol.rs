//! The endpoints of ACME clients: authentication by signature, and the form of replies.

use jose::PublicKey;
use logical::Operation;
use sdk::{Context, Error, Nothing, PathAuth, Reply, Routes, Writes};
use serde_json::Value;

use super::{
    State,
    accounts::{self, Account},
    challenges,
    config::Config,
    directory::{Directory, Location, add, patterns},
    finalize,
    jws::Jws,
    orders,
    problem::{Cause, Failure, Result},
    revoke,
};
use crate::Pki;

/// The endpoints that take signed requests, except the revocation, with their help texts.
const SIGNED: [([&str; 4], &str); 11] = [
    (patterns!("new-account"), "Creates an ACME account, or looks one up by key."),
    (patterns!("account/:kid"), "Reads, changes or deactivates an ACME account."),
    (patterns!("key-change"), "Replaces the key of an ACME account."),
    (patterns!("new-order"), "Creates an ACME order."),
    (patterns!("orders"), "Lists the orders of an ACME account."),
    (
        patterns!("orders/:order_id"),
        "Lists an ACME account's orders, starting after the given order.",
    ),
    (patterns!("order/:order_id"), "Reads an ACME order."),
    (patterns!("order/:order_id/finalize"), "Finalizes an ACME order and issues its certificate."),
    (patterns!("order/:order_id/cert"), "Returns the certificate of an ACME order with its chain."),
    (patterns!("authorization/:auth_id"), "Reads or deactivates an ACME authorization."),
    (patterns!("challenge/:auth_id/:challenge_type"), "Reads or verifies an ACME challenge."),
];

/// A request with a valid signature and a fresh nonce.
pub(super) struct Signed<'a> {
    pub(super) cx: Context<'a>,
    pub(super) state: &'a State,
    pub(super) directory: &'a Directory,
    pub(super) message: Jws,
    /// The key that has signed the request.
    pub(super) key: PublicKey,
    /// The valid account that the header names, unless the header has the key itself.
    pub(super) account: Option<Account>,
}

impl Signed<'_> {
    /// Returns the account of the request, which must have one.
    pub(super) fn account(&self) -> Result<&Account> {
        let text = "this request must have the URL of an account as kid in its header, not jwk";
        Ok(self.account.as_ref().ok_or_else(|| Cause::Malformed.problem(text))?)
    }

    /// Returns the time of the request in Unix seconds.
    pub(super) fn now(&self) -> i64 {
        self.cx.now.as_second()
    }
}

/// Returns a reply with a JSON document.
pub(super) fn document(status: u16, body: &Value) -> Reply {
    Reply::raw(status, "application/json", body.to_string())
}

/// Adds the endpoints. Only the active node knows the nonces. So each endpoint that issues or uses
/// a nonce declares local writes, which makes a standby forward its requests.
pub(super) fn routes(routes: &mut Routes<Pki>) {
    add(routes, patterns!("directory"), "Returns the URLs of an ACME directory.")
        .auth(PathAuth::None)
        .read(read_directory);
    add(routes, patterns!("new-nonce"), "Returns a nonce for an ACME request in a header.")
        .auth(PathAuth::None)
        .read(new_nonce)
        .writes(Writes::Local)
        .on(Operation::Header, new_nonce)
        .writes(Writes::Local);

    for (patterns, help) in SIGNED {
        add(routes, patterns, help).auth(PathAuth::None).write(post).writes(Writes::Local);
    }
    add(routes, patterns!("revoke-cert"), "Revokes a certificate through ACME.")
        .auth(PathAuth::None)
        .write(post)
        .writes(Writes::Local)
        // A revocation must work even if the storage backend is full, so it may use the reserved
        // space.
        .using_reserve();
}

async fn read_directory(_: &Pki, cx: Context<'_>, _: Nothing) -> sdk::Result<Reply> {
    reply(open(&cx).await.map(|directory| document(200, &directory.to_json())))
}

async fn new_nonce(engine: &Pki, cx: Context<'_>, _: Nothing) -> sdk::Result<Reply> {
    let directory = match open(&cx).await {
        Ok(directory) => directory,
        Err(failure) => return reply(Err(failure)),
    };
    let status = if cx.operation == Operation::Header { 200 } else { 204 };
    Ok(with_headers(Reply::raw(status, "", ""), &engine.acme, &directory))
}

/// Handles all signed requests. Each reply has the next nonce, also after a problem.
async fn post(engine: &Pki, cx: Context<'_>, message: Jws) -> sdk::Result<Reply> {
    let directory = match open(&cx).await {
        Ok(directory) => directory,
        Err(failure) => return reply(Err(failure)),
    };
    let result = match authenticate(cx, &engine.acme, &directory, message).await {
        Ok(request) => dispatch(&request).await,
        Err(failure) => Err(failure),
    };
    Ok(with_headers(reply(result)?, &engine.acme, &directory))
}

/// Opens the directory in the path of a request.
async fn open(cx: &Context<'_>) -> Result<Directory> {
    let config = Config::load(cx.view).await?;
    if !config.is_served() {
        return Err(Failure::TurnedOff);
    }
    Directory::open(cx.view, config, Location::of(cx.path)).await
}

/// Checks the URL, the signature and the nonce of a message, and the state of its account.
async fn authenticate<'a>(
    cx: Context<'a>,
    state: &'a State,
    directory: &'a Directory,
    message: Jws,
) -> Result<Signed<'a>> {
    let header = message.header(&directory.url(Location::of(cx.path).endpoint))?;
    let account = match &header.kid {
        Some(url) => Some(Account::named(cx.view, directory, url).await?),
        None => None,
    };

    // The client chooses the key, so the signature check may be slow. It counts as large work in
    // the task's CPU budget.
    logical::budget::spend(logical::budget::LARGE).await;
    let key = match &account {
        Some(account) => account.public_key()?,
        None => header.key()?,
    };
    message.verify(&header, &key)?;

    if !state.nonces.redeem(cx.memo, header.nonce.as_deref().unwrap_or_default()) {
        return Cause::BadNonce.fail("invalid or reused nonce; repeat the request with a new one");
    }
    if let Some(account) = &account {
        account.check_usable(directory)?;
    }
    Ok(Signed { cx, state, directory, message, key, account })
}

async fn dispatch(request: &Signed<'_>) -> Result<Reply> {
    let segments: Vec<&str> =
        Location::of(request.cx.path).endpoint.split_terminator('/').collect();
    match *segments.as_slice() {
        ["new-account"] => accounts::create(request).await,
        ["account", id] => accounts::update(request, id),
        ["key-change"] => accounts::change_key(request).await,
        ["new-order"] => orders::create(request),
        ["orders"] => orders::list(request, "").await,
        ["orders", after] => orders::list(request, after).await,
        ["order", id] => orders::read(request, id).await,
        ["order", id, "finalize"] => finalize::sign(request, id).await,
        ["order", id, "cert"] => finalize::download(request, id).await,
        ["authorization", id] => challenges::authorization(request, id).await,
        ["challenge", id, kind] => challenges::challenge(request, id, kind).await,
        ["revoke-cert"] => revoke::revoke(request).await,
        _ => Err(Error::unsupported_path().into()),
    }
}

/// Turns a failure into the response that ACME clients expect.
fn reply(result: Result<Reply>) -> sdk::Result<Reply> {
    result.or_else(|failure| match failure {
        Failure::Problem(it) => {
            Ok(Reply::raw(it.status(), "application/problem+json", it.to_json().to_string()))
        }
        Failure::Node(error) => Err(error),
        Failure::TurnedOff => Ok(Reply::raw(404, "application/json", "")),
    })
}

/// Adds the next nonce and the link to the directory.
fn with_headers(reply: Reply, state: &State, directory: &Directory) -> Reply {
    reply.with_header("Replay-Nonce", state.nonces.issue()).edit(|response| {
        let links = response.headers.entry("Link".to_owned()).or_default();
        let separator = if links.is_empty() { "" } else { ", " };
        *links = format!("{links}{separator}<{}>;rel=\"index\"", directory.url("directory"));
    })
}
