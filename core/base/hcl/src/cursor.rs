//! A read position in a text that counts lines and columns.

use std::str::Chars;

use crate::{
    error::{Cause, Error, Pos, Result},
    limits::INPUT_BYTES_MAX,
};

/// The unread rest of an HCL or JSON text and its position.
pub(crate) struct Cursor<'a> {
    rest: Chars<'a>,
    pos: Pos,
}

impl<'a> Cursor<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        Self { rest: text.chars(), pos: Pos { line: 1, column: 1 } }
    }

    pub(crate) fn pos(&self) -> Pos {
        self.pos
    }

    pub(crate) fn rest(&self) -> &'a str {
        self.rest.as_str()
    }

    pub(crate) fn peek(&self) -> Option<char> {
        self.rest.clone().next()
    }

    /// Consumes and returns the next character.
    pub(crate) fn bump(&mut self) -> Option<char> {
        let next = self.rest.next()?;
        if next == '\n' {
            self.pos = Pos { line: self.pos.line.saturating_add(1), column: 1 };
        } else {
            self.pos.column = self.pos.column.saturating_add(1);
        }
        Some(next)
    }

    /// Consumes `text` if the remaining input starts with it, and reports whether it did.
    pub(crate) fn eat(&mut self, text: &str) -> bool {
        let found = self.rest().starts_with(text);
        if found {
            text.chars().for_each(|_| {
                self.bump();
            });
        }
        found
    }

    /// Consumes and returns characters while `wanted` returns true.
    pub(crate) fn take_while(&mut self, mut wanted: impl FnMut(char) -> bool) -> &'a str {
        let start = self.rest();
        while self.peek().is_some_and(&mut wanted) {
            self.bump();
        }
        self.since(start)
    }

    /// Returns the text consumed since `start`, an earlier value of [`rest`](Self::rest).
    pub(crate) fn since(&self, start: &'a str) -> &'a str {
        start.get(..start.len().saturating_sub(self.rest().len())).unwrap_or_default()
    }

    pub(crate) fn error(&self, cause: Cause) -> Error {
        Error { at: self.pos, cause }
    }
}

/// Returns an error if the text is longer than [`INPUT_BYTES_MAX`].
pub(crate) fn check_length(text: &str) -> Result<()> {
    if text.len() > INPUT_BYTES_MAX {
        return Err(Error { at: Pos { line: 1, column: 1 }, cause: Cause::TooLong });
    }
    Ok(())
}
