//! The checks that the HTTP layer makes before it parses a request: rate limits and CORS.

use std::{net::IpAddr, sync::Arc};

use activation::active::{Active, namespaces::NamespaceState};
use audit::{AuditedRequest, AuditedResult, Permission};
use futures_util::future::BoxFuture;
use logical::{Code, Error, Namespace, Operation, PathAuth, Request, Result};
use mount::TransactionView;
use pipeline::{
    locate::{self, counted_path},
    quota_repair, role,
};
use quota::{Kind, Place, RateDecision};
use sys::Cors;

use crate::Node;

/// A request whose body is not parsed yet.
#[derive(Clone, Copy)]
pub struct Unparsed<'a> {
    /// Namespace that the header names.
    pub namespace: &'a Namespace,
    /// Path of the request, which may begin with further namespaces.
    pub path: &'a str,
    /// Whether the request is a list or a scan.
    pub lists: bool,
    /// Address of the client.
    pub client: IpAddr,
    /// Decodes the request, with its body if the argument is true. Returns `None` if it is invalid.
    pub decode: &'a (dyn Fn(bool) -> Result<Option<Request>> + Send + Sync),
}

/// The result of counting a request against a rate limit.
pub struct RateOutcome {
    /// State of the client's rate, if responses are to show it.
    pub shown: Option<RateDecision>,
    /// Error for a client that has exceeded the rate.
    pub refusal: Option<Error>,
}

impl Node {
    /// Reports whether this node is active, and has a rate limit.
    pub fn has_rate_limits(&self) -> bool {
        let state = self.facts.state.load();
        state.active().is_some_and(|it| it.namespaces.shared.quotas.has_any(Kind::RateLimit))
    }

    /// Counts a request against its rate limit. Returns `None` if no limit applies.
    pub fn limit_rate<'a>(
        &'a self,
        request: Unparsed<'a>,
    ) -> BoxFuture<'a, Result<Option<RateOutcome>>> {
        Box::pin(async move {
            match self.facts.state.load_full().active() {
                Some(active) => limit_rate(active, request).await,
                None => Ok(None),
            }
        })
    }

    /// Returns the settings for requests from web pages. Returns `None` if CORS is disabled, or if
    /// this node is not active.
    pub fn cors(&self) -> BoxFuture<'_, Result<Option<Arc<Cors>>>> {
        Box::pin(async move {
            let state = self.facts.state.load_full();
            let Some(transaction) = state.active().map(|active| active.begin()) else {
                return Ok(None);
            };
            Cors::read(&TransactionView(&transaction)).await
        })
    }
}

async fn limit_rate(active: &Active, request: Unparsed<'_>) -> Result<Option<RateOutcome>> {
    let (namespace, path) = match active.locate(request.namespace, request.path).await {
        // The name of an unknown namespace must not evade the global quota.
        Err(error) if error.code == Code::NotFound => (Arc::clone(active.namespaces.root()), ""),
        located => located?,
    };
    let namespace = locate::foresee(active, namespace, path, request.decode).await?;
    let path = &*counted_path(path, request.lists);
    let (quotas, config) = (&namespace.quotas.all, namespace.quotas.all.config());
    if config.exempts(&namespace.namespace.path, path) {
        return Ok(None);
    }
    let role = match role::matters(&namespace, Kind::RateLimit, path) {
        true => login_role(active, &namespace, path, request).await?,
        false => String::new(),
    };
    let find = |place: &Place<'_>| quotas.find(Kind::RateLimit, place);
    let quota = namespace.quotas.at(path, &role, find);
    let Some(decision) = quota.and_then(|quota| quotas.count_request(&quota, request.client))
    else {
        return Ok(None);
    };
    if decision.retry_after.is_some()
        && namespace.namespace.is_root()
        && path.starts_with("sys/quotas/")
        && let Some(bare) = (request.decode)(false)?
        && Box::pin(quota_repair::is_authorized(active, bare)).await.unwrap_or(false)
    {
        return Ok(None);
    }
    let refusal = decision.retry_after.map(|_| {
        let text = format!("request path \"{}\": rate limit quota exceeded", request.path);
        Error::new(Code::RateLimited, text)
    });
    if let Some(error) = refusal.as_ref().filter(|_| config.audits)
        && let Some(mut bare) = (request.decode)(false)?
    {
        if !path.is_empty() {
            (bare.namespace, bare.path) = (namespace.namespace.clone(), path.to_owned());
        }
        // The request is refused anyway, and the broker logs the failure of a device.
        let _ = audit_refusal(active, &bare, error).await;
    }
    Ok(Some(RateOutcome { shown: config.sends_headers.then_some(decision), refusal }))
}

async fn login_role(
    active: &Active,
    namespace: &NamespaceState,
    path: &str,
    request: Unparsed<'_>,
) -> Result<String> {
    let Some((mount, path)) = namespace.mounts.resolve(path) else { return Ok(String::new()) };
    let needs_no_token = mount.backend.endpoint(path, Operation::Update).auth == PathAuth::None;
    let decoded = if needs_no_token { (request.decode)(true)? } else { None };
    let Some(decoded) = decoded else { return Ok(String::new()) };
    let transaction = active.begin();
    role::of_login(&mount, path, &decoded, &namespace.view(&transaction)).await
}

async fn audit_refusal(active: &Active, request: &Request, error: &Error) -> Result<()> {
    let info = AuditedRequest {
        request,
        withheld_headers: &[],
        parent: None,
        operation: request.operation,
        caller: None,
        mount: None,
        permission: Permission::Unidentified,
    };
    let trail = active.audit.open(&info, Some(error)).await?;
    trail.close(&info, &AuditedResult { result: Err(error), issued_to: "", mfa: None }).await
}
