//! The names that the directory has confirmed, and the accounts to which they belong.

use std::time::Duration;

use logical::PeekView;
use sdk::{Collection, Error, Result, View};
use serde::{Deserialize, Serialize};

use crate::{
    connection::{failed, isolated},
    login, names,
};

/// The confirmed names, in lower case. Each of their accounts has its own lockout counter, while
/// unknown names share a limited number. This is local data.
pub(crate) const KNOWN: Collection<Known> = Collection::new("known/");

/// Maximum number of records that one login writes. Later logins write the others.
const WRITES_MAX: usize = 8;
/// Maximum number of the former names in a record.
const FORMER_MAX: usize = 32;
/// Time for which a revocation or an unlock waits for the directory.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(3);

/// The account that a name has last led to.
#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Known {
    /// All names of the account in lower case, the canonical one first. Records of earlier releases
    /// and of an import have none.
    #[serde(default)]
    pub(crate) names: Vec<String>,
    /// True if a failed login has only read the names from the entry. They may belong to other users.
    #[serde(default)]
    is_unconfirmed: bool,
    /// Earlier names, the canonical ones first. The paths of tokens may still have them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    former: Vec<String>,
}

impl Known {
    /// Returns the record of names that only choose the lockout counter.
    pub(crate) fn unconfirmed(names: Vec<String>) -> Self {
        Self { names, is_unconfirmed: true, former: Vec::new() }
    }
}

/// Returns the record with this key, or an empty one if its names are unconfirmed.
async fn confirmed(local: &dyn View, key: &str) -> Result<Known> {
    Ok(KNOWN.get(local, key).await?.filter(|it| !it.is_unconfirmed).unwrap_or_default())
}

/// Stores the names of an account under each of the names `under`. All are in lower case.
pub(crate) async fn store(view: &dyn View, under: &[String], all: &[String]) -> Result<()> {
    let (local, mut written) = (view.local(), 0);
    for name in under {
        let key = names::key(name)?;
        let mut known = confirmed(&PeekView(&local), &key).await?;
        if written < WRITES_MAX && known.names != all {
            let mut before = known.names.into_iter();
            let canonical = before.next();
            let lost = before.filter(|it| !all.contains(it));
            let former = canonical.into_iter().chain(known.former).chain(lost);
            known.former = former.filter(|it| Some(it) != all.first()).take(FORMER_MAX).collect();
            known.names = all.to_vec();
            KNOWN.put(&local, &key, &known)?;
            written += 1;
        }
    }
    Ok(())
}

/// Returns all names of the account with this name, in lower case. Asks the directory only if no
/// login has stored them, as for the user of an imported token.
pub(crate) async fn names_of(view: &dyn View, name: &str) -> Result<Vec<String>> {
    let name = names::without_blanks(name);
    let lower_case = names::lower_case(&name);
    let Ok(key) = names::key(&lower_case) else { return Ok(Vec::new()) };
    let Known { names: mut all, former, .. } = confirmed(&view.local(), &key).await?;
    if all.is_empty() {
        let asking = isolated(login::question(view, name).await?.all_names());
        let found = tokio::time::timeout(LOOKUP_TIME_MAX, asking).await;
        let found = found.map_err(|_| failed("the directory did not answer in time"))??;
        if found.is_empty() {
            return Err(Error::invalid("the directory shows no user with this name"));
        }
        all = found.iter().map(|it| names::lower_case(it)).collect();
    }
    all.push(lower_case);
    all.extend(former);
    Ok(all)
}
