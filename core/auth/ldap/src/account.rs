//! The identity and state of an account, as Active Directory, OpenLDAP and 389 Directory Server record it.
//!
//! A renewal has no password to bind with, so it reads these attributes instead.

use jiff::Timestamp;

use crate::{connection::Entry, names};

/// The attributes that this module reads. A server ignores those that it does not know.
pub(crate) const ATTRIBUTES: [&str; 12] = [
    "entryUUID",
    "objectGUID",
    "createTimestamp",
    "modifyTimestamp",
    "userAccountControl",
    "accountExpires",
    "pwdLastSet",
    "pwdAccountLockedTime",
    "pwdChangedTime",
    "pwdStartTime",
    "pwdEndTime",
    "nsAccountLock",
];

/// A filter that matches an entry if the client may read one of the attributes that lock an
/// account. It tests each optional attribute with a comparison and its negation. Both fail only if
/// the server does not know the attribute or denies access to it (RFC 4511, section 4.5.1.7).
pub(crate) const SHOWS_LOCK: &str = "(|(userAccountControl=*)\
    (pwdAccountLockedTime=*)(!(pwdAccountLockedTime=19700101000000Z))\
    (nsAccountLock=*)(!(nsAccountLock=true)))";

/// The [`kind`] of an ID that is only the DN.
pub(crate) const DN_KIND: &str = "dn";

/// Flag `ACCOUNTDISABLE` in `userAccountControl`.
const DISABLED: i64 = 2;
/// Seconds from 1601, where the times of Active Directory begin, to 1970.
const SECONDS_BEFORE_1970: i64 = 11_644_473_600;
/// Number of Active Directory's units of time in a second.
const TICKS_PER_SECOND: i64 = 10_000_000;

/// Returns the ID of an entry: `entryUUID:…`, `objectGUID:…`, or else `dn:…`. Only a DN can later
/// belong to another person.
pub(crate) fn id(user: &Entry) -> String {
    let uuid = user.texts("entryUUID").map(|it| format!("entryUUID:{}", it.to_ascii_lowercase()));
    let guid = user.values("objectGUID").map(|it| format!("objectGUID:{}", hex::encode(it)));
    uuid.chain(guid).next().unwrap_or_else(|| id_of_dn(&user.dn))
}

/// Returns the [`id`] of an entry that shows only its DN.
pub(crate) fn id_of_dn(dn: &str) -> String {
    format!("{DN_KIND}:{}", names::lower_case(dn))
}

/// Returns the kind of an [`id`]: `entryUUID`, `objectGUID` or `dn`.
pub(crate) fn kind(id: &str) -> &str {
    id.split_once(':').unwrap_or_default().0
}

/// Returns the time at which an entry was created, or an empty text if the directory shows none.
pub(crate) fn created(user: &Entry) -> String {
    user.texts("createTimestamp").collect()
}

/// Returns the time of an entry's last change or move, or an empty text if the directory shows
/// none.
pub(crate) fn modified(user: &Entry) -> String {
    user.texts("modifyTimestamp").collect()
}

/// Reports whether an account is disabled, locked, expired or not valid yet.
pub(crate) fn is_closed(user: &Entry, now: Timestamp) -> bool {
    let number = |name: &str| user.texts(name).next().and_then(|text| text.parse::<i64>().ok());
    let is_past =
        |ticks: i64| ticks > 0 && ticks / TICKS_PER_SECOND - SECONDS_BEFORE_1970 <= now.as_second();
    number("userAccountControl").is_some_and(|flags| flags & DISABLED != 0)
        || number("accountExpires").is_some_and(is_past)
        || user.values("pwdAccountLockedTime").next().is_some()
        || user.texts("pwdStartTime").filter_map(generalized_time).any(|start| start > now)
        || user.texts("pwdEndTime").filter_map(generalized_time).any(|end| end <= now)
        || user.texts("nsAccountLock").any(|text| text.eq_ignore_ascii_case("true"))
}

/// Returns the time of the last password change, or an empty text if the directory shows none.
pub(crate) fn password_changed(user: &Entry) -> String {
    user.texts("pwdLastSet").chain(user.texts("pwdChangedTime")).collect()
}

/// Reports whether `changed` is empty or not later than `time`. `changed` is a time from an entry,
/// such as [`created`], in ticks or as a generalized time. An invalid time counts as later.
pub(crate) fn was_set_until(changed: &str, time: Timestamp) -> bool {
    let second = match changed.parse::<i64>() {
        // Active Directory has 0 for a password that the user must change.
        Ok(..=0) => None,
        Ok(ticks) => Some(ticks / TICKS_PER_SECOND - SECONDS_BEFORE_1970),
        Err(_) => generalized_time(changed).map(Timestamp::as_second),
    };
    changed.is_empty() || second.is_some_and(|second| second <= time.as_second())
}

/// Parses a generalized time (RFC 4517), such as `20250102030405Z` or `2025010203.5+01`, without its
/// fraction. Returns `None` for the last day of the year 9999, which directories use for "never".
fn generalized_time(text: &str) -> Option<Timestamp> {
    let (local, zone) = text.split_at(text.find(['Z', '+', '-'])?);
    let digits = local.split(['.', ',']).next()?;
    let offset = if zone.starts_with('Z') { "+00" } else { zone };

    Timestamp::strptime("%Y%m%d%H%M%S%z", format!("{digits:0<14}{offset:0<5}")).ok()
}
