//! Tests that a list with a shared layer decides like a list that is compiled as a whole.

use super::*;

const PATTERNS: [&str; 9] =
    ["a/X", "a/X/", "a/X*", "a/X/*", "a/X/c", "+/X", "+/X/*", "a/X/+", "a/*"];
const PATHS: [&str; 9] = ["a/", "a/b", "a/b/", "a/bb", "a/b/c", "a/b/d", "a/c", "z/b", "z/b/c"];

/// Compares both lists for a policy, and reports whether its rules can be shared.
fn compare(text: &str) -> bool {
    let policy = Policy::parse("p0", text).unwrap();
    let filled = policy.fill(&|_| Some("b".to_owned()), TemplateOptions::default(), &mut 0);
    let filled = [Arc::new(filled.unwrap())];
    let Some(layered) = acl(&[text]).with_filled(&filled, Timestamp::now()) else { return false };
    let whole = Acl::new(&filled);
    assert_eq!(layered.resultant(), whole.resultant(), "{text}");
    assert_eq!(layered.has_denials(), whole.has_denials(), "{text}");
    for path in PATHS {
        let judge = |it: &Acl| {
            (it.capabilities(path), it.denies(path, Capability::Read), it.grants_below(path))
        };
        assert_eq!(judge(&layered), judge(&whole), "{path} with {text}");
    }
    true
}

#[test]
fn layers_decide_like_one_table() {
    let rule = |pattern: &str, value: &str, capability: &str| {
        format!("path {:?} {{ capabilities = [{capability:?}] }}\n", pattern.replace('X', value))
    };
    for plain in PATTERNS {
        for template in PATTERNS {
            for (first, second) in [("read", "update"), ("deny", "update"), ("read", "deny")] {
                let text =
                    [rule(plain, "b", first), rule(template, "{{identity.entity.name}}", second)];
                let must_share = plain != template && (first, second) == ("read", "update");
                assert!(compare(&text.concat()) || !must_share, "{text:?}");
            }
        }
    }
    assert!(compare(&[DEFAULT, ENFORCED].concat()));
}

#[test]
fn a_template_expires_although_the_shared_layer_does_not() {
    let time = |second| Timestamp::from_second(second).unwrap();
    let text = r#"path "a/{{identity.entity.name}}" { capabilities = ["read"] }"#;
    let mut policy = Policy::parse("p0", text).unwrap();
    policy.rules[0].expiration = Some(time(2));
    let filled = policy.fill(&|_| Some("b".to_owned()), TemplateOptions::default(), &mut 0);
    let (filled, shared) = ([Arc::new(filled.unwrap())], Acl::at(&[Arc::new(policy)], time(0)));
    let before = shared.with_filled(&filled, time(1)).unwrap();
    assert_eq!((before.capabilities("a/b"), before.expires()), (vec!["read"], Some(time(2))));
    assert_eq!(shared.with_filled(&filled, time(2)).unwrap().capabilities("a/b"), ["deny"]);
}

#[test]
fn only_the_policies_of_the_shared_list_become_a_layer() {
    let text = r#"path "a/{{identity.entity.name}}" { capabilities = ["read"] }"#;
    let policies = |text: &str| [Arc::new(Policy::parse("p0", text).unwrap())];
    let now = Timestamp::now();
    let shared = acl(&[text]);
    assert!(shared.with_filled(&[], now).is_none());
    assert!(shared.with_filled(&policies(""), now).is_none());

    let filled = policies(r#"path "a/b" { capabilities = ["read"] }"#);
    let layered = shared.with_filled(&filled, now).unwrap();
    assert!(layered.with_filled(&filled, now).is_none());
}
