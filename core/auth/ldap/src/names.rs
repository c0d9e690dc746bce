//! Names of users and groups: their spellings, their storage keys, and their place in a DN.

use sdk::{Error, Result};

/// Maximum length of the name of a user or a group. Its key is at most three times as long.
const NAME_BYTES_MAX: usize = 340;

/// The Kelvin, Angstrom and Ohm signs, and the theta symbol. Unicode converts each to the same
/// lower case as an ordinary letter, such as the Kelvin sign to `k`.
const SIGNS: [char; 4] = ['\u{212a}', '\u{212b}', '\u{2126}', '\u{3f4}'];

/// Converts a name to lower case, except for the [`SIGNS`]. A directory may treat a name with such a
/// sign as another user or group, which must not get the rights of the name with the letter.
pub(crate) fn lower_case(name: &str) -> String {
    let convert = |part: &str| {
        let (letters, sign) = part.split_at(part.trim_end_matches(SIGNS).len());
        letters.to_lowercase() + sign
    };
    name.split_inclusive(SIGNS).map(convert).collect()
}

/// Reports whether a list has a name in any case.
pub(crate) fn has(list: &[String], name: &str) -> bool {
    let wanted = lower_case(name);
    list.iter().any(|it| lower_case(it) == wanted)
}

/// Returns the form in which entity aliases are compared: lower case, with `σ` for the final sigma
/// `ς`.
pub(crate) fn alias_form(name: &str) -> String {
    lower_case(name).replace('ς', "σ")
}

/// Reports whether two names lead to the same entity alias.
pub(crate) fn is_same_alias(one: &str, other: &str) -> bool {
    alias_form(one) == alias_form(other)
}

/// Returns a name without the blanks that directories ignore: at its ends, and repeated ones.
pub(crate) fn without_blanks(name: &str) -> String {
    name.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the first part of `value` that equals `name` except for case, in the spelling of
/// `value`.
pub(crate) fn spelling(value: &str, name: &str) -> Option<String> {
    let value = without_blanks(value);
    let wanted = lower_case(name);
    let length = name.chars().count();

    let part = |start: usize| Some(value.get(start..)?.chars().take(length).collect::<String>());
    value.char_indices().filter_map(|(start, _)| part(start)).find(|it| lower_case(it) == wanted)
}

/// Returns the storage key of a name. Escapes slashes, which names in a directory may contain.
pub(crate) fn key(name: &str) -> Result<String> {
    if name.is_empty() || name.len() > NAME_BYTES_MAX || name.contains(char::is_control) {
        return Err(Error::invalid(format!(
            "a name must have 1 to {NAME_BYTES_MAX} bytes, and no control character"
        )));
    }
    Ok(match name {
        "." | ".." => name.replace('.', "%2E"),
        _ => name.replace('%', "%25").replace('/', "%2F"),
    })
}

/// Returns the name that has this [`key`].
pub(crate) fn of_key(key: &str) -> String {
    key.replace("%2F", "/").replace("%2E", ".").replace("%25", "%")
}

/// One attribute in a DN, such as `cn=Ada`.
pub(crate) struct Component<'a> {
    pub(crate) kind: &'a str,
    /// The value without its escapes.
    pub(crate) value: String,
}

/// Returns the attribute with which a DN begins, or `None` if the text is no DN.
pub(crate) fn first_component(dn: &str) -> Option<Component<'_>> {
    components(dn)?.into_iter().next()
}

/// Returns the types and values in a DN (RFC 4514), or `None` if the text is no DN.
pub(crate) fn components(dn: &str) -> Option<Vec<Component<'_>>> {
    let mut found = Vec::new();
    let mut rest = dn;
    while !rest.is_empty() {
        let (kind, after) = rest.split_once('=')?;
        let mut bytes = after.trim_start().as_bytes();
        found.push(Component { kind: kind.trim(), value: take_value(&mut bytes)? });

        // A separator follows the value, unless the DN ends here.
        rest = str::from_utf8(bytes.get(1..).unwrap_or_default()).ok()?;
    }
    Some(found)
}

/// Removes a value of a DN from the start of `bytes`, and returns it without its escapes.
fn take_value(bytes: &mut &[u8]) -> Option<String> {
    let mut value = Vec::new();
    // Length of the value without the blanks at its end that are not escaped.
    let mut length = 0;
    loop {
        let (byte, is_blank, tail) = match *bytes {
            [] | [b',' | b'+' | b';', ..] => break,
            [b'\\', high, low, tail @ ..] if high.is_ascii_hexdigit() => {
                (*hex::decode([*high, *low]).ok()?.first()?, false, tail)
            }
            [b'\\', byte, tail @ ..] => (*byte, false, tail),
            [byte, tail @ ..] => (*byte, *byte == b' ', tail),
        };

        value.push(byte);
        if !is_blank {
            length = value.len();
        }
        *bytes = tail;
    }

    value.truncate(length);
    String::from_utf8(value).ok()
}
