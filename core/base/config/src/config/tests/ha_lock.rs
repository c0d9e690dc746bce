//! Tests of the key `ha_lock_ttl`.

use super::{check, load_whole, refuses, seconds};

#[test]
fn the_time_to_live_has_a_default_and_limits() {
    check("", |config| config.ha_lock_ttl, seconds(10));
    check("ha_lock_ttl = 2", |config| config.ha_lock_ttl, seconds(2));
    check("ha_lock_ttl = \"1m\"", |config| config.ha_lock_ttl, seconds(60));
    for ttl in ["0", "1999ms", "61s"] {
        let want = "c.hcl:1: ha_lock_ttl: must be from 2s to 60s";
        refuses(&format!("ha_lock_ttl = \"{ttl}\""), want);
    }
}

#[test]
fn the_time_to_live_has_no_effect_with_raft() {
    let text = "ha_lock_ttl = \"30s\"\nstorage \"raft\" { path = \"data\" }";
    let loaded = load_whole("c.hcl", text).unwrap();
    assert_eq!(loaded.config.ha_lock_ttl, seconds(10));
    let want = "c.hcl:1: ha_lock_ttl has no effect with storage \"raft\", whose failover time \
                depends on its own settings, such as Raft's performance_multiplier";
    assert_eq!(loaded.warnings, [want]);
}
