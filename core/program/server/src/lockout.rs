//! The effective rules of the user lockout, for the node and for the comparison between nodes.

/// Completes the configured rules for locking out users with the default values.
pub(crate) fn lockout_defaults(configured: &config::UserLockout) -> node::LockoutDefaults {
    let default = logical::LockoutRules::default();
    let rules = |stanza: &config::LockoutStanza| logical::LockoutRules {
        threshold: stanza.threshold.unwrap_or(default.threshold),
        duration: stanza.duration.unwrap_or(default.duration),
        counter_reset: stanza.counter_reset.unwrap_or(default.counter_reset),
        is_disabled: stanza.is_disabled.unwrap_or(default.is_disabled),
    };
    let by_kind = configured.by_kind.iter().map(|(kind, stanza)| (*kind, rules(stanza))).collect();
    node::LockoutDefaults { by_kind, is_disabled: configured.is_disabled }
}
