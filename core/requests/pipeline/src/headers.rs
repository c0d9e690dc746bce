//! The mount settings `passthrough_request_headers` and `allowed_response_headers`. They do not
//! limit the backends that belong to the server.

use std::sync::Arc;

use activation::active::namespaces::NamespaceState;
use logical::{
    CAN_CONFIRM_HEADER, Error, ErrorDetails, IGNORED_HEADER, POLICY_OVERRIDE_HEADER,
    PREVIEW_HEADER, Request, Response, UNUSED_HEADER,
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
const OF_RAW: &[&str] = &["cache-control", "pragma", "www-authenticate"];

/// Moves the headers that the engine may not see out of a request. Audit devices still get them.
pub(crate) fn withhold(namespace: Arc<NamespaceState>, mut request: Request) -> Received {
    let found = namespace.mounts.resolve(&request.path);
    let named = match &found {
        Some((mount, _)) if mount.scope == Scope::Barrier => {
            return Received { request, withheld_headers: Vec::new(), namespace, remote: None };
        }
        Some((mount, _)) => mount.record.config.passthrough_request_headers.as_slice(),
        None => &[],
    };
    let may_ask = found
        .as_ref()
        .is_some_and(|(mount, _)| mount.builtin || !mount.backend.rotated_credentials().is_empty());
    let is_external = found.as_ref().is_some_and(|(mount, _)| mount.record.is_external);
    let passes = |name: &str| {
        has(named, name)
            || (may_ask && name == CAN_CONFIRM_HEADER)
            || (is_external && name == POLICY_OVERRIDE_HEADER)
    };
    let mut withheld_headers = std::mem::take(&mut request.headers);
    request.headers = withheld_headers.extract_if(.., |(name, _)| passes(name.as_str())).collect();
    Received { request, withheld_headers, namespace, remote: None }
}

/// Rejects a preview before it spends a use of its token. The error is that of an invalid token,
/// because nobody may test a limited token without spending a use.
pub(super) fn preview_refusal(identified: &Identified<'_>) -> Option<Error> {
    let routed = &identified.routed;
    let is_counted = identified.caller()?.num_uses != 0 && !routed.is_open();
    let mut headers = routed.request.headers.iter().chain(routed.withheld_headers);
    (is_counted && headers.any(|(name, _)| name == PREVIEW_HEADER)).then(Error::invalid_token)
}

/// Removes the headers from a response that the mount does not allow.
pub(crate) fn filter_response(mount: &Mount, response: &mut Response) {
    if !response.headers.is_empty() && mount.scope != Scope::Barrier {
        let allowed = &mount.record.config.allowed_response_headers;
        let is_trusted = mount.record.is_external || mount.builtin;
        let always = match &response.raw {
            Some(_) if is_trusted => OF_RAW,
            None if !mount.record.is_external => &[IGNORED_HEADER, UNUSED_HEADER],
            _ => &[],
        };
        response
            .headers
            .retain(|name, _| (has(allowed, name) || has(always, name)) && !has(&RESERVED, name));
    }
}

/// Rejects a plugin's redirect, unless the mount allows `Location`. A client would send its token or
/// password to any host that the plugin names.
pub(super) fn redirect_refusal(mount: &Mount, response: &Response) -> Option<Error> {
    let is_redirect = response.raw.as_ref().is_some_and(|raw| raw.status == 307)
        && response.headers.keys().any(|name| name.eq_ignore_ascii_case("location"));
    let is_allowed = has(&mount.record.config.allowed_response_headers, "location");
    (mount.record.is_external && is_redirect && !is_allowed).then(|| {
        Error::invalid(
            "the plugin has handled the request, but its redirect is withheld, because it could \
             send your credentials to another host; to allow it, add Location to the mount's \
             allowed_response_headers",
        )
    })
}

/// Removes the headers from a plugin's error that the mount does not allow.
pub(super) fn filter_error(mount: &Mount, details: &mut ErrorDetails) {
    let allowed = &mount.record.config.allowed_response_headers;
    details.headers.retain(|name, _| has(allowed, name) && !has(&RESERVED, name));
}

fn has(names: &[impl AsRef<str>], name: &str) -> bool {
    names.iter().any(|it| it.as_ref().eq_ignore_ascii_case(name))
}
