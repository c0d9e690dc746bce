//! The rows whose cells need a cluster or an ACME client, and so are in the tests of these features.
//!
//! These credentials have no accessor, lease, parent token or entity. Those of a cluster also have
//! no mount and no namespace, and those of ACME are records that are deleted with their mount. So
//! two columns remain: the credential's own revocation, and its expiry.

use std::fs;

use crate::support::repository;

/// The file and the name of a test, or the reason why a cell does not apply.
type Cell = Result<(&'static str, &'static str), &'static str>;

const ACME: &str = "core/engines/pki/tests/it/acme/accounts.rs";
const PEER: Cell = Ok((
    "tests/it/tests/peers/credentials.rs",
    "expired_revoked_unknown_and_foreign_credentials_are_refused",
));
const LINK: Cell = Ok((
    "tests/it/tests/replication/tokens.rs",
    "used_expired_and_revoked_tokens_are_refused_without_deleting_data",
));
const OPERATION: Cell = Ok((
    "core/requests/node/src/tests/roles/dr_secondary.rs",
    "only_operation_tokens_and_orphan_batch_tokens_with_a_policy_are_accepted",
));
const NO_TTL: Cell = Err("it has no TTL");

const ROWS: [(&str, Cell, Cell); 10] = [
    ("peer credential", PEER, PEER),
    ("enrollment of a node", PEER, NO_TTL),
    ("certificate of a node", PEER, Err("TLS clients check the expiry")),
    ("activation token", LINK, LINK),
    ("secret of a replication link", LINK, NO_TTL),
    ("DR operation token", OPERATION, NO_TTL),
    (
        "unseal key",
        Ok(("core/requests/sys/tests/it/keys.rs", "verified_keys_replace_the_unseal_keys")),
        NO_TTL,
    ),
    ("recovery token", Err("it exists only in memory, and ends with the process"), NO_TTL),
    (
        "ACME account",
        Ok((ACME, "an_operator_sees_and_revokes_an_account")),
        Ok((ACME, "tidy_removes_expired_orders_and_then_unused_accounts")),
    ),
    (
        "ACME binding key",
        Ok((ACME, "an_unused_binding_is_listed_without_its_key_and_can_be_deleted")),
        NO_TTL,
    ),
];

#[test]
fn the_tests_of_the_other_credentials_exist() {
    for (kind, revocation, expiry) in ROWS {
        for (file, test) in [revocation, expiry].into_iter().flatten() {
            let source = fs::read_to_string(repository().join(file)).unwrap();
            assert!(source.contains(&format!("fn {test}()")), "{kind}: {file} has no test {test}");
        }
    }
}
