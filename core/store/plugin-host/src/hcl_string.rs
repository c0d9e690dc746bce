//! Quotes the values of the stanzas that commands print or write.

/// Returns an HCL string that the parser reads as exactly this text.
pub fn hcl_string(text: &str) -> String {
    let mut quoted = String::from("\"");
    for letter in text.chars() {
        match letter {
            '"' | '\\' => quoted.extend(['\\', letter]),
            // After "${", the parser would ignore quotes and escapes.
            '{' if quoted.ends_with('$') => quoted.push_str("\\u007b"),
            _ if letter.is_control() => quoted.push_str(&format!("\\u{:04x}", u32::from(letter))),
            _ => quoted.push(letter),
        }
    }
    quoted + "\""
}
