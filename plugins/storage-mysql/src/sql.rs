//! Conversion of names, keys and values to SQL, and of rows to bytes.
//!
//! Statements are sent as text, because only then a whole transaction fits into one request. All
//! keys and values are hexadecimal literals, so no character set or SQL mode changes their meaning.

use mysql_async::{Row, Value};
use plugin_api::{Error, ErrorKind, Result, digest};

/// Maximum size of a request, in bytes. The server's `max_allowed_packet` must not be smaller.
pub(crate) const PACKET_BYTES_MAX: usize = 4 << 20;
/// Maximum length of an index entry of InnoDB, in bytes.
pub(crate) const ROW_KEY_BYTES_MAX: usize = 3_072;
/// Maximum length of a storage key that is its own row key, in bytes. The rest is for a digest.
pub(crate) const SHORT_KEY_BYTES_MAX: usize = ROW_KEY_BYTES_MAX - 32;

/// SQL expression for the seconds for which the database keeps a connection outside a transaction.
pub(crate) const USUAL_IDLE_TIME: &str = "@@global.wait_timeout";
/// Seconds for which the database waits for the next request of an open transaction. After that, it
/// closes the connection, so that the row locks of a stopped node do not block the other nodes.
pub(crate) const TRANSACTION_IDLE_TIME: &str = "5";

/// Returns the statement that begins a read or a transaction. It sets the time for which the
/// connection may be idle. On a read-only server it sets null instead, which makes the request
/// fail.
///
/// Without that check, a former primary would be used. It keeps its connections, answers reads with
/// old data, and even accepts the writes of an administrator's user.
pub(crate) fn read_only_guard(idle_time: &str) -> String {
    format!("SET wait_timeout = IF(CONCAT(@@read_only) IN ('0', 'OFF'), {idle_time}, NULL)")
}

/// Returns the name of a database or table, quoted for SQL.
pub(crate) fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Returns the SQL literal for a byte string.
pub(crate) fn literal(bytes: impl AsRef<[u8]>) -> String {
    // `hex::encode` takes several times as long, because it appends each digit as a character.
    let mut digits = vec![0; bytes.as_ref().len() * 2];
    // The length fits, so this cannot fail.
    hex::encode_to_slice(bytes, &mut digits).ok();
    format!("x'{}'", str::from_utf8(&digits).unwrap_or_default())
}

/// Returns the start of a key that fits into the index. Up to this length, row keys sort like
/// storage keys.
pub(crate) fn indexed_part(key: &[u8]) -> &[u8] {
    key.get(..SHORT_KEY_BYTES_MAX).unwrap_or(key)
}

/// Returns the value of the column `vault_key` for a storage key. For a key that is too long for
/// the index, this is the start of the key and its digest. The column `long_key` then has the key.
pub(crate) fn row_key(key: &str) -> Vec<u8> {
    let mut row_key = indexed_part(key.as_bytes()).to_vec();
    if key.len() > SHORT_KEY_BYTES_MAX {
        row_key.extend(digest::sha256(key.as_bytes()));
    }
    row_key
}

/// Takes the bytes of a column out of a row. Returns `None` for null.
pub(crate) fn take_nullable(row: &mut Row, index: usize) -> Option<Vec<u8>> {
    match row.take_opt::<Value, _>(index) {
        Some(Ok(Value::Bytes(bytes))) => Some(bytes),
        _ => None,
    }
}

/// Takes the bytes of a column that is never null out of a row.
pub(crate) fn take(row: &mut Row, index: usize) -> Result<Vec<u8>> {
    take_nullable(row, index).ok_or_else(|| damaged("an empty column"))
}

/// Takes a column of a statement such as `SHOW` out of a row. Null is an empty text.
pub(crate) fn take_text(row: &mut Row, index: usize) -> String {
    String::from_utf8_lossy(&take_nullable(row, index).unwrap_or_default()).into_owned()
}

/// Returns the error for a row that the storage cannot have written.
pub(crate) fn damaged(what: &str) -> Error {
    let message = format!("the table has a row with {what}; check whether other programs write it");
    Error::new(ErrorKind::Corrupt, message)
}
