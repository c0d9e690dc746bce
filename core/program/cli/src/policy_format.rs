//! Formats policy files: changes white space, and keeps everything else.
//!
//! The server's parser decides whether a policy is valid. The formatter then arranges the tokens of
//! the same lexer, so it can rely on matching brackets.

#[cfg(test)]
mod tests;

use policy::Policy;

/// Formats a policy. Fails if the server would reject it. A policy in JSON or base64 stays
/// unchanged.
pub(crate) fn format(text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Err("failed to parse policy: the file is empty".to_owned());
    }

    // The server decodes a policy in base64.
    let decoded = crypto::base64::decode(text).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    let rules = decoded.as_deref().unwrap_or(text);
    Policy::parse_new("", rules).map_err(|error| error.to_string())?;

    if decoded.is_some() || text.trim_start().starts_with('{') {
        return Ok(text.to_owned());
    }
    arrange(text).map_err(|error| policy::Error::from(error).to_string())
}

/// Sets the white space of a valid HCL text.
fn arrange(text: &str) -> hcl::Result<String> {
    let tokens: Vec<Token<'_>> = hcl::split(text)?.into_iter().map(Token::new).collect();

    let mut writer = Writer::default();
    for (index, token) in tokens.iter().enumerate() {
        writer.write_token(token, Bracket::opened_at(&tokens, index));
    }

    writer.end_line();
    Ok(writer.output)
}

/// A part of a policy's text.
enum Token<'a> {
    /// `{` or `[`.
    Open(&'a str),
    /// `}` or `]`.
    Close(&'a str),
    Comma,
    Equals,
    /// A name, number, string or here-document, with its quotes.
    Text(&'a str),
    Comment(&'a str),
    LineEnd,
}

impl<'a> Token<'a> {
    fn new(written: &'a str) -> Self {
        match written {
            "{" | "[" => Self::Open(written),
            "}" | "]" => Self::Close(written),
            "," => Self::Comma,
            "=" => Self::Equals,
            "\n" => Self::LineEnd,
            _ if written.starts_with(['#', '/']) => Self::Comment(written.trim_end()),
            _ => Self::Text(written.trim_end()),
        }
    }
}

/// Reports whether the list that begins at the token `open` contains a line end or a comment.
fn has_lines(tokens: &[Token<'_>], open: usize) -> bool {
    let mut depth = 0_usize;
    for token in tokens.iter().skip(open) {
        match token {
            Token::Open(_) => depth += 1,
            Token::Close(_) => depth = depth.saturating_sub(1),
            Token::LineEnd | Token::Comment(_) => return true,
            Token::Comma | Token::Equals | Token::Text(_) => {}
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
    fn write_token(&mut self, token: &Token<'_>, bracket: Bracket) {
        let skip_line_end = std::mem::take(&mut self.skip_line_end);

        match token {
            Token::LineEnd if skip_line_end => {}
            Token::LineEnd if self.line.is_empty() => self.needs_empty_line = true,
            Token::LineEnd => self.end_line(),
            Token::Open(sign) => self.open_bracket(sign, bracket),
            Token::Close(sign) => self.close_bracket(sign),
            Token::Comma => {
                self.line.push(',');
                self.line_is_complete = self.open.last() != Some(&Bracket::ShortList);
            }
            Token::Equals => self.line.push_str(" ="),
            Token::Text(text) => self.write_text(text),
            Token::Comment(text) => {
                self.line_is_complete = false;
                self.write_text(text);
                self.end_line();
                self.skip_line_end = true;
            }
        }
    }

    fn open_bracket(&mut self, sign: &str, bracket: Bracket) {
        self.write_text(sign);
        if bracket != Bracket::ShortList {
            self.end_line();
            self.skip_line_end = true;
        }

        self.open.push(bracket);
    }

    fn close_bracket(&mut self, sign: &str) {
        let bracket = self.open.last().copied();
        if bracket == Some(Bracket::ShortList) {
            self.line.truncate(self.line.trim_end_matches(',').len());
        } else {
            self.end_line();
            self.needs_empty_line = false;
        }

        self.open.pop();
        self.line.push_str(sign);
        self.line_is_complete = bracket == Some(Bracket::Block);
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
