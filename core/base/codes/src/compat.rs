//! Support for the releases that do not send [`UNUSED_HEADER`](crate::UNUSED_HEADER).
//!
//! The table `legacy.json` stays in the crate root, because the messages of Vault need it too.

/// Reports whether the text of the warnings calls a parameter unused.
/// The pattern contains the name of the parameter, so it cannot be a row of `legacy.json`.
pub fn legacy_text_calls_unused(warnings: &str, name: &str) -> bool {
    format!(" {warnings}").contains(&format!(" {name} has no effect"))
}
