//! Parser for the JSON form of a configuration.
//!
//! `serde_json` cannot be used for the whole text: errors need the position of each item, and a key
//! may occur more than once.

use crate::{
    cursor::{Cursor, check_length},
    error::{Cause, Result},
    limits::NESTING_MAX,
    model::{Body, Item, Value},
};

/// Parses a JSON object. Members whose value is `null` are omitted.
pub fn parse_json(text: &str) -> Result<Body> {
    check_length(text)?;

    let mut reader = Reader { cursor: Cursor::new(text), depth: 0 };
    reader.skip_blank();
    let body = reader.object()?;
    reader.skip_blank();

    match reader.cursor.peek() {
        None => Ok(body),
        Some(_) => Err(reader.cursor.error(Cause::Json("the end of the text"))),
    }
}

struct Reader<'a> {
    cursor: Cursor<'a>,
    depth: usize,
}

impl Reader<'_> {
    fn skip_blank(&mut self) {
        self.cursor.take_while(|c| matches!(c, ' ' | '\t' | '\r' | '\n'));
    }

    /// Skips white space and consumes `sign`. `what` names the expected text in the error.
    fn expect(&mut self, sign: &str, what: &'static str) -> Result<()> {
        self.skip_blank();
        if self.cursor.eat(sign) { Ok(()) } else { Err(self.cursor.error(Cause::Json(what))) }
    }

    fn object(&mut self) -> Result<Body> {
        self.descend()?;
        self.expect("{", "'{'")?;
        Ok(Body { items: self.elements("}", "',' or '}'", Self::member)? })
    }

    /// Parses one member of an object. Returns `None` if its value is `null`.
    fn member(&mut self) -> Result<Option<Item>> {
        self.skip_blank();
        let at = self.cursor.pos();
        let key = self.string()?;
        self.expect(":", "':'")?;
        self.skip_blank();
        let value_at = self.cursor.pos();
        let labels = Vec::new();
        Ok(self.value()?.map(|value| Item { key, labels, value, at, value_at, assigned: true }))
    }

    /// Parses a JSON value. Returns `None` for `null`.
    fn value(&mut self) -> Result<Option<Value>> {
        self.skip_blank();
        Ok(Some(match self.cursor.peek() {
            Some('{') => Value::Object(self.object()?),
            Some('[') => Value::List(self.list()?),
            Some('"') => Value::String(self.string()?),
            Some('-' | '0'..='9') => Value::Number(self.number()?),
            _ if self.cursor.eat("true") => Value::Bool(true),
            _ if self.cursor.eat("false") => Value::Bool(false),
            _ if self.cursor.eat("null") => return Ok(None),
            _ => return Err(self.cursor.error(Cause::Json("a value"))),
        }))
    }

    fn list(&mut self) -> Result<Vec<Value>> {
        self.descend()?;
        self.expect("[", "'['")?;
        self.elements("]", "',' or ']'", Self::value)
    }

    /// Parses the elements of an object or a list, and its closing bracket `end`. A comma may
    /// follow the last element, as in Vault.
    fn elements<T>(
        &mut self,
        end: &str,
        expected: &'static str,
        element: fn(&mut Self) -> Result<Option<T>>,
    ) -> Result<Vec<T>> {
        let mut elements = Vec::new();
        let mut is_first = true;
        self.skip_blank();
        while !self.cursor.eat(end) {
            if !is_first {
                self.expect(",", expected)?;
                self.skip_blank();
                if self.cursor.eat(end) {
                    break;
                }
            }
            is_first = false;
            elements.extend(element(self)?);
            self.skip_blank();
        }

        self.depth = self.depth.saturating_sub(1);
        Ok(elements)
    }

    /// Parses a string. This only finds its end; `serde_json` resolves the escape sequences.
    fn string(&mut self) -> Result<String> {
        let invalid = self.cursor.error(Cause::Json("a string"));
        let start = self.cursor.rest();
        if !self.cursor.eat("\"") {
            return Err(invalid);
        }
        loop {
            match self.cursor.bump() {
                Some('"') => break,
                Some('\\') => {
                    self.cursor.bump();
                }
                Some(_) => {}
                None => return Err(self.cursor.error(Cause::OpenString)),
            }
        }
        serde_json::from_str(self.cursor.since(start)).map_err(|_| invalid)
    }

    fn number(&mut self) -> Result<String> {
        let invalid = self.cursor.error(Cause::Number);
        let text = self
            .cursor
            .take_while(|c| c.is_ascii_digit() || matches!(c, '-' | '+' | '.' | 'e' | 'E'));
        match serde_json::from_str::<serde_json::Number>(text) {
            Ok(_) => Ok(text.to_owned()),
            Err(_) => Err(invalid),
        }
    }

    /// Enters an object or a list, and checks the nesting limit. [`Self::elements`] leaves it
    /// again.
    fn descend(&mut self) -> Result<()> {
        self.depth += 1;
        if self.depth > NESTING_MAX {
            return Err(self.cursor.error(Cause::TooDeep));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
