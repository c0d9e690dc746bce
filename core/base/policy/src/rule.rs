//! Policies and their rules, before they are compiled to an access control list.

use jiff::Timestamp;

use crate::{CapabilitySet, Restrictions, TemplateOptions, TemplatesTooLarge, template};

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
    /// Line of the policy text at which the rule begins, from 1.
    pub line: u32,
    /// Capabilities that the policy rule grants.
    pub capabilities: CapabilitySet,
    /// Restrictions on the requests that the policy rule allows.
    pub restrictions: Restrictions,
    /// Time when the policy rule expires.
    pub expiration: Option<Timestamp>,
}

impl Policy {
    /// Reports whether a rule has the capability `deny`, or [`Restrictions`].
    pub fn restricts(&self) -> bool {
        let unrestricted = Restrictions::default();
        self.rules
            .iter()
            .any(|rule| rule.capabilities.denies() || rule.restrictions != unrestricted)
    }

    /// Replaces the templates in the policy's paths by their values.
    ///
    /// `value` returns the value of a template, for example of `identity.entity.id`. `inserted`
    /// counts the bytes of the values in all policies of a token.
    ///
    /// A value is *unsafe* if it is empty, contains `{{`, has characters that `options` do not
    /// allow, or gives the pattern a `+*`. The pattern could then match other paths than its author
    /// meant. Each rule becomes:
    ///
    /// | Values | Rule that allows | Rule that denies |
    /// |---|---|---|
    /// | all safe | filled | filled |
    /// | one is unsafe | unfilled | both unfilled and filled |
    /// | one is missing | unfilled | unfilled |
    ///
    /// An [`crate::Acl`] ignores an unfilled rule that allows. An unfilled `deny` matches all paths
    /// that begin with the text before its first template. That wide pattern has a low priority, so
    /// the filled `deny` is added too.
    pub fn fill(
        &self,
        value: &dyn Fn(&str) -> Option<String>,
        options: TemplateOptions,
        inserted: &mut usize,
    ) -> Result<Self, TemplatesTooLarge> {
        let mut rules = Vec::with_capacity(self.rules.len());

        for rule in &self.rules {
            let denies = rule.capabilities.denies();
            // A slash in a value could make a rule allow other folders. In a `deny` it grants
            // nothing.
            let options = TemplateOptions { slashes: options.slashes || denies, ..options };
            let filled = template::fill(&rule.path, value, options, inserted)?;

            if !filled.as_ref().is_some_and(|filled| filled.is_safe) {
                rules.push(rule.clone());
            }
            if let Some(filled) = filled.filter(|filled| filled.is_safe || denies) {
                // A value can put a slash at the start of the path. Lookups remove leading slashes,
                // so the `deny` would then never match.
                let path = if denies { filled.path.trim_start_matches('/') } else { &filled.path };
                rules.push(Rule { path: path.to_owned(), ..rule.clone() });
            }
        }

        // The result needs no further filling, even if some rules have kept their templates.
        Ok(Self { name: self.name.clone(), rules, templated: false })
    }
}

impl Rule {
    /// Reports whether the policy rule's path contains a template.
    pub fn is_templated(&self) -> bool {
        self.path.contains("{{")
    }
}
