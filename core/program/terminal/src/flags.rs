//! Parser for flags in the syntax of Go's `flag` package, which Vault and OpenBao use.
//!
//! The forms are `-flag=v`, `-flag v` and `--flag`. A boolean is `-flag` or `-flag=false`, never
//! `-flag false`. Short flags cannot be combined: `-mns` is the flag `mns`. Flags may also follow
//! the arguments; an unknown flag there is an argument. `--` ends the flags.

#[cfg(test)]
mod tests;

use hcl::units;

use crate::{api_path, durations};

/// A flag of a command.
#[derive(Debug)]
pub struct Flag {
    /// The main name, without dashes. The flag's value is looked up by this name.
    pub name: &'static str,
    aliases: &'static [&'static str],
    /// Type of the flag's value.
    pub kind: FlagType,
    /// Description of the flag for the help text.
    pub help: &'static str,
    /// Environment variable with the default value, without its prefix (`STRONGROOM_`, `BAO_` or
    /// `VAULT_`); empty if there is none.
    pub variable: &'static str,
}

/// Kind of the value of a flag.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum FlagType {
    /// A switch, which needs no value.
    Bool,
    /// Any text.
    Text,
    /// The flag takes an integer.
    Number,
    /// A duration such as `30s`, `1h30m` or `2d`, or a number of seconds. A negative one means `system`.
    Ttl,
    /// The flag takes a comma-separated list. The flag may be repeated.
    List,
    /// The flag takes a `name=value` pair. The flag may be repeated.
    Pairs,
}

impl Flag {
    /// Creates a flag without an environment variable.
    pub const fn new(name: &'static str, kind: FlagType, help: &'static str) -> Self {
        Self { name, aliases: &[], kind, help, variable: "" }
    }

    /// Creates a switch, which needs no value.
    pub const fn boolean(name: &'static str, help: &'static str) -> Self {
        Self::new(name, FlagType::Bool, help)
    }

    /// Creates a flag that takes any text.
    pub const fn text(name: &'static str, help: &'static str) -> Self {
        Self::new(name, FlagType::Text, help)
    }

    /// Creates a flag that takes an integer.
    pub const fn number(name: &'static str, help: &'static str) -> Self {
        Self::new(name, FlagType::Number, help)
    }

    /// Creates a flag that takes a duration.
    pub const fn duration(name: &'static str, help: &'static str) -> Self {
        Self::new(name, FlagType::Ttl, help)
    }

    /// Creates a flag that takes a comma-separated list.
    pub const fn list(name: &'static str, help: &'static str) -> Self {
        Self::new(name, FlagType::List, help)
    }

    /// Creates a flag that takes `name=value` pairs.
    pub const fn pairs(name: &'static str, help: &'static str) -> Self {
        Self::new(name, FlagType::Pairs, help)
    }

    /// Sets further names of the flag.
    pub const fn with_aliases(mut self, aliases: &'static [&'static str]) -> Self {
        self.aliases = aliases;
        self
    }

    /// Sets the environment variable that provides the flag's default value.
    pub const fn or_variable(mut self, variable: &'static str) -> Self {
        self.variable = variable;
        self
    }

    /// Returns the main name, and then the aliases.
    pub fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        std::iter::once(self.name).chain(self.aliases.iter().copied())
    }

    /// Reports whether `name` is the main name or an alias.
    pub fn is_named(&self, name: &str) -> bool {
        self.names().any(|own| own == name)
    }
}

/// Values of the flags of a command line, in order.
#[derive(Debug, Default)]
pub struct FlagValues {
    values: Vec<(&'static str, String)>,
    /// Names of the unknown flags that follow an argument, and count as arguments themselves.
    pub unknown: Vec<String>,
}

impl FlagValues {
    /// Reports whether a flag was given.
    pub fn has(&self, name: &str) -> bool {
        self.text(name).is_some()
    }

    /// Reports whether a boolean flag was given and is true.
    pub fn is(&self, name: &str) -> bool {
        self.boolean(name).unwrap_or_default()
    }

    /// Returns the value of a boolean flag.
    pub fn boolean(&self, name: &str) -> Option<bool> {
        self.text(name).and_then(units::boolean)
    }

    /// Returns the last value of a flag.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.values.iter().rev().find(|(given, _)| *given == name).map(|(_, text)| text.as_str())
    }

    /// Returns the last value of a flag, unless it is empty. A script that passes an unset shell
    /// variable gives an empty value.
    pub fn non_empty(&self, name: &str) -> Option<&str> {
        self.text(name).filter(|text| !text.is_empty())
    }

    /// Returns the last value of a flag as a number.
    pub fn number(&self, name: &str) -> Option<i64> {
        number(self.text(name)?)
    }

    /// Returns the last value of a flag as a duration of the API: `3600s` or `system`.
    pub fn ttl(&self, name: &str) -> Option<String> {
        let text = self.non_empty(name)?;
        Some(durations::parse(text).map_or_else(|| "system".to_owned(), |s| format!("{s}s")))
    }

    /// Returns all elements of a list flag.
    pub fn list(&self, name: &str) -> Vec<&str> {
        let all = self.values.iter().filter(|(given, _)| *given == name);
        all.flat_map(|(_, text)| text.split(',')).map(str::trim).filter(|t| !t.is_empty()).collect()
    }

    /// Returns all values of a repeated flag whose values may contain commas.
    pub fn each(&self, name: &str) -> Vec<&str> {
        let all = self.values.iter().filter(|(given, _)| *given == name);
        all.map(|(_, text)| api_path::name(text)).collect()
    }

    /// Returns all names and values of a flag.
    pub fn pairs(&self, name: &str) -> Vec<(&str, &str)> {
        let all = self.values.iter().filter(|(given, _)| *given == name);
        all.filter_map(|(_, text)| text.split_once('=')).collect()
    }
}

/// Separates flags from arguments. Returns an error for an unknown flag or a wrong value.
pub fn parse(
    known: &[&'static [Flag]],
    words: &[String],
) -> Result<(FlagValues, Vec<String>), String> {
    let mut given = FlagValues::default();
    let mut arguments = Vec::new();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        if word == "--" {
            arguments.extend(words.cloned());
            break;
        }

        let Some((name, value)) = split_flag(word) else {
            arguments.push(word.clone());
            continue;
        };

        let flag = known.iter().flat_map(|flags| flags.iter()).find(|f| f.is_named(name));
        let Some(flag) = flag else {
            // Before the first argument, an unknown flag is an error. Later, it is an argument.
            if arguments.is_empty() {
                let hint = suggestion(known, name);
                return Err(format!("flag provided but not defined: -{name}{hint}"));
            }
            given.unknown.push(name.to_owned());
            arguments.push(word.clone());
            continue;
        };

        let value = match (value, flag.kind) {
            (Some(value), _) => value.to_owned(),
            (None, FlagType::Bool) => "true".to_owned(),
            (None, _) => {
                words.next().cloned().ok_or_else(|| format!("flag needs an argument: -{name}"))?
            }
        };
        check(flag.kind, &value).map_err(|expected| {
            format!("invalid value {value:?} for flag -{name}: must be {expected}")
        })?;
        given.values.push((flag.name, value));
    }
    Ok((given, arguments))
}

/// Returns the flag or command in `known` that a misspelled name resembles most.
pub fn nearest<'k>(name: &str, known: impl Iterator<Item = &'k str>) -> Option<&'k str> {
    // One-letter names are left out, because every other letter would resemble them.
    let known = known.filter(|name| name.len() > 1);
    // `hcl::nearest` is made for configuration keys, which have underscores instead of hyphens.
    let keys: Vec<(String, &str)> = known.map(|name| (name.replace('-', "_"), name)).collect();
    let found = hcl::nearest(&name.replace('_', "-"), keys.iter().map(|(key, _)| key.as_str()))?;
    keys.iter().find(|(key, _)| key == found).map(|(_, name)| *name)
}

/// Returns a new line that suggests a flag for an unknown one; empty if no flag is similar.
pub(crate) fn suggestion(known: &[&'static [Flag]], name: &str) -> String {
    let names = known.iter().copied().flatten().flat_map(Flag::names);
    let meant = nearest(name, names.chain(["help"]));
    meant.map(|meant| format!("\nDid you mean -{meant}?")).unwrap_or_default()
}

/// Splits a word such as `-name=value`. Returns `None` for an argument; `-` is an argument.
fn split_flag(word: &str) -> Option<(&str, Option<&str>)> {
    let rest = word.strip_prefix('-')?;
    let rest = rest.strip_prefix('-').unwrap_or(rest);
    if rest.is_empty() || rest.starts_with(['-', '=']) {
        return None;
    }
    match rest.split_once('=') {
        Some((name, value)) => Some((name, Some(value))),
        None => Some((rest, None)),
    }
}

/// Parses a decimal or hexadecimal number. An empty text is 0, as in Vault.
fn number(text: &str) -> Option<i64> {
    match text.strip_prefix("0x") {
        Some(digits) => i64::from_str_radix(digits, 16).ok(),
        None if text.is_empty() => Some(0),
        None => text.parse().ok(),
    }
}

/// Checks the value of a flag. The error describes a valid value.
fn check(kind: FlagType, value: &str) -> Result<(), &'static str> {
    let (is_valid, expected) = match kind {
        FlagType::Bool => (units::boolean(value).is_some(), "true or false"),
        FlagType::Number => (number(value).is_some(), "a whole number"),
        FlagType::Ttl => (
            matches!(value, "" | "system")
                || durations::parse(value.strip_prefix('-').unwrap_or(value)).is_some(),
            "a duration such as 90s, 1h30m or 2d",
        ),
        FlagType::Pairs => {
            (value.split_once('=').is_some_and(|(name, _)| !name.is_empty()), "name=value")
        }
        FlagType::Text | FlagType::List => return Ok(()),
    };
    if is_valid { Ok(()) } else { Err(expected) }
}
