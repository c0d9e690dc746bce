//! Tests of the configuration that a rekey stores.

use super::*;

/// This server never reads the field, but Vault's format has it.
#[test]
fn the_stored_configuration_tells_whether_the_keys_have_a_backup() {
    for target in [RekeyTarget::Root, RekeyTarget::Recovery] {
        for backup in [false, true] {
            let request = RekeyRequest { backup, ..RekeyRequest::default() };
            let rekey =
                Rekey::new(target, Authorization::without_keys(), Some(Split::one()), &request);

            let (KeyChange::UnsealKeys { config, .. } | KeyChange::RecoveryKeys { config, .. }) =
                rekey.change(shamir::generate_key()).unwrap()
            else {
                panic!("the change has no new key shares");
            };
            assert_eq!(config.backup, backup, "{target:?}");
        }
    }
}
