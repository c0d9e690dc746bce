//! Splits an HCL text into tokens.

use crate::{
    cursor::Cursor,
    error::{Cause, Pos, Result},
    token::{Token, TokenKind},
};

mod quoted;

/// Splits an HCL text into its tokens, comments and line feeds, as they are written. Only the other
/// white space is lost, so a formatter can use the result.
pub fn split(text: &str) -> Result<Vec<&str>> {
    let mut lexer = Lexer::new(text);
    let mut parts = Vec::new();

    loop {
        lexer.cursor.take_while(|letter| matches!(letter, ' ' | '\t' | '\r'));
        let start = lexer.cursor.rest();
        if start.is_empty() {
            return Ok(parts);
        }

        if !lexer.cursor.eat("\n") && !lexer.skip_comment()? {
            lexer.next()?;
        }
        parts.push(lexer.cursor.since(start));
    }
}

/// Produces the tokens of an HCL text one by one.
pub(crate) struct Lexer<'a> {
    cursor: Cursor<'a>,
}

impl<'a> Lexer<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        Self { cursor: Cursor::new(text) }
    }

    pub(crate) fn next(&mut self) -> Result<Token> {
        self.skip_blank()?;
        let at = self.cursor.pos();
        let Some(first) = self.cursor.peek() else {
            // The original HCL parser reports the end of the text one column later.
            let at = Pos { line: at.line, column: at.column.saturating_add(1) };
            return Ok(Token { kind: TokenKind::Eof, at });
        };

        let kind = match first {
            '"' => TokenKind::Text(quoted::string(&mut self.cursor)?),
            '<' => TokenKind::Heredoc(quoted::heredoc(&mut self.cursor)?),
            '0'..='9' => self.number()?,
            '-' if self.is_negative_number() => self.number()?,
            first if begins_name(first) => match self.cursor.take_while(continues_name) {
                "true" => TokenKind::Bool(true),
                "false" => TokenKind::Bool(false),
                name => TokenKind::Ident(name.to_owned()),
            },
            sign if !sign.is_ascii() => {
                return Err(self.cursor.error(Cause::NotAscii(sign.into())));
            }
            sign => {
                let kind = punctuation(sign).ok_or_else(|| self.cursor.error(Cause::Character))?;
                self.cursor.bump();
                kind
            }
        };
        Ok(Token { kind, at })
    }

    /// Skips white space and comments.
    fn skip_blank(&mut self) -> Result<()> {
        loop {
            self.cursor.take_while(|c| matches!(c, ' ' | '\t' | '\r' | '\n'));
            if !self.skip_comment()? {
                return Ok(());
            }
        }
    }

    /// Skips one comment, and reports whether there was one.
    fn skip_comment(&mut self) -> Result<bool> {
        match self.cursor.peek() {
            Some('#') => self.skip_line(),
            Some('/') => {
                if self.cursor.eat("//") {
                    self.skip_line();
                } else if self.cursor.eat("/*") {
                    self.skip_to_comment_end()?;
                } else {
                    return Err(self.cursor.error(Cause::Slash));
                }
            }
            Some(_) | None => return Ok(false),
        }
        Ok(true)
    }

    fn skip_line(&mut self) {
        self.cursor.take_while(|c| c != '\n');
    }

    fn skip_to_comment_end(&mut self) -> Result<()> {
        while !self.cursor.eat("*/") {
            if self.cursor.bump().is_none() {
                return Err(self.cursor.error(Cause::OpenComment));
            }
        }
        Ok(())
    }

    fn is_negative_number(&self) -> bool {
        self.cursor.rest().chars().nth(1).is_some_and(|c| c.is_ascii_digit())
    }

    /// Reads an integer, a hexadecimal integer, or a float with a fraction or an exponent.
    fn number(&mut self) -> Result<TokenKind> {
        let start = self.cursor.rest();
        self.cursor.eat("-");
        if self.cursor.eat("0x") || self.cursor.eat("0X") {
            if self.cursor.take_while(|c| c.is_ascii_hexdigit()).is_empty() {
                return Err(self.cursor.error(Cause::Number));
            }
            return Ok(TokenKind::Integer(self.cursor.since(start).to_owned()));
        }

        self.digits();
        let has_fraction = self.cursor.eat(".");
        if has_fraction {
            self.digits();
        }
        let has_exponent = self.exponent()?;

        let text = self.cursor.since(start).to_owned();
        Ok(if has_fraction || has_exponent {
            TokenKind::Float(text)
        } else {
            TokenKind::Integer(text)
        })
    }

    /// Reads the exponent of a number, and reports whether there is one.
    fn exponent(&mut self) -> Result<bool> {
        if !self.cursor.eat("e") && !self.cursor.eat("E") {
            return Ok(false);
        }

        if !self.cursor.eat("-") {
            self.cursor.eat("+");
        }
        if self.digits().is_empty() {
            return Err(self.cursor.error(Cause::Number));
        }
        Ok(true)
    }

    fn digits(&mut self) -> &'a str {
        self.cursor.take_while(|c| c.is_ascii_digit())
    }
}

fn begins_name(c: char) -> bool {
    c == '_' || c.is_alphabetic()
}

fn continues_name(c: char) -> bool {
    begins_name(c) || c.is_numeric() || c == '-' || c == '.'
}

fn punctuation(c: char) -> Option<TokenKind> {
    Some(match c {
        '{' => TokenKind::OpenBrace,
        '}' => TokenKind::CloseBrace,
        '[' => TokenKind::OpenBracket,
        ']' => TokenKind::CloseBracket,
        ',' => TokenKind::Comma,
        '=' => TokenKind::Assign,
        '+' => TokenKind::Plus,
        '-' => TokenKind::Minus,
        '.' => TokenKind::Period,
        _ => return None,
    })
}
