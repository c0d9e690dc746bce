//! Decides whether the policies of a token allow a request.

use crate::{AccessRequest, Acl, Grant, PathAuth, Spellings};

/// Authorization decision about a request, as returned by [`decide`].
#[derive(Clone, Debug)]
pub enum Decision {
    /// The request is allowed. The grant proves it to the engine.
    Granted(Grant),
    /// The request is not allowed.
    Denied,
}

impl Decision {
    /// Returns the proof of authorization, or `None` if the request is denied.
    pub fn granted(self) -> Option<Grant> {
        match self {
            Self::Granted(grant) => Some(grant),
            Self::Denied => None,
        }
    }
}

/// Decides whether a request is allowed. Nothing else creates a [`Grant`].
///
/// `acl` contains the policies of the request's token, and is `None` without a valid token.
pub fn decide(acl: Option<&Acl>, request: &AccessRequest<'_>) -> Decision {
    decide_spellings(acl, request, &Spellings::default())
}

/// Decides like [`decide`], for a request whose path has further spellings.
pub fn decide_spellings(
    acl: Option<&Acl>,
    request: &AccessRequest<'_>,
    spellings: &Spellings,
) -> Decision {
    match (request.auth, acl) {
        (PathAuth::None, _) => Decision::Granted(Grant::unauthenticated()),
        (_, Some(acl)) => {
            acl.evaluate(request, spellings).map_or(Decision::Denied, Decision::Granted)
        }
        (_, None) => Decision::Denied,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Map;

    use super::*;
    use crate::{Capability, Verbatim};

    #[test]
    fn only_unauthenticated_paths_need_no_policy() {
        let nothing = Acl::new(&[]);
        for (auth, allowed) in
            [(PathAuth::None, true), (PathAuth::Token, false), (PathAuth::Sudo, false)]
        {
            let request = AccessRequest {
                path: "sys/health",
                capability: Capability::Read,
                auth,
                parameters: &Map::new(),
                endpoint: &Verbatim,
                wrap_ttl: None,
            };
            for acl in [None, Some(&nothing)] {
                assert_eq!(decide(acl, &request).granted().is_some(), allowed, "{auth:?}");
            }
        }
    }
}
