//! Password hashes. They are bcrypt hashes in the usual text form, as in Vault.

use bcrypt::{HashParts, Version};
use sdk::{Context, Error, JsonSchema, Result, Sensitive};
use serde::Deserialize;

/// Cost of new hashes, as in Vault. Each step doubles the time of a login.
const COST: u32 = 10;
/// Minimum cost that bcrypt defines.
pub(crate) const COST_MIN: u32 = 4;
/// Maximum cost of `password_hash`. Clients without a token can make the server compute it.
const COST_MAX: u32 = 12;

/// Maximum length of a new password. bcrypt ignores all further bytes.
const PASSWORD_BYTES_MAX: usize = 72;

/// The parameters that set a password.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct NewPassword {
    /// Password of at most 72 bytes.
    password: Sensitive,
    /// bcrypt hash of the password with a cost of at most 12, instead of `password`.
    #[schemars(extend("x-stands-for" = "password"))]
    password_hash: Sensitive,
}

impl NewPassword {
    /// Returns the hash to store, or `None` if the request sets no password.
    pub(crate) async fn hash(&self, cx: Context<'_>) -> Result<Option<Sensitive>> {
        match (self.password.expose().len(), self.password_hash.expose()) {
            (0, "") => Ok(None),
            (0, hash) => cost(hash).map(|_| Some(self.password_hash.clone())),
            (1..=PASSWORD_BYTES_MAX, "") => {
                let hash = cx.compute(self.password.clone(), new_hash).await?;
                Ok(Some(Sensitive::clone(&hash)))
            }
            (length, "") => Err(Error::invalid(format!(
                "the password has {length} bytes, but bcrypt uses only {PASSWORD_BYTES_MAX}; \
                 choose a shorter password"
            ))),
            _ => Err(Error::invalid("only one of password or password_hash may be provided")),
        }
    }

    /// Reports whether the request sets the password that has this hash. A hash with another salt
    /// counts as another password, because two such hashes cannot be compared.
    pub(crate) async fn matches(&self, cx: Context<'_>, hash: &Sensitive) -> Result<bool> {
        if self.password.expose().is_empty() {
            return Ok(self.password_hash == *hash);
        }
        Ok(*cx.compute((self.password.clone(), Some(hash.clone())), verify).await?)
    }
}

fn new_hash(password: &Sensitive) -> Result<Sensitive> {
    let parts = bcrypt::hash_with_salt(password.expose(), COST, crypto::random::bytes());
    Ok(parts.map_err(failed)?.format_for_version(Version::TwoA).into())
}

/// Returns the cost of a hash, or an error if the server does not accept the hash.
fn cost(hash: &str) -> Result<u32> {
    match any_cost(hash) {
        Some(cost @ COST_MIN..=COST_MAX) => Ok(cost),
        Some(cost) => Err(Error::invalid(format!(
            "password_hash has the cost {cost}; use a hash with a cost from {COST_MIN} to {COST_MAX}"
        ))),
        None => Err(Error::invalid("password_hash is not a valid bcrypt hash")),
    }
}

/// Returns the cost of a hash without a limit, or `None` if no password can match the hash.
pub(crate) fn any_cost(hash: &str) -> Option<u32> {
    // `$2x$` marks hashes from an implementation with a bug, which no other one reproduces.
    if hash.starts_with("$2x$") {
        return None;
    }
    Some(hash.parse::<HashParts>().ok()?.get_cost())
}

/// Reports whether a password has this hash. Without a hash, the check fails in the same time.
///
/// Only the first 72 bytes count, as in Vault, whose older releases hashed longer passwords.
pub(crate) fn verify((password, hash): &(Sensitive, Option<Sensitive>)) -> Result<bool> {
    let password = password.expose();
    let hash = hash.as_ref().map(Sensitive::expose);
    if let Some(hash) = hash
        && bcrypt::verify(password, hash).map_err(failed)?
    {
        return Ok(true);
    }

    for cost in padding(hash.and_then(any_cost)) {
        std::hint::black_box(bcrypt::hash_with_salt(password, cost, [0; 16]).map_err(failed)?);
    }
    Ok(false)
}

/// Returns the costs of the dummy hashes that make a failed check as slow as one with [`COST`].
/// `spent` is the cost of the hash that was checked, if the user exists.
fn padding(spent: Option<u32>) -> std::ops::Range<u32> {
    match spent {
        // Each step doubles the time, so the costs `spent..COST` add up to the missing time.
        Some(spent) => spent..COST,
        None => COST..COST + 1,
    }
}

fn failed(error: bcrypt::BcryptError) -> Error {
    Error::internal(format!("bcrypt failed: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_checks_do_the_same_work() {
        let rounds = |cost: u32| 1_u32 << cost;
        for spent in (COST_MIN..=COST).map(Some).chain([None]) {
            let total: u32 = spent.into_iter().chain(padding(spent)).map(rounds).sum();
            assert_eq!(total, rounds(COST), "{spent:?}");
        }
    }
}
