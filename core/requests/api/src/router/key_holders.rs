//! Access to `sys/rekey`, `sys/rekey-recovery-key` and `sys/generate-root`.
//!
//! These endpoints need only unseal keys or recovery keys. By default, a listener also demands a
//! token that the policies allow, as Vault 2 does. The node checks the token.

use http::header::AUTHORIZATION;
use logical::{Code, Error, Flag, Reason};
use node::has_flag;

use super::Router;
use crate::decode::RequestHead;

/// Prefix with which a standby forwards the path of a request that needs a token. An older active
/// node would ignore a header and skip the check, but it refuses an unknown path.
pub(crate) const TOKEN_PREFIX: &str = "/token-required";

impl Router {
    /// Reports whether the client's listener demands a token for an endpoint that needs only keys.
    pub(crate) fn demands_token(&self, head: &RequestHead<'_>) -> bool {
        if self.is_cluster_port() {
            head.parts.uri.path().starts_with(TOKEN_PREFIX)
        } else {
            self.error_without_token(head.path).is_some()
        }
    }

    /// Rejects a request without a token if the listener demands one. The error is the one with which
    /// OpenBao reports a disabled endpoint.
    pub(crate) fn check_token_is_sent(&self, head: &RequestHead<'_>) -> Result<(), Error> {
        let has = |name: &str| head.parts.headers.get(name).is_some_and(|value| !value.is_empty());
        match self.error_without_token(head.path) {
            Some(error) if !has("x-vault-token") && !has(AUTHORIZATION.as_str()) => Err(error),
            Some(_) | None => Ok(()),
        }
    }

    /// Returns the error for a request to this path that has no token. Returns `None` unless this
    /// listener demands a token for an endpoint that needs only keys.
    fn error_without_token(&self, path: &str) -> Option<Error> {
        let needs_token = (self.settings.disable_rekey && has_flag(path, Flag::Rekey))
            || (self.settings.disable_generate_root && has_flag(path, Flag::GenerateRoot));
        if !needs_token {
            return None;
        }

        Some(if path.starts_with("sys/rekey-recovery-key/") {
            Error::new(Code::UnsupportedPath, "unsupported path")
                .with_reason(Reason::UnsupportedPath)
        } else {
            Error::new(Code::UnsupportedOperation, "unsupported operation")
        })
    }
}
