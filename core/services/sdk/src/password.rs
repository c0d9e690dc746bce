//! Password policies: rules in HCL or JSON from which random passwords are generated.

use std::{collections::BTreeSet, ops::RangeInclusive};

use crypto::random;
use hcl::Body;
use logical::{Error, PASSWORD_POLICIES, Result, View};
use plugin_api::Secret;
use serde::Deserialize;

use crate::{Collection, decode};

/// Allowed numbers of characters in a password.
const LENGTHS: RangeInclusive<usize> = 4..=100;
/// Maximum number of different characters in all rules together.
const CHARSET_MAX: usize = 256;
/// Number of labels of a block `rule`. The label is the type of the rule.
const RULE_LABELS: usize = 1;
/// Maximum size of the text of a policy.
const TEXT_BYTES_MAX: usize = 64 << 10;

/// The rules from which passwords are generated.
#[derive(Debug)]
pub struct PasswordPolicy {
    length: usize,
    rules: Vec<CharsetRule>,
    /// The characters of all rules.
    charset: Vec<char>,
    ignored_keys: BTreeSet<String>,
}

/// A set of characters, of which a password has at least `count`.
#[derive(Debug)]
struct CharsetRule {
    charset: Vec<char>,
    count: usize,
}

/// The part of a stored policy that engines read.
#[derive(Deserialize)]
struct Stored {
    #[serde(default)]
    policy: String,
}

impl PasswordPolicy {
    /// Reads a policy of `sys/policies/password` in the namespace of a mount.
    pub async fn named(view: &dyn View, name: &str) -> Result<Option<Self>> {
        let key = Collection::<()>::new(PASSWORD_POLICIES).key(name)?;
        let Some(record) = view.password_policy(name).await? else { return Ok(None) };
        Self::parse(&decode::<Stored>(&key, &record)?.policy).map(Some)
    }

    /// Parses and validates a policy in Vault's format.
    pub fn parse(text: &str) -> Result<Self> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(invalid(format!("policy has more than {TEXT_BYTES_MAX} bytes")));
        }

        let text = hcl::text::with_line_feeds(text.trim_start_matches('\u{feff}'));
        let body =
            hcl::parse(&text).map_err(|error| invalid(format!("unable to decode: {error}")))?;

        let mut ignored_keys: BTreeSet<_> = unknown_keys(&body, ["length", "rule"]).collect();
        let mut rules = Vec::new();
        for block in body.blocks("rule", RULE_LABELS).map_err(invalid)? {
            if block.labels != ["charset"] {
                let kind = block.labels.concat();
                return Err(invalid(format!("unrecognized rule type {kind:?}; use \"charset\"")));
            }
            ignored_keys.extend(unknown_keys(block.body, ["charset", "min-chars"]));
            rules.push(CharsetRule::parse(block.body)?);
        }

        let charset = distinct(rules.iter().flat_map(|rule| rule.charset.iter().copied()));
        let policy = Self { length: number(&body, "length")?, rules, charset, ignored_keys };
        policy.validate()?;
        Ok(policy)
    }

    fn validate(&self) -> Result<()> {
        self.validate_charsets()?;
        self.validate_length()
    }

    fn validate_charsets(&self) -> Result<()> {
        if self.charset.is_empty()
            || self.rules.iter().any(|it| it.count > 0 && it.charset.is_empty())
        {
            return Err(invalid("no charset specified; add rule \"charset\" { charset = \"…\" }"));
        }
        if self.charset.len() > CHARSET_MAX {
            return Err(invalid(format!(
                "charset has more than {CHARSET_MAX} different characters"
            )));
        }
        if self.charset.iter().any(|&it| it.is_control() || (it.is_whitespace() && it != ' ')) {
            return Err(invalid("non-printable character in charset"));
        }
        Ok(())
    }

    fn validate_length(&self) -> Result<()> {
        let length = self.length;
        if !LENGTHS.contains(&length) {
            let (min, max) = LENGTHS.into_inner();
            return Err(invalid(format!(
                "passwords must be between {min} and {max} characters; set length"
            )));
        }

        let required = self.rules.iter().map(|rule| rule.count).fold(0, usize::saturating_add);
        if required > length {
            return Err(invalid(format!(
                "specified rules require at least {required} characters but {length} is specified"
            )));
        }
        Ok(())
    }

    /// Returns the keys of the text that have no effect, such as the misspelled `min_chars`.
    pub fn ignored_keys(&self) -> impl Iterator<Item = &str> {
        self.ignored_keys.iter().map(String::as_str)
    }

    /// Generates a random password that meets all rules.
    pub fn generate(&self) -> Secret<String> {
        // Each character gets a charset: first those that the rules require, then the combined one.
        let required = self.rules.iter().flat_map(|it| std::iter::repeat_n(&it.charset, it.count));
        let charsets = required.chain(std::iter::repeat(&self.charset)).take(self.length);

        // Each character takes two random numbers: its index in the charset, and its position.
        // Random positions keep the required characters from gathering at the beginning.
        let choices = charsets.clone().zip(1..).flat_map(|(set, positions)| [set.len(), positions]);
        let drawn = random::indices(&choices.collect::<Vec<_>>());

        let mut password = Vec::with_capacity(self.length);
        for (charset, &[index, position]) in charsets.zip(drawn.as_chunks::<2>().0) {
            if let Some(&character) = charset.get(index) {
                password.insert(position.min(password.len()), character);
            }
        }
        Secret::new(password.into_iter().collect())
    }
}

impl CharsetRule {
    fn parse(body: &Body) -> Result<Self> {
        let charset = body.last("charset").map_or(Some(""), |item| item.value.scalar());
        let charset = charset.ok_or_else(|| invalid("charset must be a string"))?;
        Ok(Self { charset: distinct(charset.chars()), count: number(body, "min-chars")? })
    }
}

/// Reads a whole number. A missing or negative number counts as 0, as in Vault.
fn number(body: &Body, key: &str) -> Result<usize> {
    let Some(item) = body.last(key) else { return Ok(0) };
    let number = item.value.scalar().and_then(|text| text.parse::<i64>().ok());
    let number = number.ok_or_else(|| invalid(format!("{key} must be a whole number")))?;
    Ok(usize::try_from(number).unwrap_or(0))
}

/// Removes repeated characters, which would be more likely than the others.
fn distinct(characters: impl Iterator<Item = char>) -> Vec<char> {
    characters.collect::<BTreeSet<_>>().into_iter().collect()
}

fn unknown_keys(body: &Body, known: [&'static str; 2]) -> impl Iterator<Item = String> {
    body.items.iter().map(|item| item.key.clone()).filter(move |key| !known.contains(&key.as_str()))
}

fn invalid(cause: impl std::fmt::Display) -> Error {
    Error::invalid(format!("invalid password policy: {cause}"))
}
