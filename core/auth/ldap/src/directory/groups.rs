//! The search for the groups of a user in the directory.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use ldap3::Scope;
use sdk::Result;

use super::Directory;
use crate::{
    config::Config,
    connection::{Connection, ENTRIES_MAX, Entry, Search, failed},
    names,
};

/// Number of SIDs that are looked up at the same time.
const LOOKUPS_MAX: usize = 16;

/// Returns the names of the groups of the user with these login names, whose entry is at `dn`.
pub(super) async fn of_user(
    directory: &Directory,
    connection: &Connection,
    dn: &str,
    login_names: &[String],
) -> Result<BTreeSet<String>> {
    let config = &directory.config;
    let entries = if config.use_token_groups {
        token_groups(connection, dn).await?
    } else if !config.uses_group_filter() {
        Vec::new()
    } else {
        let filter = group_filter(directory, dn, login_names)?;
        let search = Search {
            fields: "groupdn, groupfilter and max_page_size",
            base: &config.groupdn,
            scope: Scope::Subtree,
            filter: &filter,
            attributes: vec![config.groupattr.clone()],
            page_size: config.max_page_size,
        };
        connection.search(search).await?
    };

    group_names(config, &entries)
}

/// Returns the filter that finds the groups of a user under any of these login names.
fn group_filter(directory: &Directory, dn: &str, login_names: &[String]) -> Result<String> {
    let mut filters = BTreeSet::new();
    for name in login_names {
        filters.insert(directory.group_filter.render(&[("UserDN", dn), ("Username", name)])?);
    }

    Ok(match filters.len() {
        1 => String::from_iter(filters),
        _ => format!("(|{})", String::from_iter(filters)),
    })
}

/// Returns the names of the groups in `groupattr` of these entries, or else in their DNs.
fn group_names(config: &Config, entries: &[Entry]) -> Result<BTreeSet<String>> {
    let mut groups = BTreeSet::new();
    for entry in entries {
        let values: Vec<_> = entry.texts(&config.groupattr).collect();
        let values = if values.is_empty() { vec![entry.dn.as_str()] } else { values };
        groups.extend(values.into_iter().map(|value| common_name(config, value)));
    }

    groups.remove("");
    if groups.len() > ENTRIES_MAX {
        return Err(failed(format!("the user has over {ENTRIES_MAX} groups; narrow groupfilter")));
    }
    Ok(groups)
}

/// Returns, for each of these login names, the groups that it adds to `known`.
pub(super) async fn added_by(
    directory: &Directory,
    connection: &Connection,
    dn: &str,
    login_names: &[String],
    known: &BTreeSet<String>,
) -> Result<Vec<BTreeSet<String>>> {
    let uses_names = !directory.config.use_token_groups && directory.group_filter.uses("Username");
    // One search for all names usually finds no further group, which saves a search for each name.
    if !uses_names
        || login_names.is_empty()
        || of_user(directory, connection, dn, login_names).await?.is_subset(known)
    {
        return Ok(vec![BTreeSet::new(); login_names.len()]);
    }

    let mut added = Vec::new();
    for name in login_names.chunks(1) {
        added.push(&of_user(directory, connection, dn, name).await? - known);
    }
    Ok(added)
}

/// Returns the first common name in a DN. Returns the whole text if it is no DN or has no common
/// name.
fn common_name(config: &Config, text: &str) -> String {
    let needs_upper_case = config.use_pre111_group_cn_behavior;
    let is_wanted =
        |kind: &str| kind == "CN" || (!needs_upper_case && kind.eq_ignore_ascii_case("cn"));
    let mut components = names::components(text).unwrap_or_default().into_iter();
    components.find(|it| is_wanted(it.kind)).map_or_else(|| text.to_owned(), |it| it.value)
}

/// Returns the entries of all security groups of a user in Active Directory, also of nested ones.
async fn token_groups(connection: &Connection, dn: &str) -> Result<Vec<Entry>> {
    let user = read(connection, dn.to_owned(), "tokenGroups").await?;
    let sids: Vec<_> =
        user.iter().flat_map(|it| it.values("tokenGroups")).filter_map(sid).collect();
    let mut groups = Vec::new();
    for chunk in sids.chunks(LOOKUPS_MAX) {
        // The attribute `1.1` asks for no attributes.
        let lookups: Vec<_> =
            chunk.iter().map(|sid| read(connection, format!("<SID={sid}>"), "1.1")).collect();
        groups.extend(try_join_all(lookups).await?.into_iter().flatten());
    }
    Ok(groups)
}

async fn read(connection: &Connection, base: String, attribute: &str) -> Result<Vec<Entry>> {
    connection.read(&base, attribute, "use_token_groups, which needs Active Directory").await
}

/// Returns a binary security identifier in the form `S-1-5-21-…` (MS-DTYP, section 2.4.2).
fn sid(bytes: &[u8]) -> Option<String> {
    // `a` to `f` are the 48-bit authority. `count` sub-authorities of 32 bits follow.
    let (&[revision, count, a, b, c, d, e, f], rest) = bytes.split_first_chunk()?;
    let mut text = format!("S-{revision}-{}", u64::from_be_bytes([0, 0, a, b, c, d, e, f]));
    for part in rest.as_chunks().0.get(..usize::from(count))? {
        text += &format!("-{}", u32::from_le_bytes(*part));
    }
    Some(text)
}
