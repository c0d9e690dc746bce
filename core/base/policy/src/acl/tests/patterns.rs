//! Tests of wildcards in policy path patterns, and of the priority of these patterns.

use super::*;

/// Checks that the policy pattern `winner` takes priority over `loser` for a path that both match.
fn beats(winner: &str, loser: &str, path: &str) {
    let winning = format!("path {winner:?} {{ capabilities = [\"read\"] }}");
    let losing = format!("path {loser:?} {{ capabilities = [\"update\"] }}");
    for texts in [[&winning, &losing], [&losing, &winning]] {
        let acl = acl(&[texts[0], texts[1]]);
        assert_eq!(acl.capabilities(path), ["read"], "{winner} against {loser} for {path}");
    }
}

#[test]
fn more_specific_pattern_has_priority() {
    beats("a/b", "a/*", "a/b");
    beats("a/b", "a/+", "a/b");
    beats("foo/a*", "foo/+", "foo/ab");
    beats("foo/bar/+/baz", "foo/+/bar/baz", "foo/bar/bar/baz");
    beats("foo/+/bar", "foo/+/ba*", "foo/x/bar");
    beats("foo/+", "foo/*", "foo/x");
    beats("foo/bar/+/baz", "foo/+/+/baz", "foo/bar/x/baz");
    beats("foo/+/bar/ba*", "foo/+/bar/b*", "foo/x/bar/baz");
    beats("foo/*", "foo/+/+/x/*", "foo/a/b/x/y");
    beats("foo/bar*", "foo/b*", "foo/barn");
    beats("foo/b*", "foo/*", "foo/ba");
    beats("foo/*", "*", "foo/ba");
    beats("*", "+", "x/y");
    beats("+", "*", "x");
    beats("foo/+/b/+", "foo/+/+/c", "foo/a/b/c");
}

#[test]
fn wildcards_match_segments_and_prefixes() {
    let acl = acl(&[r#"
        path "/lead" { capabilities = ["read"] }
        path "a/b+c/d" { capabilities = ["read"] }
        path "a/*/b" { capabilities = ["read"] }
        path "e/+/f*" { capabilities = ["read", "list"] }
        path "g/+" { capabilities = ["list", "scan"] }
        path "h/+/*" { capabilities = ["read"] }
        path "i" { capabilities = ["list", "scan"] }
    "#]);
    check_path(&acl, "read", "lead", true);
    check_path(&acl, "read", "a/b+c/d", true);
    check_path(&acl, "read", "a/bxc/d", false);
    check_path(&acl, "read", "a/*/b", true);
    check_path(&acl, "read", "a/x/b", false);
    check_path(&acl, "read", "e/x/f", true);
    check_path(&acl, "read", "e/x/fun/more", true);
    check_path(&acl, "read", "e/x", false);
    check_path(&acl, "read", "e/x/g", false);
    check_path(&acl, "list", "g/x/", true);
    check_path(&acl, "scan", "g/x/", true);
    check_path(&acl, "list", "g/x/y/", false);
    check_path(&acl, "read", "h/x/", false);
    check_path(&acl, "read", "h/x/y/z", true);
    check_path(&acl, "read", "h/x", false);
    check_path(&acl, "list", "i/", true);
    check_path(&acl, "scan", "i/", true);
    check_path(&acl, "list", "i", true);
}
