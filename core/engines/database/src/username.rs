//! The names of dynamic users: the default templates, and the values that a template can use.

use jiff::Timestamp;
pub(crate) use usernames::check;
use usernames::{Evaluated, NAME_BYTES_MAX};

use crate::plugin::Plugin;

/// The values that a template can use.
#[derive(Clone, Copy)]
pub(crate) struct Inputs<'a> {
    /// Display name of the token. A user can often choose it.
    pub(crate) display_name: &'a str,
    pub(crate) role_name: &'a str,
    pub(crate) now: Timestamp,
}

/// Returns the template that gives the same names as Vault.
pub(crate) fn default_template(plugin: Plugin) -> &'static str {
    match plugin {
        Plugin::Postgresql => {
            "v-{{.DisplayName | truncate 8}}-{{.RoleName | truncate 8}}-{{random 20}}-{{unix_time}}"
        }
        Plugin::Mysql => {
            "{{printf `v-%.10s-%.10s-%s-%s` .DisplayName .RoleName (random 20) unix_time \
             | truncate 32}}"
        }
        Plugin::MysqlLegacy => "{{printf `v-%.4s-%s` .RoleName (random 20) | truncate 16}}",
    }
}

/// Returns a new user name.
pub(crate) fn generate(template: &str, inputs: Inputs<'_>) -> Evaluated<String> {
    let display_name = harmless(inputs.display_name);
    let fields = &[(".DisplayName", display_name.as_str()), (".RoleName", inputs.role_name)];
    usernames::generate(template, usernames::Inputs { fields, now: inputs.now })
}

/// Replaces the characters that could have a meaning in SQL, even inside `EXECUTE`.
fn harmless(name: &str) -> String {
    let is_kept = |it: char| it.is_ascii_alphanumeric() || matches!(it, '_' | '.' | '@');
    name.chars().take(NAME_BYTES_MAX / 2).map(|it| if is_kept(it) { it } else { '-' }).collect()
}
