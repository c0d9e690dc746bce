//! Tests of the detection of a missing majority and of changed members.

use plugin_api::{Candidate, NodeIdentity};

use super::*;

/// Returns a voter that was last heard this many seconds ago.
fn voter(id: &str, leader: bool, seconds: Option<u64>) -> Member {
    Member {
        node: NodeIdentity { id: id.into(), address: format!("{id}:8201"), fingerprint: id.into() },
        leader,
        voter: true,
        candidate: Candidate::Voter,
        last_contact: seconds.map(Duration::from_secs),
        last_index: None,
    }
}

#[test]
fn the_leader_counts_the_voters_that_respond() {
    let learner = Member { voter: false, ..voter("d", false, Some(0)) };
    let mut members = vec![
        voter("a", true, Some(0)),
        voter("b", false, Some(1)),
        voter("c", false, None),
        learner,
    ];
    assert_eq!(missing_majority(&members, "a", super::TakeOver::Possible), None);
    members[1] = voter("b", false, Some(9));
    let problem = missing_majority(&members, "a", super::TakeOver::Possible).unwrap();
    assert!(problem.contains("2 of its 3 voters, and this node reaches only 1"), "{problem}");
}

#[test]
fn a_follower_needs_a_leader_that_responds() {
    let is_missing = |first| {
        missing_majority(&[first, voter("b", false, Some(0))], "b", super::TakeOver::Possible)
            .is_some()
    };
    assert!(!is_missing(voter("a", true, Some(1))));
    assert!(is_missing(voter("a", true, Some(9))));
    assert!(is_missing(voter("a", false, None)));
    assert_eq!(
        missing_majority(&[], "b", super::TakeOver::Possible),
        None,
        "a node without a cluster"
    );
}

#[test]
fn each_change_of_the_members_has_a_line() {
    let before = [voter("a", true, None), voter("b", false, None), voter("c", false, None)];
    assert_eq!(changes(&before, &before), [""; 0]);
    let mut moved = voter("b", true, None);
    moved.node.address = "new:8201".to_owned();
    let after =
        [Member { voter: false, ..voter("a", false, None) }, moved, voter("d", false, None)];
    let lines = [
        "\"a\" is a non-voter now",
        "\"b\" has the address new:8201 now",
        "\"b\" is the leader now",
        "\"d\" has joined as a voter at d:8201",
        "\"c\" was removed",
    ];
    assert_eq!(changes(&before, &after), lines.map(|line| format!("the cluster member {line}")));
}
