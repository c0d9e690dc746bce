//! The ID and the age of an entry, as Active Directory, OpenLDAP and 389 Directory Server record them.

use jiff::Timestamp;

use crate::{connection::Entry, names};

/// The attributes that this module reads. A server ignores those that it does not know.
pub(crate) const ATTRIBUTES: [&str; 3] = ["entryUUID", "objectGUID", "createTimestamp"];

/// The [`kind`] of an ID that is only the DN.
pub(crate) const DN_KIND: &str = "dn";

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

/// Parses a generalized time (RFC 4517), such as `20250102030405Z` or `2025010203.5+01`, without its
/// fraction.
pub(crate) fn generalized_time(text: &str) -> Option<Timestamp> {
    let (local, zone) = text.split_at(text.find(['Z', '+', '-'])?);
    let digits = local.split(['.', ',']).next()?;
    let offset = if zone.starts_with('Z') { "+00" } else { zone };

    Timestamp::strptime("%Y%m%d%H%M%S%z", format!("{digits:0<14}{offset:0<5}")).ok()
}
