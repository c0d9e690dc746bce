//! A parsed command line.

use std::io::{IsTerminal, stdin};

use server::Catalog;

use crate::{api_path, flags::FlagValues, format::Format, pasted};

/// Flags and arguments of a command line.
pub struct Args {
    /// Values of the flags.
    pub flags: FlagValues,
    /// The words that are no flags.
    pub arguments: Vec<String>,
    /// Format of the output.
    pub format: Format,
    /// The providers that are linked into the program.
    pub providers: Catalog,
}

impl Args {
    /// Returns a command-line argument; empty if it was not given.
    pub fn argument(&self, index: usize) -> &str {
        self.arguments.get(index).map(String::as_str).unwrap_or_default()
    }

    /// Returns all command-line arguments from an index on.
    pub fn rest(&self, index: usize) -> &[String] {
        self.arguments.get(index..).unwrap_or_default()
    }

    /// Returns an argument that names an object on the server; see [`api_path::name`].
    pub fn name(&self, index: usize) -> &str {
        api_path::name(self.argument(index))
    }

    /// Returns an argument that is an API path; see [`api_path::trim`].
    pub fn path(&self, index: usize) -> String {
        api_path::trim(self.argument(index)).to_owned()
    }

    /// Returns the name of the only field to print, if one was given.
    pub fn field(&self) -> Option<&str> {
        self.flags.non_empty("field")
    }

    /// Reports whether the whole output is one value, which a script may capture with `2>&1`.
    pub fn prints_one_value(&self) -> bool {
        self.field().is_some() || self.flags.is("token-only")
    }

    /// Reports whether the command prints its requests instead of sending them.
    pub fn prints_requests(&self) -> bool {
        self.flags.is("output-curl-string") || self.flags.is("output-policy")
    }

    /// Reports whether the command may prompt for input.
    pub fn is_interactive(&self) -> bool {
        stdin().is_terminal() && !self.flags.is("non-interactive")
    }

    /// Reports whether a listing is printed with all columns.
    pub fn detailed(&self) -> bool {
        let from_environment = || hcl::units::boolean(&pasted::variable("DETAILED")?);
        self.flags.boolean("detailed").or_else(from_environment).unwrap_or_default()
    }
}
