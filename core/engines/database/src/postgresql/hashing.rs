//! Decides whether statements get a password or its SCRAM verifier. PostgreSQL may log statements.

use super::SET_PASSWORD;
use crate::statements::Statements;

const PLACEHOLDER: &str = "{{password}}";

/// The changes in which a verifier replaces `{{password}}`.
#[derive(Clone, Copy)]
pub(super) enum Hashing {
    Never,
    /// Those that use it only as the password of a role. Any other use, such as a user mapping or
    /// the argument of a function, may need the password itself.
    RolePasswords,
    Always,
}

impl Hashing {
    pub(super) fn applies_to(self, statements: &Statements) -> bool {
        match self {
            Self::Never => false,
            Self::RolePasswords => statements.or(SET_PASSWORD).iter().all(|text| {
                let mut uses = text.match_indices(PLACEHOLDER);
                uses.all(|(start, _)| opens_role_password(text.split_at(start).0))
            }),
            Self::Always => true,
        }
    }
}

/// Reports whether SQL ends with the keyword `PASSWORD` of a role and an opening quote.
fn opens_role_password(sql: &str) -> bool {
    let sql = sql.to_ascii_lowercase();
    let before_quote = match sql.strip_suffix('$') {
        Some(tagged) => tagged.rsplit_once('$').map(|(before, _tag)| before),
        None => sql.strip_suffix("e'").or_else(|| sql.strip_suffix('\'')),
    };
    // The quote is doubled inside a string for `EXECUTE`.
    let before_quote = before_quote.unwrap_or_default().trim_end_matches('\'').trim_end();
    let Some(before_keyword) = before_quote.strip_suffix("password") else { return false };

    // In the `OPTIONS` of a user mapping, the word follows a bracket, a comma, `ADD` or `SET`.
    let previous = before_keyword.trim_end();
    let word = previous.rsplit(|it: char| it.is_whitespace() || it == '(' || it == ',').next();
    !matches!(word, Some("" | "add" | "set"))
}
