//! A fast check that lets most writes skip the search for unknown fields.
//!
//! If the new record has every member of the old one, the write loses nothing. The scan compares
//! the *paths* of members, such as `config.ttl`, and decodes no values.

/// The multiplier of the 64-bit FNV hash.
const FNV_PRIME: u64 = 0x0100_0000_01b3;

/// Reports whether the path of each member of the JSON text `old` also exists in `new`.
pub(super) fn are_kept(old: &str, new: &str) -> bool {
    let old = paths(old);
    let mut new = paths(new);
    if old == new {
        return true;
    }

    new.sort_unstable();
    old.iter().all(|path| new.binary_search(path).is_ok())
}

/// Returns a hash of the path of each member. The elements of an array share one path, and so do
/// numbered members, such as the versions of a secret.
fn paths(json: &str) -> Vec<u64> {
    let mut found = Vec::with_capacity(128);
    // The path of the current object, and the paths of the objects around it.
    let mut parent = 0;
    let mut outer = Vec::new();
    // The path of the last member.
    let mut path = 0;
    // The last string. It is the name of a member if a colon follows.
    let mut text: &[u8] = &[];

    let mut next = 0;
    while let Some(byte) = json.as_bytes().get(next) {
        next += 1;
        match byte {
            b'"' => {
                text = string_content(json.as_bytes().get(next..).unwrap_or_default());
                next += text.len() + 1;
            }
            b':' => {
                // Leading digits are skipped, so that numbered members share one path.
                let name = text.iter().copied().skip_while(u8::is_ascii_digit);
                path = name.fold(mix(parent, b'"'), mix);
                found.push(path);
            }
            // An object's members have the path of its own member as their parent. After the
            // object, that path is current again, for the next element of an array.
            b'{' => outer.push(std::mem::replace(&mut parent, path)),
            b'}' => path = std::mem::replace(&mut parent, outer.pop().unwrap_or_default()),
            _ => {}
        }
    }
    found
}

fn mix(hash: u64, byte: u8) -> u64 {
    (hash ^ u64::from(byte)).wrapping_mul(FNV_PRIME)
}

/// Returns the text before the first quote that is not escaped.
fn string_content(rest: &[u8]) -> &[u8] {
    // Most texts are short names, for which a plain loop is faster than a search.
    let mut end = 0;
    while let Some(&byte) = rest.get(end).filter(|byte| **byte != b'"') {
        end += if byte == b'\\' { 2 } else { 1 };
    }
    rest.get(..end).unwrap_or(rest)
}
