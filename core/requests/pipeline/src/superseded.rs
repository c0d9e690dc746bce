//! Requests to a *superseded* primary, which was away during a promotion.
//!
//! Its tokens and policies are outdated, so it serves only what operators need to demote or release
//! it: the endpoints that administer the cluster, and logins in the root namespace.

use activation::Active;
use logical::{PathAuth, Request, Result};
use mount::MountClass;

use crate::forward::is_administration;

/// The second step of a login with MFA.
const VALIDATE_MFA: &str = "sys/mfa/validate";

/// Fails if this primary is superseded, unless an operator needs the request.
pub(super) fn admit(active: &Active, request: &Request) -> Result<()> {
    match active.hold().check_not_superseded() {
        Err(_) if is_administration(active, request) || is_login(active, request) => Ok(()),
        checked => checked,
    }
}

/// Reports whether a request is a step of a login in the root namespace.
fn is_login(active: &Active, request: &Request) -> bool {
    if !request.namespace.is_root() {
        return false;
    }

    let Some((mount, path)) = active.namespaces.root().mounts.resolve(&request.path) else {
        return false;
    };
    let needs_no_token = mount.backend.endpoint(path, request.operation).auth == PathAuth::None;
    request.path == VALIDATE_MFA || (mount.class == MountClass::Auth && needs_no_token)
}
