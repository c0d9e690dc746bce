//! Flags of the commands that create unseal keys, and their defaults.

use crate::flags::{Flag, FlagType};

/// Default number of unseal keys.
pub const SHARES_DEFAULT: u32 = 5;
/// Default number of keys that unseal the server.
pub const THRESHOLD_DEFAULT: u32 = 3;

/// The flags that describe a new set of keys.
pub const FLAGS: &[Flag] = &[
    Flag::new(
        &["key-shares", "n"],
        FlagType::Number,
        "The number of unseal keys. The default is 5.",
    ),
    Flag::new(
        &["key-threshold", "t"],
        FlagType::Number,
        "The number of unseal keys required to unseal the server. The default is 3.",
    ),
    Flag::new(
        &["pgp-keys"],
        FlagType::List,
        "Files with PGP public keys, one for each unseal key. The unseal keys are printed encrypted.",
    ),
];
