//! The parsed text: a tree of items with their positions, in the order of the text.

use std::collections::BTreeMap;

use crate::error::{Cause, Error, Pos, Result};

/// The assignments and blocks in a whole HCL or JSON text, or inside one block.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Body {
    /// Items in the order of the HCL or JSON text. A key may occur more than once.
    pub items: Vec<Item>,
}

/// An assignment `key = value`, or a block `key "label" { … }`.
#[derive(Clone, Debug, PartialEq)]
pub struct Item {
    /// Key of the HCL assignment or block, which is its first word.
    pub key: String,
    /// Labels between the key and the brace of a block.
    pub labels: Vec<String>,
    /// Value of the assignment; [`Value::Object`] for a block.
    pub value: Value,
    /// Position of the key in the HCL text.
    pub at: Pos,
    /// Position of the value in the HCL text.
    pub value_at: Pos,
    /// Whether the HCL item is an assignment with `=` (always true in JSON).
    pub assigned: bool,
}

/// A value in HCL or JSON.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// An HCL string with its escape sequences resolved.
    String(String),
    /// An HCL number as it was written.
    Number(String),
    /// The value `true` or `false`.
    Bool(bool),
    /// An HCL list: values in square brackets.
    List(Vec<Self>),
    /// An HCL object or the body of a block.
    Object(Body),
}

/// An HCL block with its labels, independent of the notation used for it.
#[derive(Clone, Debug, PartialEq)]
pub struct Block<'a> {
    /// Labels of the HCL block.
    pub labels: Vec<&'a str>,
    /// Items of the HCL block.
    pub body: &'a Body,
    /// Position of the block in the HCL text.
    pub at: Pos,
}

impl Body {
    /// Returns the last HCL assignment or block with this key.
    pub fn last(&self, key: &str) -> Option<&Item> {
        self.items.iter().rev().find(|item| item.key == key)
    }

    /// Returns each item whose key an earlier item has too, together with the latest such item.
    pub fn repeated(&self) -> impl Iterator<Item = (&Item, &Item)> {
        let mut seen = BTreeMap::new();
        self.items.iter().filter_map(move |item| Some((item, seen.insert(&item.key, item)?)))
    }

    /// Returns all blocks with this key and this number of labels.
    ///
    /// JSON writes labels as keys of nested objects, and several blocks as a list:
    /// `{"path": {"a": {…}, "b": {…}}}`, `{"listener": [{"tcp": {…}}]}`.
    pub fn blocks(&self, key: &str, labels: usize) -> Result<Vec<Block<'_>>> {
        let mut blocks = Vec::new();
        for item in self.items.iter().filter(|item| item.key == key) {
            blocks.extend(item.blocks(labels)?);
        }
        Ok(blocks)
    }
}

impl Item {
    /// Reads this HCL item as a list of blocks, each of which must have the given number of labels.
    pub fn blocks(&self, labels: usize) -> Result<Vec<Block<'_>>> {
        let mut blocks = Vec::new();
        let names = self.labels.iter().map(String::as_str).collect();
        descend(self, names, &self.value, labels, &mut blocks).ok_or_else(|| Error {
            at: self.at,
            cause: Cause::Labels { key: self.key.clone(), labels },
        })?;
        Ok(blocks)
    }
}

/// Collects the blocks in nested objects and lists. `names` has the labels found so far. The keys
/// of nested objects are added to them, until there are `labels` of them.
///
/// Returns `None` if the value does not consist of blocks with that many labels.
fn descend<'a>(
    item: &'a Item,
    names: Vec<&'a str>,
    value: &'a Value,
    labels: usize,
    blocks: &mut Vec<Block<'a>>,
) -> Option<()> {
    match value {
        Value::Object(body) if names.len() == labels => {
            blocks.push(Block { labels: names, body, at: item.at });
            Some(())
        }
        Value::Object(body) if names.len() < labels => body.items.iter().try_for_each(|inner| {
            let mut names = names.clone();
            names.push(&inner.key);
            names.extend(inner.labels.iter().map(String::as_str));
            descend(inner, names, &inner.value, labels, blocks)
        }),
        Value::List(values) => {
            values.iter().try_for_each(|value| descend(item, names.clone(), value, labels, blocks))
        }
        Value::Object(_) | Value::String(_) | Value::Number(_) | Value::Bool(_) => None,
    }
}

impl Value {
    /// Returns the name of the HCL value's type for error messages.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::String(_) => "a string",
            Self::Number(_) => "a number",
            Self::Bool(_) => "a boolean",
            Self::List(_) => "a list",
            Self::Object(_) => "an object",
        }
    }

    /// Returns the text of a string, or `None` for other types.
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Self::String(text) => Some(text),
            Self::Number(_) | Self::Bool(_) | Self::List(_) | Self::Object(_) => None,
        }
    }

    /// Returns a string, number or boolean as text, or `None` for other types.
    pub fn scalar(&self) -> Option<&str> {
        match self {
            Self::String(text) | Self::Number(text) => Some(text),
            Self::Bool(true) => Some("true"),
            Self::Bool(false) => Some("false"),
            Self::List(_) | Self::Object(_) => None,
        }
    }
}

#[cfg(test)]
mod tests;
