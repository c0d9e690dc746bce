//! Policies and their rules, before they are compiled to an access control list.

use jiff::Timestamp;

use crate::{CapabilitySet, Restrictions, TemplateOptions, template};

/// An ACL policy: a named set of path rules.
#[derive(Clone, Debug, PartialEq)]
pub struct Policy {
    /// Name of the policy.
    pub name: String,
    /// Rules in the order of the policy text.
    pub rules: Vec<Rule>,
    /// Whether a policy path contains a template such as `{{identity.entity.id}}`.
    pub templated: bool,
}

/// Capabilities and restrictions for the paths that match a pattern.
#[derive(Clone, Debug, PartialEq)]
pub struct Rule {
    /// Path pattern of the policy rule, without a leading slash.
    pub path: String,
    /// Capabilities that the policy rule grants.
    pub capabilities: CapabilitySet,
    /// Restrictions on the requests that the policy rule allows.
    pub restrictions: Restrictions,
    /// Time when the policy rule expires.
    pub expiration: Option<Timestamp>,
}

impl Policy {
    /// Replaces the templates in the policy's paths by their values.
    ///
    /// `value` returns the value of a template, for example of `identity.entity.id`. If a value is
    /// missing, empty or contains characters that `options` do not allow, the rule is dropped. Its
    /// pattern could match more paths than its author meant. A rule that denies keeps its template
    /// instead, so that [`crate::Acl`] can still deny.
    #[must_use]
    pub fn fill(&self, value: &dyn Fn(&str) -> Option<String>, options: TemplateOptions) -> Self {
        let fill = |rule: &Rule| match template::fill(&rule.path, value, options) {
            Some(path) => Some(Rule { path, ..rule.clone() }),
            None => rule.capabilities.denies().then(|| rule.clone()),
        };
        Self {
            name: self.name.clone(),
            rules: self.rules.iter().filter_map(fill).collect(),
            templated: false,
        }
    }
}

impl Rule {
    /// Reports whether the policy rule's path contains a template.
    pub fn is_templated(&self) -> bool {
        self.path.contains("{{")
    }
}
