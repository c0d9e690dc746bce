//! Tests of the decisions of autopilot about cluster members.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use plugin_api::{Candidate, Member, NodeIdentity};

use super::{Stalls, is_healthy, next_change};
use crate::{
    cluster::members::{MemberChange, MemberState},
    endpoints::AutopilotConfig,
};

const DAY: Duration = Duration::from_secs(24 * 3600);

/// Returns a member whose health has not changed for `age` seconds. `role` is `leader`, `voter`,
/// `new` or `observer`.
fn member(id: &str, role: &str, healthy: bool, age: i64) -> MemberState {
    let silence = Duration::from_secs(if healthy { 0 } else { age.unsigned_abs() });
    let member = Member {
        node: NodeIdentity {
            id: id.to_owned(),
            address: format!("{id}:8201"),
            fingerprint: String::new(),
        },
        leader: role == "leader",
        voter: matches!(role, "leader" | "voter"),
        candidate: if role == "observer" { Candidate::NonVoter } else { Candidate::Voter },
        last_contact: (role != "leader").then_some(silence),
        last_index: Some(100),
    };
    let since = Timestamp::from_second(1_000_000 - age).unwrap();
    MemberState {
        member,
        healthy,
        since,
        version: String::new(),
        is_witness: false,
        is_unsealed: true,
        is_unready: false,
    }
}

fn check(members: &[MemberState], config: &AutopilotConfig, want: Option<(&str, MemberChange)>) {
    let now = Timestamp::from_second(1_000_000).unwrap();
    assert_eq!(next_change(members, &[], config, now, 100), want);
}

#[test]
fn a_new_member_gets_a_vote_when_this_is_safe() {
    let config = AutopilotConfig::default();
    let leader = || member("a", "leader", true, 100);
    let voter = |id| member(id, "voter", true, 100);
    let new = |id, age| member(id, "new", true, age);
    let promote = |id| Some((id, MemberChange::Promote));
    // With only two voters, the failure of either one would stop the cluster.
    check(&[leader(), new("b", 5)], &config, None);
    check(&[leader(), new("b", 10)], &config, promote("b"));
    check(&[leader(), new("b", 5), new("c", 0)], &config, promote("b"));
    check(&[leader(), voter("b"), new("c", 0)], &config, promote("c"));
    check(&[leader(), voter("b"), voter("c"), new("d", 5), new("e", 5)], &config, None);
    check(&[leader(), voter("b"), voter("c"), voter("d"), new("e", 0)], &config, promote("e"));
    check(&[leader(), voter("b"), member("c", "observer", true, 100)], &config, None);
    check(&[leader(), voter("b"), member("c", "new", false, 100)], &config, None);
}

#[test]
fn a_refused_change_does_not_hold_up_the_others() {
    let config = AutopilotConfig { cleanup_dead_servers: true, ..AutopilotConfig::default() };
    let members = [
        member("a", "leader", true, 100),
        member("b", "new", true, 100),
        member("c", "new", true, 100),
        member("d", "observer", false, 100_000),
    ];
    let now = Timestamp::from_second(1_000_000).unwrap();
    let refused = ["b", "c", "d"].map(str::to_owned);
    let next = |count: usize| next_change(&members, &refused[..count], &config, now, 100);

    assert_eq!(next(1), Some(("c", MemberChange::Promote)));
    assert_eq!(next(2), Some(("d", MemberChange::Remove)));
    assert_eq!(next(3), None);
}

#[test]
fn a_member_without_the_earlier_writes_gets_no_vote() {
    for last_index in [None, Some(99)] {
        let mut new = member("b", "new", true, 100);
        new.member.last_index = last_index;
        check(&[member("a", "leader", true, 100), new], &AutopilotConfig::default(), None);
    }
}

#[test]
fn dead_members_are_removed_while_enough_voters_remain() {
    let config =
        AutopilotConfig { cleanup_dead_servers: true, min_quorum: 3, ..AutopilotConfig::default() };
    let day = i64::try_from(DAY.as_secs()).unwrap();
    let voter = |id, healthy| member(id, "voter", healthy, day);
    let leader = || member("a", "leader", true, day);
    let remove = |id| Some((id, MemberChange::Remove));
    let four = [leader(), voter("b", true), voter("c", true), voter("d", false)];
    check(&four, &config, remove("d"));
    check(&four, &AutopilotConfig::default(), None);
    check(&[leader(), voter("b", true), voter("c", false)], &config, None);
    let observer = member("e", "observer", false, day);
    check(&[leader(), voter("b", true), voter("c", true), observer], &config, remove("e"));
    let recent = member("d", "voter", false, day - 1);
    check(&[leader(), voter("b", true), voter("c", true), recent], &config, None);
    // The member failed before this leader was elected.
    let mut unknown = voter("d", false);
    unknown.member.last_contact = None;
    check(&[leader(), voter("b", true), voter("c", true), unknown], &config, remove("d"));
}

#[test]
fn healthy_members_have_nearly_all_writes() {
    let config = AutopilotConfig::default();
    let check = |last_contact: Option<u64>, committed: u64, want: bool| {
        let mut member = member("b", "voter", true, 0).member;
        member.last_contact = last_contact.map(Duration::from_secs);
        assert_eq!(is_healthy(&member, committed, &config), want);
    };
    check(Some(1), 1100, true);
    check(Some(1), 1101, false);
    check(Some(10), 100, false);
    check(None, 100, false);
    assert!(is_healthy(&member("a", "leader", true, 0).member, 5000, &config));
}

#[test]
fn a_stall_lasts_while_a_member_stores_none_of_the_writes_that_it_lacks() {
    let (mut stalls, start) = (Stalls::default(), Instant::now());
    let mut member = member("b", "voter", true, 0).member;
    for (second, stored, committed, want) in [
        (0, 100, 100, 0),
        (20, 100, 101, 0),
        (25, 100, 102, 5),
        (30, 101, 102, 0),
        (45, 101, 102, 15),
        (50, 102, 102, 0),
    ] {
        let now = start + Duration::from_secs(second);
        member.last_index = Some(stored);
        stalls.update(std::slice::from_ref(&member), committed, now);
        assert_eq!(stalls.duration(&member, now).as_secs(), want, "at {second}");
    }
}
