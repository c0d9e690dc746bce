//! Handlers of the endpoints that need no token and work in every state of the node.

use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use logical::{Data, Error, Flag, Operation};
use node::{Fault, Node, PublicEndpoint, PublicHandler, UnsealRequest, decode_key, has_flag};

use crate::{
    decode::{Method, RequestHead, unused_names},
    error_log::logged,
    health::NodeHealth,
    json_writer::line,
    response::HttpResponse,
    router::Router,
    run, strict, sys_json,
};

/// Valid lengths of an unseal key in bytes. A whole key has 16 to 32 bytes, and a share has one
/// more.
const UNSEAL_KEY_BYTES: std::ops::RangeInclusive<usize> = 16..=33;

type HandlerResult = Result<HttpResponse, HttpResponse>;

/// A request to an endpoint that needs no token.
pub(crate) struct PublicCall<'a> {
    pub(crate) router: &'a Router,
    pub(crate) head: &'a RequestHead<'a>,
    pub(crate) body: &'a [u8],
}

impl PublicCall<'_> {
    /// Returns the body of a write. Fails if the query has parameters, which would have no effect.
    fn body(&self) -> Result<strict::Body<'_>, Error> {
        let ignored = &*self.router.node.settings().ignored_request_parameters;
        let (query, none) = (self.head.query()?.into_data(), Data::new());
        if let Some(name) = unused_names(query, &none, "").find(|it| !ignored.contains(it)) {
            return Err(Error::query_parameter(&name));
        }
        Ok(strict::Body {
            bytes: self.body,
            limits: self.router.request_limits(self.head),
            ignored,
        })
    }

    /// Runs `work` to its end, even if the client disconnects.
    async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = logical::Result<T>> + Send + 'static,
    ) -> logical::Result<T> {
        run::without_time_limit(work, &|| self.router.shared.backlog.abandon(self.head)).await
    }
}

/// Runs the handler of a public endpoint.
pub(crate) async fn handle(handler: PublicHandler, call: PublicCall<'_>) -> HandlerResult {
    match handler {
        PublicHandler::Health => Box::pin(health(call)).await,
        PublicHandler::Init => Box::pin(init(call)).await,
        PublicHandler::Leader => Box::pin(leader(call)).await,
        PublicHandler::SealBackendStatus => {
            ok(sys_json::seal_backend_status(&call.router.node.seal_backends()))
        }
        PublicHandler::SealStatus => {
            Ok(sys_json::seal_status(&call.router.node.seal_status(), &call.router.shared.build))
        }
        PublicHandler::Bootstrap => Box::pin(bootstrap(call)).await,
        PublicHandler::Join => Box::pin(join(call)).await,
        PublicHandler::Unseal => Box::pin(unseal(call)).await,
    }
}

/// Reports whether a path accepts a method. For most paths this is always true, because the node
/// checks the method.
pub(crate) fn accepts(path: &str, method: Method) -> bool {
    let Some(endpoint) = PublicEndpoint::at(path) else {
        return method == Method::Write || !has_flag(path, Flag::WriteOnly);
    };

    let operation = match method {
        Method::Get => Operation::Read,
        Method::Head => Operation::Header,
        Method::Write => Operation::Update,
        _ => return false,
    };
    endpoint.operations.contains(&operation)
}

fn ok(body: Bytes) -> HandlerResult {
    Ok(HttpResponse::json(StatusCode::OK, body))
}

async fn init(call: PublicCall<'_>) -> HandlerResult {
    let node = Arc::clone(&call.router.node);
    if call.head.method == Method::Get {
        return ok(line(&node.init_status()));
    }

    let request = strict::init(call.body()?)?;
    let keys = call.run(async move { node.initialize(request).await }).await.map_err(logged)?;

    // The body has no member for warnings, so they are sent in headers. An empty response serves
    // only to collect them.
    let mut empty = logical::Response::none();
    empty.warn_all(&keys.warnings);

    let mut response = ok(sys_json::init(&keys))?;
    response.add_warning_headers(&empty.warnings);
    Ok(response)
}

async fn unseal(call: PublicCall<'_>) -> HandlerResult {
    let node = Arc::clone(&call.router.node);
    let body = strict::unseal(call.body()?)?;
    let request = unseal_request(body, &node)?;

    let status = call.run(async move { node.unseal(request).await }).await.map_err(logged)?;
    Ok(sys_json::seal_status(&status, &call.router.shared.build))
}

fn unseal_request(body: strict::Unseal, node: &Node) -> Result<UnsealRequest, Error> {
    if body.reset {
        return Ok(UnsealRequest::Reset);
    }
    if body.key.is_empty() {
        let why = "'key' must be specified in request body as JSON, or 'reset' set to true";
        return Err(Error::invalid(why));
    }

    let key = decode_key(&body.key)?;
    // An uninitialized node returns its own error instead.
    if !UNSEAL_KEY_BYTES.contains(&key.expose().len()) && node.is_initialized() {
        return Err(Error::invalid("'key' must be a valid hex or base64 string"));
    }

    let seal = if body.seal.is_empty() { None } else { Some(body.seal) };
    Ok(UnsealRequest::Key { key, migrate: body.migrate, seal })
}

async fn health(call: PublicCall<'_>) -> HandlerResult {
    let query = call.head.query()?;
    let asks_for_vote = query.flag("voter")?.unwrap_or(false);
    let needs_contact = query.flag("contact")?.unwrap_or(false);
    let forwarder = &call.router.shared.forwarder;

    // With `contact=true`, a standby that has not reached the active node since its unseal reports
    // an outage, so that load balancers use the other nodes.
    let is_starting = needs_contact
        && call.router.must_forward()
        && forwarder.lacks_first_contact(&call.router.node).await;
    let mut node = call.router.node.health();
    if is_starting && call.router.node.outages().is_empty() {
        node.faults.push(Fault::NO_ACTIVE_NODE);
    }

    let is_voter = call.router.node.is_voter();
    let health = NodeHealth {
        is_clustered: is_voter.is_some(),
        is_voter: if asks_for_vote { is_voter } else { None },
        node: &node,
        is_disconnected: call.router.must_forward() && forwarder.is_unreachable(),
        is_connected: forwarder.is_connected(),
        answers_reads: call.router.node.reads_on_standby(),
        read_problem: call.router.node.standby_read_problem(),
        build: &call.router.shared.build,
    };
    health.response(&query, call.head.method)
}

async fn leader(call: PublicCall<'_>) -> HandlerResult {
    let leader = call.router.node.leader().await.map_err(logged)?;
    ok(sys_json::leader(
        &leader,
        call.router.node.storage_progress(),
        call.router.node.reads_on_standby(),
    ))
}

async fn bootstrap(call: PublicCall<'_>) -> HandlerResult {
    let node = Arc::clone(&call.router.node);
    let key = strict::bootstrap_key(call.body()?)?;
    let key = key.map(|key| decode_key(key.expose())).transpose()?;

    match call.run(async move { node.bootstrap(key).await }).await.map_err(logged)? {
        Some(progress) => ok(line(&serde_json::json!({ "data": progress }))),
        None => Ok(HttpResponse::empty(StatusCode::OK)),
    }
}

/// Lets this node join a cluster that the request names.
async fn join(call: PublicCall<'_>) -> HandlerResult {
    let node = Arc::clone(&call.router.node);
    let request = strict::join(call.body()?)?;
    let result = call.run(async move { node.join(&request).await }).await;
    ok(sys_json::joined(&result.map_err(logged)?))
}
