//! Reads the tokens and records that older releases have stored.
//!
//! - Releases up to 0.3.0 bind no names to directory entries. Their tokens need
//!   [`check_unbound_groups`] at a renewal, and [`confirmed_names`] at a revocation by path.
//! - Release 0.4.0 stores no time with a binding ([`FIRST_BINDING`]).
//! - Releases up to 0.5.0 do not store which server has shown an ID ([`may_have_moved_in`]).

use jiff::{SignedDuration, Timestamp};
use logical::PeekView;
use sdk::{Error, Result, View};

use crate::{
    account,
    bindings::{Binding, Records},
    config::Config,
    directory::{Member, Person},
    known::{KNOWN, Known},
    mappings::{self, Rights},
    names,
};

/// The start of 2027, which stands for the time of a binding from release 0.4.0. That release
/// stored no time, but none of its bindings is older.
pub(crate) const FIRST_BINDING: Timestamp = Timestamp::constant(1_798_761_600, 0);

/// Reports whether an entry with an unknown ID is probably another entry that has moved to the DN
/// of an account bound at `since`. With several servers, or if the entry is unchanged since then,
/// it is more likely a copy of the bound entry.
pub(crate) fn may_have_moved_in(person: &Person, since: Timestamp) -> bool {
    // The directory's times have whole seconds.
    let before = since.saturating_sub(SignedDuration::from_secs(1)).unwrap_or(since);
    let is_unchanged =
        !person.modified.is_empty() && account::was_set_until(&person.modified, before);

    person.is_on_only_server && !is_unchanged
}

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

/// Fails if the user has groups through an unbound name that `granted` lacks. A token of a release
/// up to 0.3.0 would lose these groups at its renewal, and their policies may deny something.
pub(crate) async fn check_unbound_groups(
    view: &dyn View,
    config: &Config,
    member: &Member,
    binding: &Binding,
    granted: &Rights,
) -> Result<()> {
    let groups = member.groups_with(|it| names::has(&binding.unbound, it));
    let unbound = mappings::rights(view, config, groups, &binding.unbound).await?;
    if unbound.groups.is_subset(&granted.groups) {
        return Ok(());
    }

    Err(Error::invalid(
        "an unbound name of the user has further groups, not renewing; log in again",
    ))
}
