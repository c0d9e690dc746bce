//! New passwords, from a password policy or in the default form.

use crypto::random;
use sdk::{Error, PasswordPolicy, Result, Sensitive, View};

/// Number of letters and digits in a password without a policy.
const LETTERS: usize = 19;

/// Returns a new password. Without a policy, it has 20 characters, among them a small and a capital
/// letter, a digit and `-`.
pub(crate) async fn generate(view: &dyn View, policy: &str) -> Result<Sensitive> {
    if policy.is_empty() {
        return Ok(default());
    }
    let found = PasswordPolicy::named(view, policy).await?.ok_or_else(|| {
        Error::invalid(format!(
            "the password policy {policy:?} does not exist; write it to sys/policies/password"
        ))
    })?;
    Ok(found.generate().expose().clone().into())
}

fn default() -> Sensitive {
    let kinds = [char::is_ascii_lowercase, char::is_ascii_uppercase, char::is_ascii_digit];
    loop {
        let mut password = random::base62(LETTERS);
        if kinds.iter().all(|is_of_kind| password.chars().any(|letter| is_of_kind(&letter))) {
            // Programs would take a password that starts with "-" for an option.
            password.insert(1 + random::index(LETTERS), '-');
            return password.into();
        }
    }
}
