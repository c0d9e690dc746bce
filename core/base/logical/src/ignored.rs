//! The report of parameters that an endpoint does not know, such as misspelled ones.
//!
//! A response with a body gets Vault's warning. Clients rely on status 204 for a response without a
//! body, so that response gets a header instead.

use crate::{Reason, Response, Warning};

/// Header of a response without a body that names the unknown parameters, separated by spaces.
pub const IGNORED_HEADER: &str = "X-Strongroom-Ignored-Parameters";

/// Maximum number of characters of names in the header. Proxies refuse large headers.
const HEADER_CHARS_MAX: usize = 500;

impl Response {
    /// Tells the client that the endpoint has ignored the parameters `names`.
    pub fn report_ignored(&mut self, names: &[&str]) {
        if names.is_empty() || self.uses_all_parameters || self.raw.is_some() {
            return;
        }
        let names = names.join(" ");
        if !self.is_empty() || self.login.is_some() {
            let text = format!("Endpoint ignored these unrecognized parameters: [{names}]");
            self.warn(Warning::in_body(text).with_reason(Reason::IgnoredParameters));
            return;
        }
        // A header can contain only printable ASCII.
        let mut escaped = names.escape_default();
        let mut value: String = escaped.by_ref().take(HEADER_CHARS_MAX).collect();
        if escaped.next().is_some() {
            value.push_str("...");
        }
        self.headers.insert(IGNORED_HEADER.to_owned(), value);
    }

    /// Warns that the parameter `name` has no effect. `why` follows "because".
    pub fn report_unused(&mut self, name: &str, why: &str) {
        self.warn(format!("{name} has no effect, because {why}"));

        if self.is_empty() {
            let names = self.headers.entry(codes::UNUSED_HEADER.to_owned()).or_default();
            if !names.is_empty() {
                names.push(' ');
            }
            names.push_str(name);
        }
    }

    /// Returns the names of the parameters that the endpoint has ignored, separated by spaces.
    pub fn ignored_parameters(&self) -> Option<&str> {
        let warned = self.warnings.find(Reason::IgnoredParameters).and_then(codes::listed_names);
        warned.or_else(|| self.headers.get(IGNORED_HEADER).map(String::as_str))
    }
}
