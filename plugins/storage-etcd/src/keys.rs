//! Names of entries and locks in etcd.
//!
//! With the setting `path = "/vault/"`, the entry `core/keyring` has the etcd key
//! `/vault/core/keyring`, as in Vault. The lock `core/lock` has the etcd key `/vault//core/lock`.
//! No entry has an empty segment, so locks never collide with entries.

/// Converts storage keys of the server to etcd keys.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Keys {
    /// Prefix of all etcd keys. It begins and ends with `/`.
    root: String,
}

impl Keys {
    /// Creates the mapping to etcd keys below the setting `path`. Removes superfluous slashes, as
    /// Vault does.
    pub(crate) fn new(path: &str) -> Self {
        let segments = path.split('/').filter(|segment| !segment.is_empty());
        Self { root: segments.fold("/".to_owned(), |root, segment| root + segment + "/") }
    }

    /// Returns the prefix of all etcd keys.
    pub(crate) fn root(&self) -> &str {
        &self.root
    }

    /// Returns the etcd key of an entry, or the etcd prefix of a folder.
    pub(crate) fn entry(&self, key: &str) -> String {
        format!("{}{key}", self.root)
    }

    /// Returns the etcd key of a lock.
    pub(crate) fn lock(&self, key: &str) -> String {
        format!("{}/{key}", self.root)
    }
}

#[cfg(test)]
mod tests {
    use super::Keys;

    fn check(path: &str, root: &str) {
        assert_eq!(Keys::new(path).root(), root, "{path:?}");
    }

    #[test]
    fn paths_are_normalized() {
        check("/vault/", "/vault/");
        check("vault", "/vault/");
        check("//a//b", "/a/b/");
        check("/", "/");
        check("", "/");
    }
}
