//! Tests of the health errors that stop the server.

use plugin_api::{Error, ErrorKind};

use super::reason_to_stop;

#[test]
fn only_a_damaged_storage_stops_the_server() {
    let temporary = [
        ErrorKind::Unavailable,
        ErrorKind::Timeout,
        ErrorKind::Unauthenticated,
        ErrorKind::PermissionDenied,
        ErrorKind::Unsupported,
        ErrorKind::Internal,
        ErrorKind::Panicked,
    ];
    for kind in temporary {
        assert!(reason_to_stop(&Error::new(kind, "temporary")).is_none());
    }

    let damage = Error::new(ErrorKind::Corrupt, "could not sync x: i/o error");
    let text = reason_to_stop(&damage).unwrap().to_string();
    assert!(text.contains("could not sync x") && text.contains("start the server"), "{text}");
}
