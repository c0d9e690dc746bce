//! Tests of the conversion of barrier errors.

use super::*;

#[test]
fn barrier_errors_are_translated() {
    let storage = |kind| barrier::Error::Storage(plugin_api::Error::new(kind, "why"));
    let check = |error: barrier::Error, code: Code| {
        let name = error.to_string();
        let got = translate(error);
        assert_eq!(got.code, code, "{name}");
        assert!(got.source.is_some(), "{name}");
    };
    check(barrier::Error::Conflict, Code::Conflict);
    check(barrier::Error::Deposed, Code::Unavailable);
    check(barrier::Error::Sealed, Code::Sealed);
    check(barrier::Error::Reserved("core/keyring".into()), Code::InvalidRequest);
    check(storage(ErrorKind::Unavailable), Code::Unavailable);
    let no_leader = plugin_api::Error::new(ErrorKind::Unavailable, "not the leader");
    check(plugin_api::Error { retryable: false, ..no_leader }.into(), Code::Unavailable);
    check(storage(ErrorKind::Corrupt), Code::Internal);
    check(storage(ErrorKind::InvalidArgument), Code::InvalidRequest);
    check(storage(ErrorKind::TooLarge), Code::TooLarge);
    assert!(is_store_failure(&translate(storage(ErrorKind::PermissionDenied))));
    assert!(!is_store_failure(&translate(storage(ErrorKind::TooLarge))));
    assert!(!is_store_failure(&Error::new(Code::Upstream, "the database refuses")));
    let wrapped = Error::internal(translate(storage(ErrorKind::Unavailable)));
    assert!(is_store_failure(&wrapped));
}
