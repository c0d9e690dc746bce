//! Response wrapping: decides which responses are wrapped, and stores them.

use access::WrapRequest;
use activation::Active;
use base64::{Engine, engine::general_purpose::STANDARD};
use logical::{
    Data, Envelope, Error, Operation, Outcome, PathAuth, Raw, Reason, Response, Result, View,
    Warning, Wrap, WrapFormat,
};

use crate::stages::Authorized;

const WRAPPED_MFA: &str = "The wrapped response has no token, because this login requires MFA. \
                           Unwrap it, and send the code to sys/mfa/validate.";

/// Stores the response and returns a wrapping token instead, if the client or the backend asks
/// for that.
pub(super) async fn wrap(
    active: &Active,
    authorized: &Authorized<'_>,
    view: &dyn View,
    mut response: Response,
) -> Result<Response> {
    let identified = &authorized.identified;
    let request = identified.routed.request;
    let Some(wrap) = options(request.wrap, &response) else { return Ok(response) };
    if !should_wrap(authorized, &response)? {
        return Ok(response);
    }

    if let Some(raw) = response.raw.take() {
        // Unwrapping reads these members at the top level, where no client can put them.
        response.data = Some(raw_members(&raw));
        response.top_level_data = true;
    }
    let envelope = Envelope { request_id: &request.id, response: &response };
    let body = serde_json::to_string(&envelope).map_err(Error::internal)?;

    let accessor = response.auth.as_ref().map(|auth| auth.accessor.as_str());
    let request = WrapRequest {
        body: &body,
        // An unwrapped response no longer tells whether it was encrypted.
        is_locked: response.unlocks_secret || response.unwrapped,
        path: &request.path,
        wrap,
        wrapped_accessor: accessor.or(response.data_accessor.as_deref()).unwrap_or_default(),
        address: &active.address,
        now: identified.now,
    };
    let info = identified.namespace().access.wrapping.wrap(view, request).await?;

    // The handler's warnings stay hidden, also those for the header, because they describe the result.
    let mut outer = Response::none();
    if response.mfa_requirement.is_some() {
        outer.warn(Warning::in_body(WRAPPED_MFA).with_reason(Reason::MfaRequired));
    }
    // The client that has sent the parameters does not see the wrapped warning about them.
    if let Some(text) = response.warnings.find(Reason::IgnoredParameters) {
        outer.warn(Warning::in_body(text.to_owned()).with_reason(Reason::IgnoredParameters));
    }
    Ok(Response {
        wrap_info: Some(Box::new(info)),
        mount_type: Some("".into()),
        awaited_revocation: response.awaited_revocation,
        awaited_intent: response.awaited_intent,
        ..outer
    })
}

/// Combines the options of the client and of the backend. The shorter TTL applies.
fn options(asked: Option<Wrap>, response: &Response) -> Option<Wrap> {
    let forced = response.forced_wrap.as_deref().copied();
    let asked = asked.filter(|wrap| !wrap.ttl.is_zero());
    let forced = forced.filter(|wrap| !wrap.ttl.is_zero());

    match (asked, forced) {
        (Some(asked), Some(forced)) => Some(Wrap {
            ttl: asked.ttl.min(forced.ttl),
            format: if forced.format == WrapFormat::Jwt { forced.format } else { asked.format },
        }),
        (only, None) | (None, only) => only,
    }
}

/// Reports whether a response is wrapped when its client asks for that. Fails if a policy requires
/// wrapping of a snapshot.
fn should_wrap(authorized: &Authorized<'_>, response: &Response) -> Result<bool> {
    let Authorized { target, operation, grant, .. } = authorized;
    let is_required = grant.requires_wrapping();
    if response.archive.is_some() && is_required {
        return Err(Error::invalid(
            "a policy requires response wrapping, but a snapshot cannot be wrapped; allow this \
             path in a rule without min_wrapping_ttl and max_wrapping_ttl",
        ));
    }

    if response.is_empty()
        || matches!(response.outcome, Outcome::Accepted | Outcome::NotFound)
        || response.archive.is_some()
        || response.wrap_info.is_some()
        || *operation == Operation::Help
    {
        return Ok(false);
    }

    if let Some(raw) = &response.raw {
        // The status of a plugin does not tell whether its body has a secret.
        if target.endpoint.is_external {
            return Ok(true);
        }
        // Anonymous clients must not fill the storage with copies of a CRL.
        let is_private = target.endpoint.auth != PathAuth::None && !raw.body.is_empty();
        return Ok(raw.status < 400 && (is_required || is_private));
    }

    if response.outcome == Outcome::Found {
        return Ok(true);
    }
    // A list without `keys` is wrapped only if a policy requires that, and it has other data.
    if operation.lists() {
        let Some(data) = &response.data else { return Ok(false) };
        return Ok(data.contains_key("keys") || (is_required && !data.is_empty()));
    }
    Ok(is_required || !response.only_data)
}

/// Returns the members with which Vault describes a raw response.
fn raw_members(raw: &Raw) -> Data {
    let mut members = Data::new();
    members.insert("http_status_code".to_owned(), raw.status.into());
    members.insert("http_content_type".to_owned(), raw.content_type.clone().into());
    members.insert("http_raw_body".to_owned(), STANDARD.encode(&raw.body).into());
    members
}
