//! An OpenAPI document with a size limit.

use std::collections::BTreeMap;

use logical::{Error, Result};
use serde::Serialize;
use serde_json::{
    Value,
    value::{RawValue, to_raw_value},
};

/// Maximum size of the paths in one document, as JSON text.
const PATHS_BYTES_MAX: usize = 64 << 20;
pub(super) const REMEDY: &str =
    "set generic_mount_paths, or use a token that has access to fewer mounts";

/// A document whose paths are JSON text, which needs far less memory than parsed values.
#[derive(Default, Serialize)]
pub(super) struct Encoded {
    /// The members other than `paths`.
    #[serde(flatten)]
    pub(super) rest: Value,
    paths: BTreeMap<String, Box<RawValue>>,
    #[serde(skip)]
    bytes: usize,
}

impl Encoded {
    /// Adds the paths that the document does not have yet.
    pub(super) fn add<T: Serialize>(
        &mut self,
        paths: impl IntoIterator<Item = (String, T)>,
    ) -> Result<()> {
        for (path, item) in paths {
            let item = to_raw_value(&item).map_err(Error::internal)?;
            self.bytes += path.len() + item.get().len();
            if self.bytes > PATHS_BYTES_MAX {
                return Err(Error::invalid(format!(
                    "the document would have more than {PATHS_BYTES_MAX} bytes; {REMEDY}"
                )));
            }
            self.paths.entry(path).or_insert(item);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{Encoded, PATHS_BYTES_MAX};

    #[test]
    fn the_size_of_the_paths_has_a_limit() {
        let mut all = Encoded { bytes: PATHS_BYTES_MAX - 10, ..Encoded::default() };
        all.add([("/a".to_owned(), "item")]).unwrap();
        let error = all.add([("/b".to_owned(), "item")]).unwrap_err();
        assert!(error.public.contains("generic_mount_paths"), "{error}");
    }
}
