//! The names that the server expects in a folder, because of the layout of its data.
//!
//! An expected name need not exist. It only tells a scan [where to look](super::omissions) for an
//! entry that a listing has omitted. So these tables cannot cause a false alarm for any data format,
//! and they need no encryption keys.

use std::collections::BTreeSet;

use plugin_api::{Result, Storage};

use super::Listing;
use crate::{
    list_patiently,
    ownership::{NAMESPACES, split_namespace},
};

/// Keys and folders that each namespace may have. A missing one costs a call in each namespace.
const IN_EACH_NAMESPACE: [&str; 6] =
    ["auth/", "core/auth/", "core/mounts/", "logical/", "sys/policy/default", "sys/token/id/"];

/// Further keys and folders of the root namespace.
const IN_ROOT: [&str; 14] = [
    "audit/",
    "core/audit/",
    "core/hsm/",
    "core/keyring",
    "core/mount-generation",
    "core/namespaces/",
    "core/root-key",
    "core/seal-config",
    "core/wrapping/",
    "local/",
    NAMESPACES,
    "sys/expire/id/",
    "sys/token/accessor/",
    "sys/token/salt",
];

/// Pairs of a folder with the records `<uuid>`, and the folder with their data in `<uuid>/`.
const RECORDS_AND_DATA: [(&str, &str); 3] =
    [("core/auth/", "auth/"), ("core/mounts/", "logical/"), ("core/namespaces/", NAMESPACES)];

/// Returns the names that the page of a listing may have. `end` is the last name of a page after
/// which more names follow.
pub(super) async fn names(
    storage: &dyn Storage,
    listing: &Listing,
    end: Option<&str>,
) -> Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for path in paths_below(&listing.folder) {
        names.extend(path.split_inclusive('/').next().map(str::to_owned));
    }

    let (namespace, inner) = split_namespace(&listing.folder);
    for (records, data) in RECORDS_AND_DATA {
        let (partner, suffix) = match inner {
            _ if inner == records => (data, ""),
            _ if inner == data => (records, "/"),
            _ => continue,
        };
        let uuids = uuids_in(storage, &format!("{namespace}{partner}"), listing, end).await?;
        names.extend(uuids.into_iter().map(|uuid| uuid + suffix));
    }

    names.retain(|name| *name > listing.after && end.is_none_or(|end| name.as_str() <= end));
    Ok(names)
}

/// Returns the well-known keys and folders below a folder, relative to that folder.
pub(super) fn paths_below(folder: &str) -> impl Iterator<Item = &'static str> {
    let (namespace, inner) = split_namespace(folder);
    let in_root = IN_ROOT.into_iter().filter(move |_| namespace.is_empty());
    let paths = IN_EACH_NAMESPACE.into_iter().chain(in_root);
    paths.filter_map(move |path| path.strip_prefix(inner)).filter(|rest| !rest.is_empty())
}

/// Returns the names in `folder` without a final `/`, for at least the range of another page.
async fn uuids_in(
    storage: &dyn Storage,
    folder: &str,
    listing: &Listing,
    end: Option<&str>,
) -> Result<Vec<String>> {
    let mut uuids = Vec::new();
    let mut after = listing.after.trim_end_matches('/').to_owned();
    loop {
        let mut page = list_patiently(storage, folder, &after, listing.limit).await?;
        uuids.extend(page.keys.iter().map(|name| name.trim_end_matches('/').to_owned()));

        let is_needed = |last: &String| *last > after && end.is_none_or(|end| last.as_str() < end);
        match page.keys.pop().filter(|last| page.more && is_needed(last)) {
            Some(last) => after = last,
            None => return Ok(uuids),
        }
    }
}
