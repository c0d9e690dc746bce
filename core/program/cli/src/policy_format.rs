//! Formats policy files: changes white space, and keeps everything else.
//!
//! The formatter works on tokens and does not interpret the policy, so that it also formats
//! policies for newer servers.

#[cfg(test)]
mod tests;

mod tokens;

use tokens::{Token, split};

/// Maximum nesting of blocks and lists in a policy to format.
const DEPTH_MAX: usize = 64;

/// Formats a policy. Returns a policy in JSON unchanged, and an error for a syntax error.
pub(crate) fn format(text: &str) -> Result<String, String> {
    if text.trim_start().starts_with('{') {
        return Ok(text.to_owned());
    }

    let tokens = split(text)?;
    let mut writer = Writer::default();
    for (index, token) in tokens.iter().enumerate() {
        writer.write_token(token, Bracket::opened_at(&tokens, index))?;
    }

    if !writer.open.is_empty() {
        return Err("a bracket is not closed".to_owned());
    }

    writer.end_line();
    Ok(writer.output)
}

/// Reports whether the list that begins at the token `open` contains a line end or a comment.
fn has_lines(tokens: &[Token<'_>], open: usize) -> bool {
    let mut depth = 0_usize;
    for token in tokens.iter().skip(open) {
        match token {
            Token::Open(_) => depth += 1,
            Token::Close(_) => depth = depth.saturating_sub(1),
            Token::LineEnd | Token::Comment(_) => return true,
            Token::Comma | Token::Equals(_) | Token::Text(_) => {}
        }
        if depth == 0 {
            return false;
        }
    }
    false
}

/// The formatted text and the state of the policy formatter.
#[derive(Default)]
struct Writer {
    output: String,
    line: String,
    /// Brackets of the policy that are not closed yet.
    open: Vec<Bracket>,
    /// The next text begins a new line of the formatted policy. A comma or a comment still belongs
    /// to the current line.
    line_is_complete: bool,
    /// The formatter has ended the line, so that the next line end of the source is not an empty
    /// line.
    skip_line_end: bool,
    /// An empty line precedes the next line of the formatted policy.
    needs_empty_line: bool,
}

/// Kind of an open bracket in the policy formatter.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Bracket {
    Block,
    /// A list that the policy formatter writes with one element per line.
    LongList,
    /// A list that the policy formatter writes on one line.
    ShortList,
}

impl Bracket {
    /// Returns the kind of bracket that the token at `index` opens. For any other token, the result
    /// has no meaning.
    fn opened_at(tokens: &[Token<'_>], index: usize) -> Self {
        match tokens.get(index) {
            Some(Token::Open("{")) => Self::Block,
            Some(Token::Open("[")) if has_lines(tokens, index) => Self::LongList,
            _ => Self::ShortList,
        }
    }
}

impl Writer {
    /// Writes a token. `bracket` matters only for an opening bracket.
    fn write_token(&mut self, token: &Token<'_>, bracket: Bracket) -> Result<(), String> {
        let skip_line_end = std::mem::take(&mut self.skip_line_end);

        match token {
            Token::LineEnd if skip_line_end => {}
            Token::LineEnd if self.line.is_empty() => self.needs_empty_line = true,
            Token::LineEnd => self.end_line(),
            Token::Open(sign) => return self.open_bracket(sign, bracket),
            Token::Close(sign) => return self.close_bracket(sign),
            Token::Comma => {
                self.line.push(',');
                self.line_is_complete = self.open.last() != Some(&Bracket::ShortList);
            }
            Token::Equals(sign) => {
                self.line.push_str(if *sign == ":" { ":" } else { " =" });
            }
            Token::Text(text) => self.write_text(text),
            Token::Comment(text) => {
                self.line_is_complete = false;
                self.write_text(text);
                self.end_line();
                self.skip_line_end = true;
            }
        }
        Ok(())
    }

    fn open_bracket(&mut self, sign: &str, bracket: Bracket) -> Result<(), String> {
        if self.open.len() == DEPTH_MAX {
            return Err(format!("brackets are nested deeper than {DEPTH_MAX}"));
        }

        self.write_text(sign);
        if bracket != Bracket::ShortList {
            self.end_line();
            self.skip_line_end = true;
        }

        self.open.push(bracket);
        Ok(())
    }

    fn close_bracket(&mut self, sign: &str) -> Result<(), String> {
        let bracket = self.open.last().copied();
        let fits = match bracket {
            Some(Bracket::Block) => sign == "}",
            Some(Bracket::LongList | Bracket::ShortList) => sign == "]",
            None => false,
        };
        if !fits {
            return Err(format!("\"{sign}\" has no matching opening bracket"));
        }

        if bracket == Some(Bracket::ShortList) {
            self.line.truncate(self.line.trim_end_matches(',').len());
        } else {
            self.end_line();
            self.needs_empty_line = false;
        }

        self.open.pop();
        self.line.push_str(sign);
        self.line_is_complete = bracket == Some(Bracket::Block);
        Ok(())
    }

    /// Appends a word after a space, or on a new line if the current line is complete.
    fn write_text(&mut self, text: &str) {
        if std::mem::take(&mut self.line_is_complete) {
            self.end_line();
        }

        if !self.line.is_empty() && !self.line.ends_with('[') {
            self.line.push(' ');
        }
        self.line.push_str(text);
    }

    /// Ends the current line of the formatted policy. Several empty lines become one, and none
    /// remains at the beginning of a block or of the file.
    fn end_line(&mut self) {
        self.line_is_complete = false;
        if self.line.is_empty() {
            return;
        }

        let opened = self.output.ends_with("{\n") || self.output.ends_with("[\n");
        if std::mem::take(&mut self.needs_empty_line) && !self.output.is_empty() && !opened {
            self.output.push('\n');
        }

        // Only the start of `line` is indented. The further lines of a here-document are its value,
        // and must not change.
        self.output.push_str(&"  ".repeat(self.open.len()));
        self.output.push_str(&std::mem::take(&mut self.line));
        self.output.push('\n');
    }
}
