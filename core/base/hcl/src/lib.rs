//! Parser for HCL 1, the language of the configuration and of policies, and for its JSON form.
//!
//! [`parse`] returns a [`Body`]: a tree of items with their positions. A text whose first character
//! is `{` is parsed as JSON, as in Vault. [`Body::blocks`] returns the same blocks for
//! `storage "raft" { … }` and for `{"storage": {"raft": {…}}}`. Positions and error messages equal
//! those of the original Go parser, because clients print them.
//!
//! [`units`] parses durations and sizes, [`network`] parses networks in CIDR notation, and [`text`]
//! converts line ends. Start reading at [`parse`].

mod cursor;
mod error;
mod json;
mod lexer;
mod limits;
mod model;
pub mod network;
mod parser;
pub mod text;
mod token;
pub mod units;

pub use plugin_api::{settings::nearest, variables::VARIABLE_PREFIXES};

pub use crate::{
    error::{Cause, Error, Pos, Result},
    json::parse_json,
    lexer::split,
    limits::{INPUT_BYTES_MAX, NESTING_MAX},
    model::{Block, Body, Item, Value},
    parser::{parse, parse_hcl},
};
