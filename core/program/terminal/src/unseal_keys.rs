//! Flags of the commands that create unseal keys, and their defaults.

use crate::flags::Flag;

/// Default number of unseal keys.
pub const SHARES_DEFAULT: u32 = 5;
/// Default number of keys that unseal the server.
pub const THRESHOLD_DEFAULT: u32 = 3;

/// The flags that describe a new set of keys.
pub const FLAGS: &[Flag] = &[
    Flag::number("key-shares", "The number of unseal keys. The default is 5.").with_aliases(&["n"]),
    Flag::number(
        "key-threshold",
        "The number of unseal keys required to unseal the server. The default is 3.",
    )
    .with_aliases(&["t"]),
    Flag::list(
        "pgp-keys",
        "Files with PGP public keys, one for each unseal key. The unseal keys are printed encrypted.",
    ),
];
