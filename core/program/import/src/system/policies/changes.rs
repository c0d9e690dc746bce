//! Finds the rules of a policy that Strongroom reads otherwise than Vault and OpenBao.
//!
//! `docs/reference/vault/access.md` lists these differences. A rule counts if some request may get another
//! decision, because the import does not know which requests the clients send.

use policy::{Capability, Rule};

const UNRESOLVED_DENY: &str = "If a template in a deny rule has no value for a token, the rule \
                               denies all paths with the same beginning. The source ignores it.";
const WIDER_DENY: &str = "A deny rule also holds with or without a final slash, for names in \
                          another case, and for other paths to the same object.";
const WILDCARD_VALUE: &str =
    "A rule with a template does not apply if the inserted value has a wildcard.";
const PARAMETERS: &str = "Limits of parameters judge the values that the endpoint uses, in any \
                          spelling, and the data of KV 2 secrets.";
const MOUNT_ITSELF: &str = "A rule for sys/mounts/NAME/* does not apply to the mount itself.";
const AUTH_TUNE: &str = "sys/mounts/auth/NAME/tune needs the capability sudo.";

/// Folders whose endpoints have twins, or names in which the case does not count.
const WITH_SPELLINGS: [&str; 4] = ["sys/", "auth/", "identity/", "+/"];

/// Returns a sentence for each change of a rule. `inserts_wildcards` is whether the source fills a
/// template with any value.
pub(super) fn of_rule(rule: &Rule, inserts_wildcards: bool) -> impl Iterator<Item = &'static str> {
    let (path, has) = (rule.path.as_str(), |it| rule.capabilities.contains(it));
    let (denies, folder) = (rule.capabilities.denies(), path.strip_suffix('*'));
    let has_spellings = folder.is_none_or(|start| {
        WITH_SPELLINGS.iter().any(|area| start.starts_with(area) && start != *area)
    });
    let is_below_mount = folder.and_then(|start| start.strip_prefix("sys/mounts/"));
    let tunes_auth = path.starts_with("sys/mounts/auth/")
        || folder.is_some_and(|start| "sys/mounts/auth/".starts_with(start));
    let limits = &rule.restrictions;
    let limits_parameters = !(limits.allowed_parameters.0.is_empty()
        && limits.denied_parameters.0.is_empty()
        && limits.required_parameters.is_empty());
    let changes = [
        (denies && rule.is_templated(), UNRESOLVED_DENY),
        (denies && has_spellings, WIDER_DENY),
        (!denies && rule.is_templated() && inserts_wildcards, WILDCARD_VALUE),
        (!denies && limits_parameters, PARAMETERS),
        (!denies && is_below_mount.is_some_and(|name| name.ends_with('/')), MOUNT_ITSELF),
        (!denies && tunes_auth && has(Capability::Update) && !has(Capability::Sudo), AUTH_TUNE),
    ];
    changes.into_iter().filter_map(|(applies, change)| applies.then_some(change))
}

#[cfg(test)]
mod tests {
    use policy::Policy;

    use super::*;

    #[test]
    fn only_rules_with_another_meaning_are_named() {
        let cases: [(&str, &str, &[&str]); 10] = [
            ("kv/*", r#"["read"]"#, &[]),
            ("kv/private/*", r#"["deny"]"#, &[]),
            ("sys/*", r#"["deny"]"#, &[]),
            ("sys/mounts/*", r#"["update", "sudo"]"#, &[]),
            ("kv/{{identity.entity.name}}/*", r#"["deny"]"#, &[UNRESOLVED_DENY]),
            ("sys/policy/admin*", r#"["deny"]"#, &[WIDER_DENY]),
            ("kv/{{identity.entity.name}}", r#"["read"]"#, &[WILDCARD_VALUE]),
            ("kv/a", r#"["update"] required_parameters = ["b"]"#, &[PARAMETERS]),
            ("sys/mounts/kv/*", r#"["read"]"#, &[MOUNT_ITSELF]),
            ("sys/mounts/*", r#"["update"]"#, &[AUTH_TUNE]),
        ];
        for (path, rest, expected) in cases {
            let text = format!("path {path:?} {{ capabilities = {rest} }}");
            let policy = Policy::parse("test", &text).unwrap();
            assert_eq!(Vec::from_iter(of_rule(&policy.rules[0], true)), expected, "{text}");
        }
    }
}
