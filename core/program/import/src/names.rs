//! Names from the source, as messages show them.

/// Maximum number of characters of a name in a message.
const SHOWN_CHARACTERS_MAX: usize = 200;

/// Returns a name for a message: shortened, and without characters that act on a terminal.
pub(crate) fn shown(name: &str) -> String {
    let mut text = String::new();
    for (index, character) in name.chars().enumerate() {
        match character {
            _ if index == SHOWN_CHARACTERS_MAX => return text + "…",
            '\'' | '"' => text.push(character),
            _ => text.extend(character.escape_debug()),
        }
    }
    text
}
