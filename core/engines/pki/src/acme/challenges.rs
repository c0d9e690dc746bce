//! Authorizations and their challenges (RFC 8555, section 7.5).

use sdk::{Data, Reply};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    identifier::Identifier,
    jws::thumbprint,
    orders::{Order, Status},
    problem::{Cause, Problem, Result, set},
    protocol::{Signed, document},
    validation::{Method, Validation},
};
use crate::x509::format_time;

/// The state of one identifier of an order. Its ID is `<order ID>.<index>`.
#[derive(Deserialize, Serialize)]
pub(super) struct Authorization {
    pub(super) identifier: Identifier,
    /// The token of all its challenges.
    token: String,
    /// The result of the only challenge that the client has started.
    attempt: Option<Attempt>,
    is_deactivated: bool,
}

#[derive(Deserialize, Serialize)]
struct Attempt {
    method: Method,
    /// Unix seconds.
    time: i64,
    problem: Option<Problem>,
}

#[derive(Deserialize)]
struct Update {
    status: String,
}

impl Authorization {
    pub(super) fn new(identifier: Identifier) -> Self {
        let token = jose::base64url(&crypto::random::bytes::<24>());
        Self { identifier, token, attempt: None, is_deactivated: false }
    }

    /// Returns an imported authorization, which another server has verified at `time`.
    pub(super) fn verified(identifier: Identifier, time: i64) -> Self {
        let method = if identifier.is_wildcard() { Method::Dns } else { Method::Http };
        Self { attempt: Some(Attempt { method, time, problem: None }), ..Self::new(identifier) }
    }

    pub(super) fn status(&self, is_expired: bool) -> Status {
        match &self.attempt {
            Some(Attempt { problem: Some(_), .. }) => Status::Invalid,
            _ if self.is_deactivated => Status::Deactivated,
            _ if is_expired => Status::Expired,
            Some(_) => Status::Valid,
            None => Status::Pending,
        }
    }

    /// Returns the reason for which the challenge has failed.
    pub(super) fn problem(&self) -> Option<&Problem> {
        self.attempt.as_ref()?.problem.as_ref()
    }

    /// Returns the methods that can prove control of the identifier.
    fn methods(&self) -> &'static [Method] {
        match self.identifier {
            Identifier::Ip(_) => &[Method::Http],
            // One web server does not prove control of all names in a domain.
            Identifier::Dns(_) if self.identifier.is_wildcard() => &[Method::Dns],
            Identifier::Dns(_) => &[Method::Http, Method::Dns],
        }
    }

    fn challenge(&self, request: &Signed<'_>, id: &str, method: Method) -> Value {
        let mut body = json!({
            "type": method.name(),
            "url": request.directory.url(&format!("challenge/{id}/{}", method.name())),
            "token": self.token,
            "status": Status::Pending,
        });

        match self.attempt.as_ref().filter(|attempt| attempt.method == method) {
            Some(Attempt { problem: Some(problem), .. }) => {
                set(&mut body, "status", Status::Invalid);
                set(&mut body, "error", problem.to_json());
            }
            Some(Attempt { time, .. }) => {
                set(&mut body, "status", Status::Valid);
                set(&mut body, "validated", format_time(*time));
            }
            None => {}
        }
        body
    }
}

/// Handles `authorization/:auth_id`.
pub(super) async fn authorization(request: &Signed<'_>, id: &str) -> Result<Reply> {
    let mut order = load_order(request, id).await?;
    let expires = order.expires;
    let found = find(&mut order, id)?;

    let is_update = !request.message.is_read();
    if is_update {
        if request.message.payload::<Update>()?.status != "deactivated" {
            return Cause::Malformed.fail("a client can set the status only to deactivated");
        }
        found.is_deactivated = true;
    }

    // After an attempt, the response shows only the attempted challenge.
    let is_shown = |method: &&Method| found.attempt.as_ref().is_none_or(|it| it.method == **method);
    let methods = found.methods().iter().filter(is_shown);
    let body = json!({
        "identifier": found.identifier.base(),
        "wildcard": found.identifier.is_wildcard(),
        "status": found.status(request.now() >= expires),
        "expires": format_time(expires),
        "challenges": methods.map(|it| found.challenge(request, id, *it)).collect::<Value>(),
    });

    if is_update {
        order.save(request.cx.view)?;
    }
    Ok(document(200, &body))
}

/// Handles `challenge/:auth_id/:challenge_type`. A request with a payload verifies the challenge,
/// if the authorization is still pending.
pub(super) async fn challenge(request: &Signed<'_>, id: &str, name: &str) -> Result<Reply> {
    let mut order = load_order(request, id).await?;
    let is_expired = request.now() >= order.expires;
    let found = find(&mut order, id)?;
    let Some(method) = found.methods().iter().copied().find(|it| it.name() == name) else {
        return Cause::Malformed.fail("the authorization has no challenge of this type");
    };

    let starts = !request.message.is_read() && found.status(is_expired) == Status::Pending;
    if starts {
        // The payload must be a JSON object, but its content has no meaning.
        request.message.payload::<Data>()?;
        let problem = verify(request, found, method).await?;
        found.attempt = Some(Attempt { method, time: request.now(), problem });
    }

    let body = found.challenge(request, id, method);
    if starts {
        order.save(request.cx.view)?;
    }

    let parent = request.directory.url(&format!("authorization/{id}"));
    Ok(document(200, &body).with_header("Link", format!("<{parent}>;rel=\"up\"")))
}

/// Verifies a challenge, and returns the reason if it fails.
async fn verify(
    request: &Signed<'_>,
    authorization: &Authorization,
    method: Method,
) -> Result<Option<Problem>> {
    let config = &request.directory.config;
    let token = &authorization.token;
    let validation = Validation {
        identifier: authorization.identifier.base(),
        token,
        key_authorization: format!("{token}.{}", thumbprint(&request.key)),
        dns_server: config.resolver()?,
        addresses: config.address_rules()?,
    };

    // The inner `Err` is a rate limit. The inner `Ok` has the problem of a failed challenge.
    let running = async {
        match request.state.validations.admit(token, request.cx.request.peer.address.ip()) {
            Ok(_permit) => Ok(Ok(validation.run(method).await.err())),
            Err(reason) => Ok(Err(reason)),
        }
    };
    // `once` keeps the result, so a rerun of the handler does not contact the client's server
    // again.
    match &*request.cx.once(validation.key_authorization.clone(), running).await? {
        Ok(problem) => Ok(problem.clone()),
        Err(reason) => Cause::RateLimited.fail(format!("{reason}; try again later")),
    }
}

/// Reads the order of the authorization with the ID `<order ID>.<index>`.
async fn load_order(request: &Signed<'_>, id: &str) -> Result<Order> {
    Order::load(request, id.split_once('.').map_or(id, |(order_id, _)| order_id)).await
}

fn find<'a>(order: &'a mut Order, id: &str) -> Result<&'a mut Authorization> {
    let index = id.split_once('.').and_then(|(_, index)| index.parse::<usize>().ok());
    let found = index.and_then(|index| order.authorizations.get_mut(index));
    Ok(found.ok_or_else(|| Cause::Malformed.problem("the authorization does not exist"))?)
}
