//! Reads `.env` files. Nothing in them is expanded or run, and no message contains a value.
//!
//! A line has the form `NAME=value`, optionally after `export`. Blank lines and comments are
//! skipped. The functions that take `rest: &mut &str` advance it past the text that they have read.

use serde_json::Value;
use terminal::Budget;

use crate::commands::kv::files::{Variables, WARNINGS_MAX};

#[cfg(test)]
mod tests;
pub(super) mod write;

/// The comment after a value that is JSON instead of text, such as a number.
const JSON_COMMENT: &str = "# type: json";

const QUOTES: [char; 2] = ['\'', '"'];

/// The right side of `NAME=value`: the value without its quotes, and the comment after it.
struct Assigned<'t> {
    text: String,
    comment: &'t str,
}

/// Parses the text of a `.env` file.
pub(crate) fn parse(text: &str) -> Result<Variables, String> {
    if text.contains('\0') {
        return Err("the file contains NUL bytes; save it as UTF-8".to_owned());
    }
    // A carriage return without a line feed is part of a value, unless it is the only line end.
    let text =
        if text.contains('\n') { text.replace("\r\n", "\n") } else { text.replace('\r', "\n") };

    let mut variables = Variables::default();
    let mut rest = text.as_str();
    let mut line = 1;
    let mut budget = Budget::default();

    while !rest.is_empty() {
        let before = rest;
        let entry = variables.read_entry(&mut rest, line, &mut budget);
        entry.map_err(|cause| format!("line {line}: {cause}"))?;
        line += consumed(before, rest).matches('\n').count();
        variables.warnings.truncate(WARNINGS_MAX);
    }
    Ok(variables)
}

/// Returns the part of `text` that precedes `rest`, which must be its end. This takes constant
/// time, whereas `strip_suffix` would compare all of `rest`.
fn consumed<'t>(text: &'t str, rest: &str) -> &'t str {
    text.get(..text.len().saturating_sub(rest.len())).unwrap_or_default()
}

impl Variables {
    /// Reads one line, or several if a value in quotes spans them.
    fn read_entry(
        &mut self,
        rest: &mut &str,
        line: usize,
        budget: &mut Budget,
    ) -> Result<(), String> {
        let (first, after) = first_line(rest);
        let start = first.trim_start_matches(is_blank);
        // A line such as `export NAME`, for a name that is set already, assigns nothing.
        let is_exported = |name: &str| self.data.contains_key(name.trim_end());
        if start.is_empty() || start.starts_with('#') || is_exported(without_prefix(start)) {
            *rest = after;
            return Ok(());
        }

        let Some((left, right)) = first.split_once('=') else {
            return Err("expected NAME=value; a value with several lines needs quotes".to_owned());
        };
        let name = without_prefix(left.trim_matches(is_blank));
        if name.is_empty() || !name.chars().all(|it| it.is_alphanumeric() || "_.-".contains(it)) {
            return Err(
                "a name before \"=\" may have only letters, digits, \"_\", \".\" and \"-\""
                    .to_owned(),
            );
        }

        *rest = rest.get(left.len() + 1..).unwrap_or_default();
        let start = rest.trim_start_matches(is_blank);
        let Assigned { text, comment } =
            if start.starts_with(QUOTES) { read_quoted(rest)? } else { read_unquoted(rest) };

        let mut warn = |text: &str| self.warnings.push(format!("line {line}: {name} {text}"));
        // The warnings concern the value as the file has it, with its quotes.
        let written = consumed(start, rest).trim_end_matches('\n');
        let written = written.trim_end_matches(is_blank);
        if has_expansion(written.strip_suffix(comment).unwrap_or(written)) {
            warn("is stored as it is written; variables and commands are not expanded");
        }
        if !start.starts_with(QUOTES) {
            let right = right.trim_end();
            unquoted_warnings(right.strip_suffix(comment).unwrap_or(right)).for_each(&mut warn);
        }

        budget.add_pair()?;
        let value = if comment == JSON_COMMENT {
            budget.add_json(&text)?;
            exact_json::check(text.as_bytes()).map_err(|error| format!("in {name}, {error}"))?;
            serde_json::from_str(&text)
                .map_err(|_| format!("{name} is not JSON; remove the comment {JSON_COMMENT:?}"))?
        } else {
            Value::String(text)
        };

        if self.data.get(name).is_some_and(|earlier| *earlier != value) {
            warn("is set again; the last value counts");
        }
        self.data.insert(name.to_owned(), value);
        Ok(())
    }
}

/// Reports whether a character is white space within a line. Joined files have byte order marks.
fn is_blank(character: char) -> bool {
    character != '\n' && (character.is_whitespace() || matches!(character, '\u{feff}' | '\u{200b}'))
}

/// Returns the warnings for an unquoted value, which still has the blanks around it.
fn unquoted_warnings(written: &str) -> impl Iterator<Item = &'static str> {
    let is_name = |name: &str| {
        !name.is_empty() && name.chars().all(|it| it.is_ascii_alphanumeric() || it == '_')
    };
    let later_words = written.split([' ', '\t', ';']).skip(1);
    let has_assignment =
        later_words.filter_map(|word| word.split_once('=')).any(|(name, _)| is_name(name));
    let value = written.trim_matches(is_blank);

    let all = [
        (
            has_assignment,
            "takes the rest of the line as its value; write one variable per line, or quote the value",
        ),
        (
            value.ends_with([';', '\\']),
            "ends in a semicolon or backslash, which is stored as part of the value",
        ),
        (
            value.starts_with('='),
            "begins with a second equals sign, which is stored as part of the value",
        ),
        (
            value.starts_with(['“', '„', '‘']),
            "begins with a typographic quote, which is stored as part of the value",
        ),
    ];
    all.into_iter().filter_map(|(applies, warning)| applies.then_some(warning))
}

/// Reports whether a shell would replace a part of a value, which still has its quotes.
fn has_expansion(written: &str) -> bool {
    let mut characters = written.chars().peekable();
    let mut quote = None;
    let begins_name = |next: &char| next.is_ascii_alphanumeric() || "_{('$".contains(*next);

    while let Some(character) = characters.next() {
        match (quote, character) {
            (Some(open), _) if open == character => quote = None,
            (Some('\''), _) => {}
            (None, '\'' | '"') if written.starts_with(QUOTES) => quote = Some(character),
            (_, '\\') => drop(characters.next()),
            (_, '`') => return true,
            (_, '$') if characters.peek().is_some_and(begins_name) => return true,
            _ => {}
        }
    }
    false
}

fn first_line(text: &str) -> (&str, &str) {
    text.split_once('\n').unwrap_or((text, ""))
}

/// Removes a word of the shell, such as `export`, from the start of a name.
fn without_prefix(name: &str) -> &str {
    let rests = ["export", "declare -x"].into_iter().filter_map(|word| name.strip_prefix(word));
    rests.filter(|rest| rest.starts_with(is_blank)).map(str::trim_start).next().unwrap_or(name)
}

/// Reads a value without quotes, and the comment after it. Only `#` after a blank begins a comment.
fn read_unquoted<'t>(rest: &mut &'t str) -> Assigned<'t> {
    let (line, after) = first_line(rest);
    *rest = after;
    let is_comment =
        |at: &usize| line.get(..*at).is_some_and(|before| before.ends_with([' ', '\t']));
    let end = line.match_indices('#').map(|(at, _)| at).find(is_comment).unwrap_or(line.len());
    let (value, comment) = line.split_at(end);
    Assigned { text: value.trim_matches(is_blank).to_owned(), comment: comment.trim_end() }
}

/// Reads a value in quotes, and the comment after it. As in a shell, parts in quotes can follow each
/// other, with `\'` between them.
fn read_quoted<'t>(rest: &mut &'t str) -> Result<Assigned<'t>, String> {
    let mut value = String::new();
    let mut text = rest.trim_start_matches(is_blank);
    loop {
        if let Some(after) = text.strip_prefix("\\'") {
            value.push('\'');
            text = after;
            continue;
        }

        let mut characters = text.chars();
        let Some(quote) = characters.next().filter(|it| QUOTES.contains(it)) else { break };
        loop {
            match characters.next().ok_or_else(|| format!("the quote {quote} is not closed"))? {
                end if end == quote => break,
                '\\' if quote == '"' => unescape(characters.next(), &mut value),
                other => value.push(other),
            }
        }
        text = characters.as_str();
    }

    let (tail, after) = first_line(text);
    let tail = tail.trim_matches(is_blank);
    if !(tail.is_empty() || tail == ";" || tail.starts_with('#')) {
        return Err(
            "text follows the closing quote; write one variable per line, or use the other \
             kind of quotes"
                .to_owned(),
        );
    }

    *rest = after;
    Ok(Assigned { text: value, comment: tail })
}

/// Adds the meaning of the character after a backslash in double quotes.
fn unescape(character: Option<char>, value: &mut String) {
    match character {
        Some('n') => value.push('\n'),
        Some('r') => value.push('\r'),
        Some('t') => value.push('\t'),
        Some(same @ ('"' | '\\' | '$' | '`')) => value.push(same),
        // The line continues.
        Some('\n') | None => {}
        Some(other) => value.extend(['\\', other]),
    }
}
