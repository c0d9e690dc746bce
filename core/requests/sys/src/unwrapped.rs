//! Parses a stored response when a client unwraps it, so that the node can audit the response and
//! wrap it again.

use std::{collections::BTreeMap, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use crypto::Secret;
use logical::{Auth, Data, LeaseTerms, Raw, Response, TokenType, Warnings};
use serde_json::Value;

#[cfg(test)]
mod tests;

/// Parses the stored JSON text of a wrapped response. Any other text becomes the body without
/// changes.
pub(crate) fn response(body: &Secret<String>) -> Response {
    match exact_json::parse_stored(body.expose().as_bytes()) {
        Ok(Value::Object(members)) if members.contains_key("lease_duration") => from_json(&members),
        _ => raw_response(body.expose()),
    }
}

fn from_json(members: &Data) -> Response {
    let raw = wrapped_raw(members);
    let data = match raw {
        Some(_) => None,
        None => members.get("data").and_then(Value::as_object).cloned(),
    };

    // A login that still needs MFA has only the requirement, and no token.
    let granted = members.get("auth").and_then(Value::as_object);
    let requirement = granted.and_then(|it| it.get("mfa_requirement")).filter(|it| !it.is_null());
    let token = if requirement.is_none() { granted.map(auth) } else { None };

    Response {
        mfa_requirement: requirement.cloned().map(Box::new),
        top_level_data: data.as_ref().is_some_and(|data| is_mirrored(data, members)),
        data,
        raw,
        lease: lease(members),
        lease_id: text(members.get("lease_id")),
        auth: token.map(Box::new),
        warnings: Warnings::received(texts(members.get("warnings")), None, None),
        mount_type: members.get("mount_type").and_then(Value::as_str).map(Box::from),
        unwrapped: true,
        ..Response::none()
    }
}

/// Reports whether the top level of a response repeats all fields of its data.
fn is_mirrored(data: &Data, top_level: &Data) -> bool {
    !data.is_empty() && data.keys().all(|name| top_level.contains_key(name))
}

fn lease(members: &Data) -> Option<LeaseTerms> {
    let ttl = seconds(members.get("lease_duration"));
    if ttl.is_zero() {
        return None;
    }
    Some(LeaseTerms { ttl, renewable: flag(members.get("renewable")), ..LeaseTerms::default() })
}

/// Returns the raw response that the top-level members describe, if any. The same members inside
/// `data` are ignored, because a client could forge them there.
fn wrapped_raw(members: &Data) -> Option<Box<Raw>> {
    let status = u16::try_from(members.get("http_status_code")?.as_u64()?).ok()?;
    let body = STANDARD.decode(members.get("http_raw_body")?.as_str()?).ok()?.into();
    Some(Box::new(Raw { status, content_type: text(members.get("http_content_type")), body }))
}

fn auth(members: &Data) -> Auth {
    let token_type = match members.get("token_type").and_then(Value::as_str) {
        Some("batch") => TokenType::Batch,
        Some(_) | None => TokenType::Service,
    };

    Auth {
        client_token: Secret::new(text(members.get("client_token"))),
        accessor: text(members.get("accessor")),
        token_policies: texts(members.get("token_policies")),
        identity_policies: texts(members.get("identity_policies")).into(),
        entity_only_refuses: false,
        metadata: members.get("metadata").and_then(Value::as_object).map(text_pairs),
        ttl: seconds(members.get("lease_duration")),
        renewable: flag(members.get("renewable")),
        entity_id: text(members.get("entity_id")),
        token_type,
        orphan: flag(members.get("orphan")),
        num_uses: members.get("num_uses").and_then(Value::as_i64).unwrap_or(0),
        // The JSON of a response does not contain the display name.
        display_name: String::new(),
    }
}

fn raw_response(body: &str) -> Response {
    let raw = Raw {
        status: 200,
        content_type: "application/json".to_owned(),
        body: Bytes::copy_from_slice(body.as_bytes()),
    };
    Response { raw: Some(Box::new(raw)), ..Response::none() }
}

fn flag(value: Option<&Value>) -> bool {
    value.and_then(Value::as_bool).unwrap_or(false)
}

fn seconds(value: Option<&Value>) -> Duration {
    Duration::from_secs(value.and_then(Value::as_u64).unwrap_or(0))
}

fn text(value: Option<&Value>) -> String {
    value.and_then(Value::as_str).unwrap_or_default().to_owned()
}

fn texts(value: Option<&Value>) -> Vec<String> {
    let all = value.and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
    all.iter().map(|item| text(Some(item))).collect()
}

fn text_pairs(object: &Data) -> BTreeMap<String, String> {
    object.iter().map(|(name, value)| (name.clone(), text(Some(value)))).collect()
}
