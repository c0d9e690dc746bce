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

/// Folders in which several paths lead to the same object, or in which names ignore the case.
const WITH_SPELLINGS: [&str; 4] = ["sys/", "auth/", "identity/", "+/"];

/// How the source treats a value with a wildcard in a template of a policy.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum WildcardValues {
    /// The source inserts any value, while Strongroom does not.
    Inserted,
    /// The report has no difference to name.
    Unchanged,
}

/// Returns a sentence for each change of a rule.
pub(super) fn of_rule(rule: &Rule, wildcard_values: WildcardValues) -> Vec<&'static str> {
    let mut changes = Vec::new();
    if rule.capabilities.denies() {
        if rule.is_templated() {
            changes.push(UNRESOLVED_DENY);
        }
        if has_other_spellings(&rule.path) {
            changes.push(WIDER_DENY);
        }
        return changes;
    }

    if rule.is_templated() && wildcard_values == WildcardValues::Inserted {
        changes.push(WILDCARD_VALUE);
    }
    if limits_parameters(rule) {
        changes.push(PARAMETERS);
    }
    if is_below_one_mount(&rule.path) {
        changes.push(MOUNT_ITSELF);
    }
    if tunes_auth_without_sudo(rule) {
        changes.push(AUTH_TUNE);
    }
    changes
}

/// Reports whether other paths may lead to the same objects as this path.
///
/// A path without a final `*` always has a second spelling, with or without a final slash.
fn has_other_spellings(path: &str) -> bool {
    let Some(start) = path.strip_suffix('*') else { return true };
    WITH_SPELLINGS.iter().any(|area| start.starts_with(area) && start != *area)
}

fn limits_parameters(rule: &Rule) -> bool {
    let limits = &rule.restrictions;
    !limits.allowed_parameters.0.is_empty()
        || !limits.denied_parameters.0.is_empty()
        || !limits.required_parameters.is_empty()
}

/// Reports whether a path has the form `sys/mounts/NAME/*`.
fn is_below_one_mount(path: &str) -> bool {
    path.strip_prefix("sys/mounts/").is_some_and(|rest| rest.ends_with("/*"))
}

fn tunes_auth_without_sudo(rule: &Rule) -> bool {
    const AUTH_MOUNTS: &str = "sys/mounts/auth/";
    let path = rule.path.as_str();
    let reaches_auth_mounts = path.starts_with(AUTH_MOUNTS)
        || path.strip_suffix('*').is_some_and(|start| AUTH_MOUNTS.starts_with(start));

    reaches_auth_mounts
        && rule.capabilities.contains(Capability::Update)
        && !rule.capabilities.contains(Capability::Sudo)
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
            assert_eq!(of_rule(&policy.rules[0], WildcardValues::Inserted), expected, "{text}");
        }
    }
}
