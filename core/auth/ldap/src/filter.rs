//! Converts LDAP filters from the lenient syntax of Vault and Active Directory to that of RFC 4515.
//!
//! The lenient syntax allows a negation without inner parentheses, `(!a=b)`, needless parentheses,
//! `((a=b))`, and the wildcard `**`.

/// Maximum number of nested parentheses and operators.
const DEPTH_MAX: usize = 64;

/// Returns a filter in the standard form, or `None` if it has a syntax error.
pub(crate) fn standard(text: &str) -> Option<String> {
    let mut filter = String::new();
    let rest = convert(text, &mut filter, DEPTH_MAX)?;
    while filter.contains("**") {
        filter = filter.replace("**", "*");
    }
    if rest.is_empty() && ldap3::parse_filter(&filter).is_ok() { Some(filter) } else { None }
}

/// Appends the first expression of `text` to `filter`, and returns the text after it.
fn convert<'a>(text: &'a str, filter: &mut String, depth: usize) -> Option<&'a str> {
    let depth = depth.checked_sub(1)?;
    let text = text.trim_start();
    if let Some(inner) = text.strip_prefix('(') {
        return convert(inner, filter, depth)?.strip_prefix(')');
    }

    // An operator is one character, and its operands follow. A comparison runs up to the next `)`.
    let is_operator = text.starts_with(['!', '&', '|']);
    let length = if is_operator { 1 } else { text.find(')').unwrap_or(text.len()) };
    let (start, mut rest) = text.split_at(length);
    filter.extend(["(", start]);

    if start == "!" {
        rest = convert(rest, filter, depth)?;
    }
    while rest.starts_with('(') {
        rest = convert(rest, filter, depth)?;
    }
    filter.push(')');
    Some(rest)
}
