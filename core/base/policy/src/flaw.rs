//! Finds the parts of a valid policy that have no effect, although they may restrict access.
//!
//! A new policy must have no flaw. A stored policy keeps its meaning, because an upgrade of the
//! server must not change what a token may do.

use std::{borrow::Cow, collections::BTreeSet};

use hcl::{Body, Item, Pos, Value};

use crate::{Policy, Result};

/// A part of a policy that does not mean what it says.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum Flaw {
    /// A key occurs twice in one block. The message equals Vault's.
    #[error("The argument {key:?} at {at} was already set. Each argument can only be defined once")]
    RepeatedKey {
        /// Key that occurs twice in the policy.
        key: String,
        /// Position of the second key in the policy text.
        at: Pos,
    },
    /// A comment hides lines that end with a carriage return.
    #[error(
        "a comment hides the lines after it, because they end with CR only; save the policy with LF or CRLF line ends"
    )]
    HiddenLines,
    /// A rule requires a second factor, which this server cannot check.
    #[error(
        "path {path:?}: this server cannot enforce mfa_methods, so the rule grants access without a second factor; remove the key or the rule"
    )]
    Mfa {
        /// Path of the rule.
        path: String,
        /// Position of the key `mfa_methods` in the policy text.
        at: Pos,
    },
}

impl Policy {
    /// Parses a policy that a client wants to store. Fails if it has a [`Flaw`].
    pub fn parse_new(name: &str, text: &str) -> Result<Self> {
        let policy = Self::parse(name, text)?;
        match Flaw::find(text) {
            Some(flaw) => Err(flaw.into()),
            None => Ok(policy),
        }
    }
}

impl Flaw {
    /// Returns the first flaw in the text of a valid policy.
    pub fn find(text: &str) -> Option<Self> {
        // `shown` has LF in place of CR line ends. If it means something else, a comment has hidden
        // lines.
        if let Cow::Owned(shown) = hcl::text::with_line_feeds(text)
            && Policy::parse("", &shown) != Policy::parse("", text)
        {
            return Some(Self::HiddenLines);
        }

        let body = hcl::parse(text).ok()?;
        if let Some((item, _)) = body.repeated().find(|(item, _)| item.key != "path") {
            return Some(Self::repeated(item));
        }

        let rules = body.blocks("path", 1).ok()?;
        rules.iter().find_map(|rule| Self::in_rule(rule.labels.first()?, rule.body))
    }

    pub(crate) fn line(&self) -> Option<u32> {
        match self {
            Self::RepeatedKey { at, .. } | Self::Mfa { at, .. } => Some(at.line),
            Self::HiddenLines => None,
        }
    }

    fn in_rule(path: &str, rule: &Body) -> Option<Self> {
        // A key with `=` must not repeat. Several blocks without `=`, such as `denied_parameters {
        // … }`, complement each other.
        if let Some((item, _)) = rule.repeated().find(|(item, _)| item.assigned) {
            return Some(Self::repeated(item));
        }

        let mut seen = BTreeSet::new();
        for item in &rule.items {
            match &item.value {
                Value::List(methods) if item.key == "mfa_methods" && !methods.is_empty() => {
                    return Some(Self::Mfa { path: path.to_owned(), at: item.at });
                }
                Value::Object(parameters) => {
                    // The case of a parameter's name does not count.
                    let is_repeated =
                        |name: &&Item| !seen.insert((&item.key, name.key.to_lowercase()));
                    if let Some(parameter) = parameters.items.iter().find(is_repeated) {
                        return Some(Self::repeated(parameter));
                    }
                }
                _ => {}
            }
        }

        None
    }

    fn repeated(item: &Item) -> Self {
        Self::RepeatedKey { key: item.key.clone(), at: item.at }
    }
}

#[cfg(test)]
mod tests;
