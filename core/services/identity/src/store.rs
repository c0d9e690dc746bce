//! Helpers for the records and indexes of the identity mount.

use std::collections::BTreeMap;

use logical::{Result, View};
use sdk::Record;

/// Key-value pairs of an entity, an alias or a group.
pub(crate) type Metadata = BTreeMap<String, String>;

/// Reports whether a text has the form of an ID or of an index key. An ID that was imported from a
/// namespace of OpenBao ends in a dot and the ID of this namespace.
pub(crate) fn is_id(text: &str) -> bool {
    let (id, namespace) = text.split_once('.').unwrap_or((text, ""));
    !id.is_empty()
        && text.len() <= 64
        && id.bytes().all(|it| it.is_ascii_hexdigit() || it == b'-')
        && namespace.bytes().all(|it| it.is_ascii_alphanumeric())
}

/// Reads the record with an ID. Text that is no ID finds nothing, so it cannot address other keys.
/// That includes the empty text, which callers pass when an index has no entry.
pub(crate) async fn get<T: Record>(view: &dyn View, folder: &str, id: &str) -> Result<Option<T>> {
    if !is_id(id) {
        return Ok(None);
    }

    let key = [folder, id].concat();
    view.get(&key).await?.map(|value| sdk::decode(&key, &value)).transpose()
}

/// Writes the record with an ID.
pub(crate) fn put<T: Record>(view: &dyn View, folder: &str, id: &str, record: &T) -> Result<()> {
    view.put_record(&format!("{folder}{id}"), record)
}

/// Deletes the record with an ID.
pub(crate) fn delete(view: &dyn View, folder: &str, id: &str) -> Result<()> {
    view.delete(&format!("{folder}{id}"))
}

/// Returns all names in a folder.
pub(crate) async fn list(view: &dyn View, folder: &str) -> Result<Vec<String>> {
    Ok(view.list(folder, "", 0).await?.keys)
}

/// Returns the index key of the name of an entity or a group. Names are case-insensitive.
pub(crate) fn name_key(name: &str) -> String {
    crypto::sha256_hex(folded(name).as_bytes())
}

/// Returns the index key of the name of an alias within its auth method. The length of the accessor
/// comes first, so that the boundary between the accessor and the name is unambiguous.
pub(crate) fn alias_key(mount_accessor: &str, name: &str) -> String {
    name_key(&format!("{}:{mount_accessor}{name}", mount_accessor.len()))
}

/// Converts a name to lower case. Characters that only look like a letter, such as the Kelvin sign,
/// stay as they are: otherwise a user with such a name would get the entity of another user.
pub(crate) fn folded(name: &str) -> String {
    if name.is_ascii() {
        return name.to_ascii_lowercase();
    }

    name.chars().map(folded_letter).collect()
}

/// Returns a letter in lower case, if converting the result to upper case gives the letter again.
/// Otherwise returns the letter unchanged.
fn folded_letter(letter: char) -> char {
    let lower = letter.to_lowercase().next().unwrap_or(letter);
    if lower.to_uppercase().eq([letter]) { lower } else { letter }
}

/// Returns a name such as `entity_1a2b3c4d` that is not in the index `folder` yet.
pub(crate) async fn free_name(view: &dyn View, folder: &str, kind: &str) -> Result<String> {
    loop {
        let name = format!("{kind}_{}", hex::encode(crypto::random::bytes::<4>()));
        if get::<String>(view, folder, &name_key(&name)).await?.is_none() {
            return Ok(name);
        }
    }
}
