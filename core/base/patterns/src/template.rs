//! The scanner of templates.
//!
//! A template has either placeholders such as `{{identity.entity.id}}`, or actions in the notation
//! of Go, such as `{{- .Name | printf "%s}}" }}`. The caller gives them their meaning.

/// Reads a template from its start to its end.
pub struct Scanner<'a> {
    rest: &'a str,
}

/// A placeholder, and the text since the previous one.
#[derive(Debug, Eq, PartialEq)]
pub struct Placeholder<'a> {
    /// The plain text before the placeholder.
    pub before: &'a str,
    /// The text between the braces, without white space at its ends.
    pub name: &'a str,
}

/// The error for a `{{` that no `}}` follows.
#[derive(Debug, Eq, PartialEq)]
pub struct Unclosed;

impl<'a> Scanner<'a> {
    /// Creates a scanner at the start of a template.
    pub fn new(template: &'a str) -> Self {
        Self { rest: template }
    }

    /// Returns the text that the scanner has not read.
    pub fn rest(&self) -> &'a str {
        self.rest
    }

    /// Reads the next placeholder. Returns `None` if only plain text is left.
    pub fn placeholder(&mut self) -> Result<Option<Placeholder<'a>>, Unclosed> {
        let Some(before) = self.until("{{") else { return Ok(None) };
        let name = self.until("}}").ok_or(Unclosed)?.trim();
        Ok(Some(Placeholder { before, name }))
    }

    /// Reads the start of the next action, and returns the plain text before it. `{{-` removes the
    /// white space at the end of that text. Returns `None` if only plain text is left.
    pub fn open_action(&mut self) -> Option<&'a str> {
        let before = self.until("{{")?;
        let Some(rest) = self.rest.strip_prefix('-') else { return Some(before) };
        self.rest = rest;
        Some(before.trim_end())
    }

    /// Reads the end of an action, if it follows. `-}}` removes the white space after it.
    pub fn close_action(&mut self) -> bool {
        if self.symbol("-}}") {
            self.rest = self.rest.trim_start();
            return true;
        }
        self.symbol("}}")
    }

    /// Reads the rest of an action that has no strings, and returns it without white space at its ends.
    pub fn finish_action(&mut self) -> Result<&'a str, Unclosed> {
        let action = self.until("}}").ok_or(Unclosed)?;
        let Some(action) = action.strip_suffix('-') else { return Ok(action.trim()) };
        self.rest = self.rest.trim_start();
        Ok(action.trim())
    }

    /// Skips white space, and then `symbol` if it follows. Reports whether it did follow.
    pub fn symbol(&mut self, symbol: &str) -> bool {
        self.rest = self.rest.trim_start();
        self.rest.strip_prefix(symbol).map(|rest| self.rest = rest).is_some()
    }

    /// Skips white space, and reads the characters that `is_letter` accepts. There may be none.
    pub fn word(&mut self, is_letter: impl Fn(char) -> bool) -> &'a str {
        let text = self.rest.trim_start();
        self.rest = text.trim_start_matches(is_letter);
        text.strip_suffix(self.rest).unwrap_or_default()
    }

    /// Skips white space, and reads a string in quotes or backticks, if one follows. The error is a
    /// sentence for the operator.
    pub fn string(&mut self) -> Result<Option<String>, &'static str> {
        if self.symbol("`") {
            return Ok(Some(self.until("`").ok_or("the closing ` is missing")?.to_owned()));
        }
        if !self.rest.starts_with('"') {
            return Ok(None);
        }
        // The usual escapes of Go are those of JSON.
        let mut strings = serde_json::Deserializer::from_str(self.rest).into_iter::<String>();
        let value = strings.next().and_then(Result::ok).ok_or(
            "a string lacks its closing quote or has an unknown escape; write \\\\ for a backslash",
        )?;
        self.rest = self.rest.get(strings.byte_offset()..).unwrap_or_default();
        Ok(Some(value))
    }

    /// Reads up to and including `end`, and returns the text before `end`. Reads nothing if `end`
    /// is missing.
    fn until(&mut self, end: &str) -> Option<&'a str> {
        let (before, after) = self.rest.split_once(end)?;
        self.rest = after;
        Some(before)
    }
}

#[cfg(test)]
mod tests {
    use super::{Placeholder, Scanner, Unclosed};

    #[test]
    fn placeholders_keep_their_hyphens() {
        let mut scanner = Scanner::new("a {{- b -}} c");
        assert_eq!(scanner.placeholder(), Ok(Some(Placeholder { before: "a ", name: "- b -" })));
        assert_eq!((scanner.placeholder(), scanner.rest()), (Ok(None), " c"));
        assert_eq!(Scanner::new("{{a}").placeholder(), Err(Unclosed));
    }

    #[test]
    fn actions_trim_their_neighbours_and_have_braces_in_strings() {
        let mut scanner = Scanner::new(r#"a {{- f "}}\"" `\}}` -}} b {{ .c -}} d"#);
        assert_eq!(scanner.open_action(), Some("a"));
        assert_eq!((scanner.string(), scanner.word(char::is_alphabetic)), (Ok(None), "f"));
        assert!(!scanner.close_action());
        assert_eq!(scanner.string().unwrap().unwrap(), "}}\"");
        assert_eq!(scanner.string().unwrap().unwrap(), "\\}}");
        assert!(scanner.close_action());
        assert_eq!((scanner.open_action(), scanner.finish_action()), (Some("b "), Ok(".c")));
        assert_eq!((scanner.open_action(), scanner.rest()), (None, "d"));
    }
}
