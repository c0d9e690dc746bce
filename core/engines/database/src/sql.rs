//! Fills the placeholders of SQL statements, so that names and passwords stay text.
//!
//! Databases accept no parameters in statements such as `CREATE USER`. So this module finds the
//! quotes around each placeholder, and escapes the value for them. It refuses all other cases.

use zeroize::Zeroizing;

/// Maximum number of dollar quotes inside each other.
const DEPTH_MAX: usize = 8;
/// Maximum size of the statements of one change, with the values of their placeholders.
const FILLED_BYTES_MAX: usize = 1 << 20;
const QUOTES: [char; 3] = ['\'', '"', '`'];

/// The result of filling statements. An error is a sentence for the operator.
type Filled<T> = Result<T, String>;

/// The lexical rules of a session.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Dialect {
    /// PostgreSQL with `standard_conforming_strings`.
    Postgresql,
    /// MySQL. The fields come from `sql_mode`.
    Mysql { has_backslash_escapes: bool, has_ansi_quotes: bool },
}

/// The placeholders of statements with their values, and the rules for escaping them.
pub(crate) struct Filler<'a> {
    pub(crate) dialect: Dialect,
    pub(crate) user: &'a str,
    pub(crate) password: Option<&'a str>,
    pub(crate) expiration: Option<String>,
}

/// A placeholder at the start of a text.
struct Placeholder<'a> {
    name: &'static str,
    value: &'a str,
    rest: &'a str,
}

/// The start of a string or of a quoted name.
#[derive(Clone, Copy)]
struct Quote {
    mark: char,
    has_backslash_escapes: bool,
}

// === impl Filler ===

impl Filler<'_> {
    /// Returns the commands for the database. For MySQL, each has a single statement.
    pub(crate) fn fill(&self, texts: &[String]) -> Filled<Vec<Zeroizing<String>>> {
        let bytes: usize = texts.iter().map(String::len).sum();
        // All commands share one buffer, so that the limit holds for their sum.
        let mut all = Zeroizing::new(String::with_capacity(bytes + 4096));

        let mut commands = Vec::new();
        for text in texts {
            let mut rest = text.as_str();
            while !rest.is_empty() {
                let start = all.len();
                rest = self.fill_code(rest, 0, &mut all)?;
                let command = all.split_at(start).1;
                if !command.trim().is_empty() {
                    commands.push(command.to_owned().into());
                }
            }
        }
        Ok(commands)
    }

    /// Appends one command to `out` with its placeholders filled, and returns the text after it.
    /// `depth` is the number of dollar quotes around the text.
    fn fill_code<'t>(
        &'t self,
        mut text: &'t str,
        depth: usize,
        out: &mut String,
    ) -> Filled<&'t str> {
        while let Some(first) = text.chars().next() {
            if let Some(rest) = self.dialect.skip_comment(text)? {
                out.push(' ');
                text = rest;
            } else if let Some(Placeholder { name, value, rest }) = self.placeholder(text) {
                self.check_unquoted(name, value)?;
                out.push_str(value);
                text = rest;
            } else if let Some((quote, start)) = self.dialect.quote(text) {
                let (opening, rest) = text.split_at(start);
                out.push_str(opening);
                text = self.fill_quoted(rest, quote, out)?;
            } else if let Some(tag) = self.dialect.dollar_tag(text) {
                text = self.fill_dollar_quoted(text, tag, depth, out)?;
            } else {
                // A whole word is copied, because "E" or "$" at its end starts no string.
                let word = text.find(|it| !is_word(it) && it != '$').unwrap_or(text.len());
                let (token, rest) = text.split_at(if is_word(first) { word } else { 1 });
                text = rest;
                if first == ';' && self.dialect != Dialect::Postgresql {
                    break;
                }
                out.push_str(token);
            }

            check_size(out)?;
        }
        Ok(text)
    }

    /// Checks that the value of the placeholder `name` is safe without quotes.
    fn check_unquoted(&self, name: &str, value: &str) -> Filled<()> {
        if !value.chars().all(|it| it.is_ascii_alphanumeric() || it == '_') {
            return Err(format!("the value of {name} is not a word; put {name} in quotes"));
        }
        // PostgreSQL would use the name in lowercase, and a revocation would miss the user.
        if self.dialect == Dialect::Postgresql && value.contains(char::is_uppercase) {
            return Err(format!("the value of {name} has capitals; put {name} in quotes"));
        }
        Ok(())
    }

    /// Appends the rest of a string or quoted name, and returns the text after its closing quote.
    fn fill_quoted<'t>(&'t self, text: &'t str, quote: Quote, out: &mut String) -> Filled<&'t str> {
        let (mut body, rest) = quote.split(text).ok_or("a statement lacks a closing quote")?;
        // A string with quotes or backslashes in it may be SQL for `EXECUTE`. One level of escapes
        // does not protect a value there.
        let is_nested = body.contains(is_special);

        while let Some(first) = body.chars().next() {
            let Some(Placeholder { name, value, rest }) = self.placeholder(body) else {
                out.push(first);
                body = body.split_at(first.len_utf8()).1;
                continue;
            };

            if value.contains('\0') || (is_nested && value.contains(is_special)) {
                return Err(format!(
                    "the value of {name} has a character that cannot be escaped there; put {name} \
                     alone in quotes"
                ));
            }
            quote.push_escaped(value, out);
            check_size(out)?;
            body = rest;
        }

        out.push(quote.mark);
        Ok(rest)
    }

    /// Appends a string like `$tag$…$tag$`, and returns the text after it. Its content counts as
    /// code, unless it is a single placeholder.
    fn fill_dollar_quoted<'t>(
        &'t self,
        text: &'t str,
        tag: &str,
        depth: usize,
        out: &mut String,
    ) -> Filled<&'t str> {
        let (body, rest) = match text.split_at(tag.len()).1.split_once(tag) {
            Some(parts) if depth < DEPTH_MAX => parts,
            _ => return Err("a dollar quote is not closed, or is nested too deeply".to_owned()),
        };

        out.push_str(tag);
        let start = out.len();
        match self.placeholder(body) {
            Some(Placeholder { value, rest: "", .. }) => out.push_str(value),
            _ if body.contains("{{") => _ = self.fill_code(body, depth + 1, out)?,
            _ => out.push_str(body),
        }
        let length = out.len() - start;
        out.push_str(tag);

        // The first tag after `start` must be the closing one. An earlier tag comes from a value.
        if out.split_at(start).1.find(tag) != Some(length) {
            return Err(format!("a value would end the quote {tag}; use a longer tag"));
        }
        Ok(rest)
    }

    /// Returns the placeholder at the start of a text, if this change has a value for it.
    fn placeholder<'t>(&'t self, text: &'t str) -> Option<Placeholder<'t>> {
        let all = [
            ("{{name}}", Some(self.user)),
            ("{{username}}", Some(self.user)),
            ("{{password}}", self.password),
            ("{{expiration}}", self.expiration.as_deref()),
        ];
        all.into_iter().find_map(|(name, value)| {
            Some(Placeholder { name, rest: text.strip_prefix(name)?, value: value? })
        })
    }
}

// === impl Dialect ===

impl Dialect {
    /// Returns the text after a comment at its start.
    fn skip_comment(self, text: &str) -> Filled<Option<&str>> {
        let is_postgresql = self == Self::Postgresql;
        // In MySQL, "--" starts a comment only before white space or a control character.
        let dashes = text.strip_prefix("--");
        if dashes.is_some_and(|rest| is_postgresql || !rest.starts_with(|it| it > ' '))
            || (!is_postgresql && text.starts_with('#'))
        {
            let is_end = |it| it == '\n' || (is_postgresql && it == '\r');
            return Ok(Some(text.trim_start_matches(|it| !is_end(it))));
        }

        let Some(mut rest) = text.strip_prefix("/*") else { return Ok(None) };
        // MySQL and MariaDB run the content of these comments.
        if !is_postgresql && (rest.starts_with('!') || rest.starts_with("M!")) {
            return Ok(None);
        }

        // Only PostgreSQL nests comments.
        let mut depth = 1;
        while depth > 0 {
            if let Some(after) = rest.strip_prefix("*/") {
                depth -= 1;
                rest = after;
            } else if is_postgresql && let Some(after) = rest.strip_prefix("/*") {
                depth += 1;
                rest = after;
            } else {
                let mut letters = rest.chars();
                letters.next().ok_or("a comment is not closed")?;
                rest = letters.as_str();
            }
        }
        Ok(Some(rest))
    }

    /// Returns the quote at the start of a text, and its length.
    fn quote(self, text: &str) -> Option<(Quote, usize)> {
        let (mark, has_backslash_escapes, length) = match (self, text.as_bytes()) {
            (Self::Postgresql, [b'E' | b'e', b'\'', ..]) => ('\'', true, 2),
            (Self::Postgresql, [mark @ (b'\'' | b'"'), ..]) => (char::from(*mark), false, 1),
            (Self::Mysql { .. }, [b'`', ..]) => ('`', false, 1),
            (Self::Mysql { has_ansi_quotes: true, .. }, [b'"', ..]) => ('"', false, 1),
            (Self::Mysql { has_backslash_escapes, .. }, [mark @ (b'\'' | b'"'), ..]) => {
                (char::from(*mark), has_backslash_escapes, 1)
            }
            _ => return None,
        };
        Some((Quote { mark, has_backslash_escapes }, length))
    }

    /// Returns the dollar quote at the start of a text, such as `$$` or `$body$`.
    fn dollar_tag(self, text: &str) -> Option<&str> {
        let name = text.strip_prefix('$')?;
        if self != Self::Postgresql || name.starts_with(|it: char| it.is_ascii_digit()) {
            return None;
        }

        let rest = name.trim_start_matches(is_word).strip_prefix('$')?;
        text.strip_suffix(rest)
    }
}

// === impl Quote ===

impl Quote {
    /// Appends a value, and doubles each character that has a meaning inside this quote.
    fn push_escaped(self, value: &str, out: &mut String) {
        for letter in value.chars() {
            if letter == self.mark || (letter == '\\' && self.has_backslash_escapes) {
                out.push(letter);
            }
            out.push(letter);
        }
    }

    /// Splits the text after an opening quote at the closing quote.
    fn split(self, text: &str) -> Option<(&str, &str)> {
        let mut letters = text.char_indices().peekable();
        loop {
            let (index, letter) = letters.next()?;
            if letter == '\\' && self.has_backslash_escapes {
                letters.next();
            } else if letter == self.mark && letters.next_if(|it| it.1 == self.mark).is_none() {
                return Some((text.get(..index)?, text.get(index + 1..)?));
            }
        }
    }
}

fn check_size(filled: &str) -> Filled<()> {
    if filled.len() <= FILLED_BYTES_MAX {
        return Ok(());
    }
    Err(format!(
        "with their values, the statements have more than {FILLED_BYTES_MAX} bytes; use fewer \
         placeholders"
    ))
}

fn is_word(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_' || !letter.is_ascii()
}

/// Reports whether a character is a quote or a backslash.
fn is_special(letter: char) -> bool {
    QUOTES.contains(&letter) || letter == '\\'
}
