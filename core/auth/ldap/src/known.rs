//! What this cluster knows about names without a binding: from failed logins, from an import, and
//! from the logins under release 0.3.0. This chooses lockout counters and the paths of a revocation,
//! and never gives a name to anybody. All names are in lower case.

use sdk::Collection;
use serde::{Deserialize, Serialize};

/// Names that exist in the directory. Each of their accounts has its own lockout counter, while
/// unknown names share a limited number. This is local data.
pub(crate) const KNOWN: Collection<Known> = Collection::new("known/");

/// The account that a name has last led to.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Known {
    /// Names of the account, that of its lockout counter first. Records of an import and of releases
    /// before 0.3.0 have none.
    pub(crate) names: Vec<String>,
    /// True if the names only choose the lockout counter.
    is_unconfirmed: bool,
    /// The names that `names` had before. The paths of tokens may still have them.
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
