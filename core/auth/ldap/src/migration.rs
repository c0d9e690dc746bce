//! Reads the names that release 0.3.0 has stored. That release binds no names to directory entries,
//! so a revocation by path needs them to find its tokens.

use logical::PeekView;
use sdk::{Result, View};

use crate::{
    bindings::Records,
    known::{KNOWN, Known},
    names,
};

/// Returns the names that successful logins under release 0.3.0 have stored for the account of
/// `name`. Returns none if an operator has released the name since.
pub(crate) async fn confirmed_names(
    view: &dyn View,
    records: &mut Records<'_>,
    name: &str,
) -> Result<Vec<String>> {
    let Ok(key) = names::key(&names::lower_case(name)) else { return Ok(Vec::new()) };
    let stored = KNOWN.get(&PeekView(&view.local()), &key).await?;
    let Some(known) = stored.filter(Known::is_confirmed) else { return Ok(Vec::new()) };

    if records.was_released(name).await? {
        return Ok(Vec::new());
    }
    Ok([known.names, known.former].concat())
}
