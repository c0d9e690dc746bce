//! Tells the two spellings of a path in KV version 2 apart.
//!
//! The `kv` commands name a secret `secret/app`. Requests and policies name it by its API path,
//! such as `secret/data/app`. All functions take the part of a path below the mount.
//!
//! The policy editor of the web UI checks rules on each keystroke, so it has a copy of
//! [`pattern_lacks_endpoint`]. `core/ui/tests/kv-paths.spec.ts` checks that both agree.

use crate::{Capability, Spellings};

/// The first segments of the API paths of a secret, which are its *routes*.
pub const ENDPOINTS: [&str; 7] =
    ["data", "delete", "destroy", "detailed-metadata", "metadata", "subkeys", "undelete"];

/// The only API path that belongs to no secret.
const CONFIG: &str = "config";

/// The API path of a secret or folder, such as `data/app`.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct ApiPath<'p> {
    /// The first segment, such as `data`.
    pub endpoint: &'p str,
    /// The path as the `kv` commands take it, such as `app`.
    pub secret: &'p str,
}

impl<'p> ApiPath<'p> {
    /// Splits a path. Returns `None` unless it begins with an endpoint and a slash.
    pub fn parse(path: &'p str) -> Option<Self> {
        let (endpoint, secret) = path.split_once('/')?;
        ENDPOINTS.contains(&endpoint).then_some(Self { endpoint, secret })
    }

    /// Reports whether the endpoint does nothing but change versions of the secret.
    pub(crate) fn only_changes(&self) -> bool {
        matches!(self.endpoint, "delete" | "destroy" | "undelete")
    }

    /// Reports whether a request changes or destroys the secret through another endpoint than `data`.
    pub(crate) fn changes_secret(&self, capability: Capability) -> bool {
        use Capability::{Create, Delete, Patch, Update};

        let is_change = matches!(capability, Create | Update | Patch | Delete);
        self.only_changes() || (self.endpoint == "metadata" && is_change)
    }
}

/// Returns the spellings of a path below `mount`, for a check without the mounted engine.
pub fn spellings(mount: &str) -> Spellings {
    let kv_routes_after = Some(mount.matches('/').count());
    Spellings { kv_routes_after, keeps_final_slash: true, ..Spellings::default() }
}

/// Reports whether the pattern of a `deny` names secrets as the `kv` commands do, and so covers all
/// their routes. Such a pattern begins with neither an endpoint nor a wildcard.
pub fn names_secret(pattern: &str) -> bool {
    let first = pattern.split(['/', '*']).next().unwrap_or_default();
    // No API path lies below `config`, so `config/*` means a folder of secrets.
    let is_config =
        pattern.trim_end_matches('*').trim_end_matches('/') == CONFIG && !pattern.ends_with("/*");

    !(matches!(first, "" | "+") || ENDPOINTS.contains(&first) || is_config)
}

/// Reports whether a request to this path reaches no endpoint.
pub fn lacks_endpoint(path: &str) -> bool {
    path != CONFIG && !ENDPOINTS.contains(&path) && ApiPath::parse(path).is_none()
}

/// Reports whether the pattern of a rule names secrets, but matches none of their API paths.
pub fn pattern_lacks_endpoint(pattern: &str) -> bool {
    if pattern.is_empty() || pattern.starts_with('+') {
        return false;
    }

    let may_be_endpoint =
        |start: &str| CONFIG.starts_with(start) || ENDPOINTS.iter().any(|it| it.starts_with(start));
    lacks_endpoint(pattern) && !pattern.strip_suffix('*').is_some_and(may_be_endpoint)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_api_path_is_split_after_its_endpoint() {
        let expected = ApiPath { endpoint: "metadata", secret: "data/a" };
        assert_eq!(ApiPath::parse("metadata/data/a"), Some(expected));

        for path in ["data", "database/a", "config/a", "a/data/b", ""] {
            assert_eq!(ApiPath::parse(path), None, "{path}");
        }
    }

    #[test]
    fn a_deny_names_secrets_unless_it_begins_with_an_endpoint_or_a_wildcard() {
        for pattern in ["app", "app*", "a*/b", "database/*", "d*", "config/*", "config/db"] {
            assert!(names_secret(pattern), "{pattern}");
        }

        for pattern in ["", "*", "*/a", "+/a", "data", "data*", "data/a", "config", "config*"] {
            assert!(!names_secret(pattern), "{pattern}");
        }
    }

    #[test]
    fn a_pattern_needs_an_endpoint_or_a_wildcard_in_its_place() {
        for pattern in ["app", "app*", "app/+", "config/*", "database/*", "{{identity.entity.id}}"]
        {
            assert!(pattern_lacks_endpoint(pattern), "{pattern}");
        }

        for pattern in ["", "*", "+/app", "d*", "data", "data/*", "subkeys/a", "config", "conf*"] {
            assert!(!pattern_lacks_endpoint(pattern), "{pattern}");
        }
    }
}
