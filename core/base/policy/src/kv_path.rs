//! Tells the two spellings of a path in KV version 2 apart.
//!
//! The `kv` commands name a secret `secret/app`. Requests and policies name it by its API path,
//! such as `secret/data/app`. All functions take the part of a path below the mount.
//!
//! The policy editor of the web UI checks rules on each keystroke, so it has a copy of
//! [`pattern_lacks_endpoint`]. `core/ui/tests/kv-paths.spec.ts` checks that both agree.

/// The first segments of the API paths of a secret.
const ENDPOINTS: [&str; 7] =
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
