//! Builds the tree of items from the tokens of an HCL text.
//!
//! The crate `hcl-rs` parses HCL 2, in which each attribute needs its own line. That language
//! rejects valid policies such as `path "a" { capabilities = ["read"] min_wrapping_ttl = "1s" }`.

use crate::{
    cursor::check_length,
    error::{Cause, Error, Pos, Result},
    json,
    lexer::Lexer,
    limits::NESTING_MAX,
    model::{Body, Item, Value},
    token::{Token, TokenKind},
};

/// Parses a text: JSON if its first character is `{`, else HCL.
pub fn parse(text: &str) -> Result<Body> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    if text.trim_start().starts_with('{') { json::parse_json(text) } else { parse_hcl(text) }
}

/// Parses an HCL text.
pub fn parse_hcl(text: &str) -> Result<Body> {
    check_length(text)?;
    Parser { lexer: Lexer::new(text), peeked: None, depth: 0 }.items(Scope::TopLevel)
}

/// Scope of a list of HCL items. A top-level list ends with the text, and a list in a block ends at
/// `}`.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Scope {
    TopLevel,
    Block,
}

struct Parser<'a> {
    lexer: Lexer<'a>,
    peeked: Option<Token>,
    depth: usize,
}

impl Parser<'_> {
    fn next(&mut self) -> Result<Token> {
        match self.peeked.take() {
            Some(token) => Ok(token),
            None => self.lexer.next(),
        }
    }

    fn peek(&mut self) -> Result<&TokenKind> {
        let token = self.next()?;
        Ok(&self.peeked.insert(token).kind)
    }

    /// Parses assignments and blocks up to the end of their scope. Does not consume a closing
    /// brace.
    fn items(&mut self, scope: Scope) -> Result<Body> {
        let mut body = Body::default();
        loop {
            if scope == Scope::Block && matches!(self.peek()?, TokenKind::CloseBrace) {
                return Ok(body);
            }
            match self.item()? {
                Some(item) => body.items.push(item),
                None => return Ok(body),
            }
            if matches!(self.peek()?, TokenKind::Comma) {
                self.next()?;
            }
        }
    }

    /// Parses the next HCL assignment or block. Returns `None` at the end of the text.
    fn item(&mut self) -> Result<Option<Item>> {
        let mut keys = Keys::default();
        loop {
            let token = self.next()?;
            let fail = |cause| Err(Error { at: token.at, cause });
            match token.kind {
                TokenKind::Ident(name) => keys.push(name.clone(), name, token.at),
                TokenKind::Text(name) => keys.push(format!("{name:?}"), name, token.at),
                TokenKind::Eof if keys.first.is_none() => return Ok(None),
                TokenKind::Eof | TokenKind::CloseBrace if keys.first.is_some() => {
                    return fail(Cause::KeyAlone(keys.written));
                }
                TokenKind::Assign => match keys.first {
                    None => return fail(Cause::NoKey),
                    Some(_) if !keys.labels.is_empty() => return fail(Cause::LabelledValue),
                    Some((key, at)) => return self.assignment(key, at).map(Some),
                },
                TokenKind::OpenBrace => match keys.first {
                    None => return fail(Cause::BlockKey),
                    Some((key, at)) => return self.block(key, keys.labels, at, token.at).map(Some),
                },
                other => return fail(Cause::Key(other.name())),
            }
        }
    }

    /// Parses the rest of a block whose opening brace is at `value_at`.
    fn block(&mut self, key: String, labels: Vec<String>, at: Pos, value_at: Pos) -> Result<Item> {
        let value = Value::Object(self.object(value_at)?);
        Ok(Item { key, labels, value, at, value_at, assigned: false })
    }

    fn assignment(&mut self, key: String, at: Pos) -> Result<Item> {
        let token = self.next()?;
        let value_at = token.at;
        let value = self.value(token, Cause::Value)?;
        Ok(Item { key, labels: Vec::new(), value, at, value_at, assigned: true })
    }

    /// Parses the HCL value that starts with `token`. `otherwise` makes the error if the token
    /// cannot start a value.
    fn value(&mut self, token: Token, otherwise: fn(&'static str) -> Cause) -> Result<Value> {
        Ok(match token.kind {
            TokenKind::Text(text) | TokenKind::Heredoc(text) => Value::String(text),
            TokenKind::Integer(text) | TokenKind::Float(text) => Value::Number(text),
            TokenKind::Bool(value) => Value::Bool(value),
            TokenKind::OpenBrace => Value::Object(self.object(token.at)?),
            TokenKind::OpenBracket => Value::List(self.list(token.at)?),
            other => return Err(Error { at: token.at, cause: otherwise(other.name()) }),
        })
    }

    /// Parses the rest of an object whose opening brace is at `at`.
    fn object(&mut self, at: Pos) -> Result<Body> {
        self.descend(at)?;
        let body = self.items(Scope::Block)?;
        let end = self.next()?;
        if !matches!(end.kind, TokenKind::CloseBrace) {
            return Err(Error { at: end.at, cause: Cause::OpenObject(end.kind.name()) });
        }
        self.depth = self.depth.saturating_sub(1);
        Ok(body)
    }

    /// Parses the rest of a list whose opening bracket is at `at`.
    fn list(&mut self, at: Pos) -> Result<Vec<Value>> {
        self.descend(at)?;

        let mut values = Vec::new();
        let mut after_value = false;
        loop {
            let token = self.next()?;
            match token.kind {
                TokenKind::CloseBracket => break,
                TokenKind::Comma => after_value = false,
                other if after_value => {
                    return Err(Error { at: token.at, cause: Cause::ListComma(other.name()) });
                }
                kind => {
                    values.push(self.value(Token { kind, at: token.at }, Cause::ListElement)?);
                    after_value = true;
                }
            }
        }

        self.depth = self.depth.saturating_sub(1);
        Ok(values)
    }

    /// Enters an object or a list, and checks the nesting limit.
    fn descend(&mut self, at: Pos) -> Result<()> {
        self.depth += 1;
        if self.depth > NESTING_MAX {
            return Err(Error { at, cause: Cause::TooDeep });
        }
        Ok(())
    }
}

/// The key and labels of an HCL item, which come before its `=` or brace.
#[derive(Default)]
struct Keys {
    first: Option<(String, Pos)>,
    labels: Vec<String>,
    /// Key and labels of an HCL item as the source spells them, for error messages.
    written: String,
}

impl Keys {
    /// Adds the key, or else a label. `written` is the spelling of `name` in the source.
    fn push(&mut self, written: String, name: String, at: Pos) {
        if self.first.is_none() {
            self.written = written;
            self.first = Some((name, at));
        } else {
            self.written.push(' ');
            self.written.push_str(&written);
            self.labels.push(name);
        }
    }
}

#[cfg(test)]
mod tests;
