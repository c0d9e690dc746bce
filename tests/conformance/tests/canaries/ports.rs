//! Tests of the choice of free ports.

use std::collections::BTreeSet;

#[test]
fn no_port_is_returned_twice() {
    let ports: BTreeSet<u16> = (0..1_000).map(|_| conformance::free_port().unwrap()).collect();
    assert_eq!(ports.len(), 1_000);
}
