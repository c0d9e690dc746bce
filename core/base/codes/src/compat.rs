//! Support for the releases that do not send [`UNUSED_HEADER`](crate::UNUSED_HEADER).
//!
//! The patterns for all other messages without a code are in `legacy.json`. `lib.rs` reads that
//! file, because it also covers the messages of Vault.

/// Reports whether the warnings say that the parameter `name` has no effect.
///
/// The pattern contains the name of the parameter, so it cannot be a row of `legacy.json`.
pub fn legacy_text_calls_unused(warnings: &str, name: &str) -> bool {
    format!(" {warnings}").contains(&format!(" {name} has no effect"))
}
