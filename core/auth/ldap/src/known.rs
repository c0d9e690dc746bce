//! Records of names that exist in the directory, but may have no binding.
//!
//! They come from logins, from an import, and from release 0.3.0. They only choose the lockout
//! counter of a name, and the paths that a revocation covers. They never give a name to an entry.
//! All names are in lower case.

use sdk::Collection;
use serde::{Deserialize, Serialize};

/// Names that exist in the directory. Each of their accounts has its own lockout counter, while
/// unknown names share a limited number. This is local data.
pub(crate) const KNOWN: Collection<Known> = Collection::new("known/");

/// The names of the user whom a name has last found.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Known {
    /// Names of the user. The first one is the name of the lockout counter. Records of an import
    /// and of releases before 0.3.0 have none.
    pub(crate) names: Vec<String>,
    /// True if the names only choose the lockout counter.
    is_unconfirmed: bool,
    /// Earlier names of the user. Tokens may have been issued under them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) former: Vec<String>,
}

impl Known {
    /// Reports whether a successful login under release 0.3.0 has stored the record.
    pub(crate) fn is_confirmed(&self) -> bool {
        !self.is_unconfirmed && !self.names.is_empty()
    }

    /// Returns a record that only chooses the lockout counter.
    pub(crate) fn counted_as(counter: String) -> Self {
        Self { names: vec![counter], is_unconfirmed: true, former: Vec::new() }
    }
}
