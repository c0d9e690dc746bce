//! The arguments of the SQL statement that applies a storage batch.

use std::collections::BTreeMap;

use plugin_api::{Check, Write};
use tokio_postgres::types::ToSql;

use crate::query::Query;

/// Splits a key into the columns `path` and `key`: the folder, which begins and ends in `/`, and
/// the name.
pub(crate) fn split(key: &str) -> (String, &str) {
    let (folder, name) = key.split_at(key.rfind('/').map_or(0, |at| at + 1));
    (format!("/{folder}"), name)
}

/// Returns the parent of a folder for the column `parent_path`, which must not be null.
fn parent(path: &str) -> &str {
    let folder = path.strip_suffix('/').unwrap_or(path);
    folder.rfind('/').and_then(|at| folder.get(..=at)).unwrap_or_default()
}

/// A storage batch as SQL arguments, with one array for each column.
#[derive(Default)]
pub(crate) struct Batch<'a> {
    check_paths: Vec<String>,
    check_keys: Vec<&'a str>,
    check_versions: Vec<Option<&'a [u8]>>,
    put_parents: Vec<String>,
    put_paths: Vec<String>,
    put_keys: Vec<&'a str>,
    put_values: Vec<&'a [u8]>,
    deleted_paths: Vec<String>,
    deleted_keys: Vec<&'a str>,
}

impl<'a> Batch<'a> {
    pub(crate) fn new(checks: &'a [Check], writes: &'a [Write]) -> Self {
        let mut batch = Self::default();
        for check in checks {
            batch.add_check(check);
        }

        // The last write of a key counts. All batches write in the order of their keys, which
        // prevents most deadlocks.
        let last_writes: BTreeMap<&str, &Write> =
            writes.iter().map(|write| (write.key(), write)).collect();
        for write in last_writes.into_values() {
            batch.add_write(write);
        }
        batch
    }

    fn add_check(&mut self, check: &'a Check) {
        let (path, name) = split(check.key());
        self.check_paths.push(path);
        self.check_keys.push(name);
        self.check_versions.push(match check {
            Check::Absent(_) => None,
            Check::VersionIs(_, version) => Some(version.as_bytes()),
        });
    }

    fn add_write(&mut self, write: &'a Write) {
        let (path, name) = split(write.key());
        match write {
            Write::Put(_, value) => {
                self.put_parents.push(parent(&path).to_owned());
                self.put_paths.push(path);
                self.put_keys.push(name);
                self.put_values.push(value);
            }
            Write::Delete(_) => {
                self.deleted_paths.push(path);
                self.deleted_keys.push(name);
            }
        }
    }

    /// Returns the SQL statement for the storage batch, and its arguments. `version` is the new
    /// version of all written entries. `query.rs` describes the order of the arguments.
    pub(crate) fn statement<'b>(
        &'b self,
        version: &'b &[u8],
    ) -> (Query, Vec<&'b (dyn ToSql + Sync)>) {
        let mut arguments: Vec<&(dyn ToSql + Sync)> = vec![
            &self.check_paths,
            &self.check_keys,
            &self.check_versions,
            &self.put_parents,
            &self.put_paths,
            &self.put_keys,
            &self.put_values,
            version,
        ];
        if self.deleted_keys.is_empty() {
            return (Query::Put, arguments);
        }

        arguments.extend([&self.deleted_paths as &(dyn ToSql + Sync), &self.deleted_keys]);
        (Query::Apply, arguments)
    }
}

#[cfg(test)]
mod tests {
    use super::{parent, split};

    /// Checks that storage keys are split into the same PostgreSQL columns as in Vault.
    #[test]
    fn keys_are_split_as_in_vault() {
        for (key, parent_path, path, name) in [
            ("a", "", "/", "a"),
            ("a/b", "/", "/a/", "b"),
            ("a/b/c", "/a/", "/a/b/", "c"),
            ("a/b/c/d", "/a/b/", "/a/b/c/", "d"),
        ] {
            let (folder, last) = split(key);
            assert_eq!(
                (parent(&folder), folder.as_str(), last),
                (parent_path, path, name),
                "{key}"
            );
        }
    }
}
