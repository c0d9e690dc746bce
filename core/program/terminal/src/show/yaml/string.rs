//! Chooses the YAML style of a string. As in Vault, it has quotes only if a parser would misread it.

use std::sync::LazyLock;

use regex_lite::Regex;
use serde_json::Value;

/// Matches the plain scalars to which YAML 1.1, YAML 1.2 or Go's parser gives another type.
static OTHER_TYPE: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let forms = [
        // The empty text, null, booleans, special keys, infinity and NaN.
        r"|~|null|y|n|yes|no|on|off|true|false|<<|=|[-+]?\.inf|\.nan",
        // Binary, octal and hexadecimal numbers, and then decimal ones. Go ignores underscores
        // anywhere in a number.
        r"[-+]?0_*(b[01_]+|o[0-7_]+|x[\da-f_]+)",
        r"([-+]_*)?(\.[\d_]+|\d[\d_]*(\.[\d_]*)?)(e_*[-+]?[\d_]+)?",
        // Base 60.
        r"[-+]?\d[\d_]*(:[0-5]?\d)+(\.[\d_]*)?",
        // Dates, with an optional time.
        r"\d{4}-\d\d?-\d\d?((t| +)\d\d?:\d\d?:\d\d?([.,]\d*)?( *(z|[-+]\d\d?(:\d\d)?))?)?",
    ];
    Regex::new(&format!("(?i)^({})$", forms.join("|"))).ok()
});

/// Characters that have a meaning at the start of a plain scalar.
const INDICATORS: &str = "#,[]{}&*!|>'\"%@` ";

/// Formats a key or a value in one line.
pub(super) fn in_one_line(text: &str) -> String {
    let has_other_type = OTHER_TYPE.as_ref().is_none_or(|pattern| pattern.is_match(text));

    if has_other_type || text.contains(needs_escape) {
        double_quoted(text)
    } else if has_syntax(text) {
        format!("'{}'", text.replace('\'', "''"))
    } else {
        text.to_owned()
    }
}

/// Formats several lines as a literal block, without the last line end. Returns `None` for one
/// line, and for a text whose white space a reader of the block could lose.
pub(super) fn literal(text: &str, indent: usize) -> Option<String> {
    let lines = text.strip_suffix('\n').unwrap_or(text);
    let is_safe = |line: &str| !line.ends_with(' ') && !line.contains(needs_escape);
    // An empty text, leading white space or a second final line end would need further indicators.
    let has_margin = lines.is_empty() || lines.starts_with([' ', '\n']) || lines.ends_with('\n');
    if !text.contains('\n') || has_margin || !lines.split('\n').all(is_safe) {
        return None;
    }

    let mut block = String::from(if text.ends_with('\n') { "|" } else { "|-" });
    for line in lines.split('\n') {
        let margin = if line.is_empty() { 0 } else { indent };
        block.push_str(&format!("\n{:margin$}{line}", ""));
    }
    Some(block)
}

/// Reports whether a parser would take a part of a plain scalar for syntax or white space.
fn has_syntax(text: &str) -> bool {
    let first_word = text.split(' ').next().unwrap_or_default();

    text.starts_with(|first| INDICATORS.contains(first))
        || matches!(first_word, "-" | "?" | "---" | "...")
        || text.ends_with([' ', ':'])
        || text.contains(": ")
        || text.contains(" #")
}

/// Reports whether YAML forbids a character, or takes it for a line end or a byte order mark.
fn needs_escape(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

/// Formats a string in double quotes with the escapes of JSON. Also escapes the characters that
/// JSON allows but YAML does not.
fn double_quoted(text: &str) -> String {
    let mut quoted = String::new();
    for character in Value::from(text).to_string().chars() {
        if needs_escape(character) {
            quoted.push_str(&format!("\\u{:04x}", u32::from(character)));
        } else {
            quoted.push(character);
        }
    }
    quoted
}
