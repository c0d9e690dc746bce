//! Lookup of the flags of an engine's endpoints without a mount.

use logical::{Flag, Pattern};

use crate::{Engine, backend::routes_of};

/// The flags of all endpoints of an engine, including the endpoints that a setting disables.
pub struct FlagIndex(Vec<Entry>);

struct Entry {
    /// The literal start of the pattern, which excludes most paths quickly.
    start: &'static str,
    pattern: Pattern,
    flags: &'static [Flag],
}

impl FlagIndex {
    /// Collects the flags from the declarations of an engine.
    pub fn of<E: Engine>() -> Self {
        let mut entries = Vec::new();
        for endpoint in &routes_of::<E>().endpoints {
            for &pattern in &endpoint.patterns {
                let start = pattern.0.split(':').next().unwrap_or_default().trim_end_matches('/');
                entries.push(Entry { start, pattern, flags: endpoint.info.flags });
            }
        }
        Self(entries)
    }

    /// Returns the flags of the endpoint at a path within the mount, or `None` for an unknown path.
    pub fn get(&self, path: &str) -> Option<&'static [Flag]> {
        let mut candidates = self.0.iter().filter(|entry| path.starts_with(entry.start));
        candidates.find(|entry| entry.pattern.matches(path, |_, _| ())).map(|entry| entry.flags)
    }
}
