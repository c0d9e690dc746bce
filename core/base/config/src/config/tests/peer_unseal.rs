//! Tests of the key `unseal_from_peers`.

use super::load_whole;

const RAFT: &str = r#"storage "raft" { path = "/data" }"#;

fn load(rest: &str, value: &str) -> Result<bool, String> {
    let loaded = load_whole("c.hcl", &format!("unseal_from_peers = {value}\n{rest}"))?;
    Ok(loaded.config.unseal_from_peers)
}

#[test]
fn the_key_is_off_by_default_and_works_with_raft_and_shamir() {
    assert!(!load_whole("c.hcl", RAFT).unwrap().config.unseal_from_peers);
    assert_eq!(load(RAFT, "true"), Ok(true));
    assert_eq!(load(&format!("{RAFT} seal \"shamir\" {{}}"), "\"true\""), Ok(true));
}

#[test]
fn the_key_is_rejected_where_it_cannot_work() {
    let lock = r#"storage "inmem" {} ha_storage "raft" { path = "/data" }"#;
    for (rest, cause) in [
        (r#"storage "inmem" {}"#.to_owned(), "needs the storage \"raft\""),
        (lock.to_owned(), "needs the storage \"raft\""),
        (format!("{RAFT} witness = true"), "a witness is never unsealed"),
        (format!("{RAFT} seal \"awskms\" {{}}"), "has the seal \"awskms\""),
        (format!("{RAFT} seal \"awskms\" {{ disabled = true }}"), "has the seal \"awskms\""),
    ] {
        let error = load(&rest, "true").unwrap_err();
        assert!(error.starts_with("c.hcl:1") && error.contains(cause), "{error}");
        assert_eq!(load(&rest, "false"), Ok(false));
    }
}
