//! The requests that a standby may answer.

use logical::{Flag, Operation, Request, Writes};
use replication::Roles;

use crate::stages::Target;

/// Header with which a client asks a performance secondary to wait for a write.
const INDEX: &str = "x-vault-index";

/// Reports whether a standby may answer a request, as far as this is clear without its endpoint.
pub(super) fn allows_request(request: &Request, roles: Roles) -> bool {
    request.operation != Operation::Help
        && request.wrap.is_none()
        && request.upload.is_none()
        && request.body.is_none()
        && !(roles.is_performance_secondary() && request.header(INDEX).is_some())
}

/// Reports whether a standby may call an endpoint.
pub(super) fn allows_target(target: &Target<'_>) -> bool {
    let Target { mount, endpoint, .. } = target;
    // The HTTP layer of a standby adds neither a binary body nor the headers that a mount names.
    // The built-in mounts name headers as in Vault, but the endpoints here do not use them.
    let has_all_input = endpoint.body.is_none()
        && (mount.builtin || mount.record.config.passthrough_request_headers.is_empty());
    endpoint.writes == Writes::Nothing
        && !endpoint.takes_wrapping_token
        && has_all_input
        && endpoint.flags.contains(&Flag::OnStandbys)
}
