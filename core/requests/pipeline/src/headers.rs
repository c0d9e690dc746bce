//! The mount settings `passthrough_request_headers` and `allowed_response_headers`. They do not
//! limit the backends that belong to the server.

use std::{mem, sync::Arc};

use activation::NamespaceState;
use logical::{
    CAN_CONFIRM_HEADER, Error, ErrorDetails, MARKERS, POLICY_OVERRIDE_HEADER, PREVIEW_HEADER,
    Request, Response,
};
use mount::{Mount, Scope};

use crate::stages::{Identified, Received};

/// Headers that only the HTTP layer sets. A second value would corrupt the response.
const RESERVED: [&str; 8] = [
    "connection",
    "content-length",
    "content-type",
    "keep-alive",
    "proxy-connection",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// Headers that the raw response of an external plugin or of the OIDC provider may always have.
const ALLOWED_IN_RAW: &[&str] = &["cache-control", "pragma", "www-authenticate"];

/// Moves the headers that the engine may not see out of a request. Audit devices still get them.
pub(crate) fn withhold(namespace: Arc<NamespaceState>, mut request: Request) -> Received {
    let withheld_headers = match namespace.mounts.resolve(&request.path) {
        Some((mount, _)) if mount.scope == Scope::Barrier => Vec::new(),
        Some((mount, _)) => take_withheld(&mount, &mut request),
        None => mem::take(&mut request.headers),
    };
    Received { request, withheld_headers, namespace, remote: None }
}

/// Leaves only the headers in a request that the backend of a mount may see. Returns the others.
fn take_withheld(mount: &Mount, request: &mut Request) -> Vec<(String, String)> {
    let named = mount.record.config.passthrough_request_headers.as_slice();
    let may_ask_to_confirm = mount.builtin || !mount.backend.rotated_credentials().is_empty();

    let mut withheld = mem::take(&mut request.headers);
    let passing = withheld.extract_if(.., |(name, _)| {
        contains_name(named, name)
            || (may_ask_to_confirm && name == CAN_CONFIRM_HEADER)
            || (mount.record.is_external && name == POLICY_OVERRIDE_HEADER)
            || (!mount.record.is_external && MARKERS.contains(&name.as_str()))
    });
    request.headers = passing.collect();
    withheld
}

/// Rejects a preview before it spends a use of its token. A *preview* is a request with which a
/// client only fetches facts for a question to its user. The error is that of an invalid token,
/// because nobody may test a limited token without spending a use.
pub(super) fn preview_refusal(identified: &Identified<'_>) -> Option<Error> {
    let routed = &identified.routed;
    let is_counted = identified.caller()?.num_uses != 0 && !routed.is_open();
    if is_counted && routed.all_headers().any(|(name, _)| name == PREVIEW_HEADER) {
        return Some(Error::invalid_token());
    }
    None
}

/// Removes the headers from a response that the mount does not allow.
pub(crate) fn filter_response(mount: &Mount, response: &mut Response) {
    if response.headers.is_empty() || mount.scope == Scope::Barrier {
        return;
    }

    let allowed = &mount.record.config.allowed_response_headers;
    let is_trusted = mount.record.is_external || mount.builtin;
    let always = if is_trusted && response.raw.is_some() { ALLOWED_IN_RAW } else { &[] };
    response.headers.retain(|name, _| {
        (contains_name(allowed, name) || contains_name(always, name))
            && !contains_name(&RESERVED, name)
    });
}

/// Rejects a plugin's redirect, unless the mount allows `Location`. A client would send its token or
/// password to any host that the plugin names.
pub(super) fn redirect_refusal(mount: &Mount, response: &Response) -> Option<Error> {
    let is_redirect = response.raw.as_ref().is_some_and(|raw| raw.status == 307)
        && response.headers.keys().any(|name| name.eq_ignore_ascii_case("location"));
    let is_allowed = contains_name(&mount.record.config.allowed_response_headers, "location");
    if !mount.record.is_external || !is_redirect || is_allowed {
        return None;
    }

    Some(Error::invalid(
        "the plugin has handled the request, but its redirect is withheld, because it could send \
         your credentials to another host; to allow it, add Location to the mount's \
         allowed_response_headers",
    ))
}

/// Removes the headers from a plugin's error that the mount does not allow.
pub(super) fn filter_error(mount: &Mount, details: &mut ErrorDetails) {
    let allowed = &mount.record.config.allowed_response_headers;
    details
        .headers
        .retain(|name, _| contains_name(allowed, name) && !contains_name(&RESERVED, name));
}

fn contains_name(names: &[impl AsRef<str>], name: &str) -> bool {
    names.iter().any(|it| it.as_ref().eq_ignore_ascii_case(name))
}
