//! Splits and builds DER values. A value is a slice with tag, length and content.
//!
//! Typed decoders refuse forms that real authorities write, such as a `UniversalString` or a CRL of
//! version 1. They also lose the original bytes, which a signature covers.

use std::time::Duration;

use x509_der::DateTime;

/// Tag of a `BOOLEAN`.
pub const BOOLEAN: u8 = 0x01;
/// Tag of an `INTEGER`.
pub const INTEGER: u8 = 0x02;
/// Tag of a `BIT STRING`.
pub const BIT_STRING: u8 = 0x03;
/// Tag of an `OCTET STRING`.
pub const OCTET_STRING: u8 = 0x04;
/// Tag of an `OBJECT IDENTIFIER`.
pub const OID: u8 = 0x06;
/// Tag of a `SEQUENCE`.
pub const SEQUENCE: u8 = 0x30;
/// Tag of a `SET`.
pub const SET: u8 = 0x31;
/// Tag of the field `[0]` if it contains no other values. `[1]` is the next number.
pub const PLAIN_0: u8 = 0x80;
/// Tag of the field `[0]` if it contains other values. `[1]` is the next number.
pub const FIELD_0: u8 = 0xa0;
pub(crate) const ENUMERATED: u8 = 0x0a;
pub(crate) const UTC_TIME: u8 = 0x17;
pub(crate) const GENERALIZED_TIME: u8 = 0x18;

/// Returns the content of the first value, and the bytes after this value.
fn split(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    match bytes {
        // X.509 has no tags of several bytes.
        [tag, ..] if tag & 0x1f == 0x1f => None,
        // A length below 128 is one byte.
        [_, length @ 0..=0x7f, rest @ ..] => rest.split_at_checked(usize::from(*length)),
        // Otherwise, the byte gives the number of length bytes. DER allows only the shortest form.
        [_, count @ 0x81..=0x84, rest @ ..] => {
            let (digits, rest) = rest.split_at_checked(usize::from(count & 0x7f))?;
            let length = digits.iter().fold(0, |sum, digit| sum << 8 | usize::from(*digit));
            let is_shortest = length >= 0x80 && !digits.starts_with(&[0]);
            rest.split_at_checked(length).filter(|_| is_shortest)
        }
        _ => None,
    }
}

/// Returns the content of a value.
pub fn content(value: &[u8]) -> Option<&[u8]> {
    split(value).and_then(|(content, rest)| rest.is_empty().then_some(content))
}

/// Returns the content of a value that has this tag.
pub fn tagged(tag: u8, value: &[u8]) -> Option<&[u8]> {
    if value.starts_with(&[tag]) { content(value) } else { None }
}

/// Returns the values in a sequence.
pub fn items(value: &[u8]) -> Option<Vec<&[u8]>> {
    items_of(SEQUENCE, value)
}

/// Returns the values in a value that has this tag.
pub(crate) fn items_of(tag: u8, value: &[u8]) -> Option<Vec<&[u8]>> {
    let mut rest = tagged(tag, value)?;
    let mut found = Vec::new();
    while !rest.is_empty() {
        let length = rest.len() - split(rest)?.1.len();
        found.push(rest.split_off(..length)?);
    }
    Some(found)
}

/// Returns the fields of a sequence, one for each of `tags`. An absent field is `None`. Returns
/// `None` if the sequence has other fields, or another order.
pub(crate) fn fields<const N: usize>(tags: [u8; N], value: &[u8]) -> Option<[Option<&[u8]>; N]> {
    let mut rest = items(value)?.into_iter().peekable();
    let found = tags.map(|tag| rest.next_if(|field| field.starts_with(&[tag])));
    rest.next().is_none().then_some(found)
}

/// Parses a field that may be absent. Returns `Some(None)` if it is absent, and `None` if it is
/// damaged.
pub(crate) fn optional<'a, T>(
    field: Option<&'a [u8]>,
    parse: impl FnOnce(&'a [u8]) -> Option<T>,
) -> Option<Option<T>> {
    field.map_or(Some(None), |value| parse(value).map(Some))
}

/// Returns the bytes of a bit string that has no unused bits.
pub(crate) fn bits(value: &[u8]) -> Option<&[u8]> {
    tagged(BIT_STRING, value)?.strip_prefix(&[0])
}

/// Returns a boolean whose default is `false`.
pub(crate) fn flag(field: Option<&[u8]>) -> Option<bool> {
    match field {
        None => Some(false),
        Some([BOOLEAN, 1, byte]) => Some(*byte != 0),
        Some(_) => None,
    }
}

/// Returns an integer that is not negative. Larger numbers become `usize::MAX`.
pub(crate) fn count(value: &[u8]) -> Option<usize> {
    let digits @ [0..0x80, ..] = content(value)? else { return None };
    Some(digits.iter().fold(0_usize, |sum, it| sum.saturating_mul(256) | usize::from(*it)))
}

/// Returns the time in a `UTCTime` or a `GeneralizedTime`. A time before 1970 becomes 0.
pub(crate) fn time(value: &[u8]) -> Option<i64> {
    // Some OCSP servers add fractions of a second.
    let digits = content(value)?.strip_suffix(b"Z")?.split(|it| *it == b'.').next()?;
    let pairs: Vec<u8> = digits.chunks(2).map(two_digits).collect::<Option<_>>()?;

    // A UTCTime has a year of two digits, which stands for 1950 to 2049.
    let (century, rest) = match *value.first()? {
        UTC_TIME => (if *pairs.first()? < 50 { &20 } else { &19 }, pairs.as_slice()),
        GENERALIZED_TIME => pairs.split_first()?,
        _ => return None,
    };
    let [year, month, day, hour, minute, second] = *rest else { return None };
    let year = u16::from(*century) * 100 + u16::from(year);
    if year < 1970 {
        return Some(0);
    }

    let date = DateTime::new(year, month, day, hour, minute, second).ok()?;
    date.unix_duration().as_secs().try_into().ok()
}

/// Returns the number that two decimal digits stand for.
fn two_digits(pair: &[u8]) -> Option<u8> {
    let [high @ b'0'..=b'9', low @ b'0'..=b'9'] = *pair else { return None };
    Some((high - b'0') * 10 + (low - b'0'))
}

/// Returns a time in the form of RFC 3339, limited to the years 1970 to 9999.
pub fn format_time(seconds: i64) -> String {
    let duration = Duration::from_secs(seconds.try_into().unwrap_or(0));
    DateTime::from_unix_duration(duration).unwrap_or(DateTime::INFINITY).to_string()
}

/// Returns a time as a `GeneralizedTime`.
pub fn encode_time(seconds: i64) -> Vec<u8> {
    encode(GENERALIZED_TIME, &[format_time(seconds).replace(['-', 'T', ':'], "").as_bytes()])
}

/// Returns the text of a value that has one of the string types.
pub fn text(value: &[u8]) -> Option<String> {
    let bytes = content(value)?;

    match value.first()? {
        // UTF8String, NumericString, PrintableString, IA5String and VisibleString
        0x0c | 0x12 | 0x13 | 0x16 | 0x1a => String::from_utf8(bytes.to_vec()).ok(),
        // TeletexString is Latin-1 in practice.
        0x14 => Some(bytes.iter().copied().map(char::from).collect()),
        // UniversalString
        0x1c => {
            let (letters, []) = bytes.as_chunks() else { return None };
            letters.iter().map(|it| char::from_u32(u32::from_be_bytes(*it))).collect()
        }
        // BMPString
        0x1e => {
            let (pairs, []) = bytes.as_chunks() else { return None };
            let units = pairs.iter().copied().map(u16::from_be_bytes);
            char::decode_utf16(units).map(Result::ok).collect()
        }
        _ => None,
    }
}

/// Returns the value with this tag whose content consists of `parts`.
pub fn encode(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let digits: Vec<u8> =
        content.len().to_be_bytes().into_iter().skip_while(|it| *it == 0).collect();
    match u8::try_from(content.len()) {
        Ok(length @ ..0x80) => [&[tag, length], content.as_slice()].concat(),
        _ => [&[tag, 0x80 | digits.len() as u8], digits.as_slice(), &content].concat(),
    }
}

/// Returns the content of an object identifier. Rejects a number with leading zeros, so that equal
/// identifiers have equal bytes.
pub(crate) fn identifier(value: &[u8]) -> Option<&[u8]> {
    // Each number has 7 bits per byte, and ends with a byte below 0x80.
    let bytes @ [.., 0..0x80] = tagged(OID, value)? else { return None };
    let mut numbers = bytes.split_inclusive(|byte| *byte < 0x80);
    numbers.all(|number| !number.starts_with(&[0x80])).then_some(bytes)
}
