//! Stores records from another server for `operator import`. No endpoint can write these records.
//!
//! Each `view` is the view of the mount.

use sdk::{Data, Error, Result, Sensitive, View};

pub use crate::otp::Login;
use crate::{
    issuer::Issuers,
    otp::{PASSWORDS, Password, PasswordLease, hash},
    private_key, public_key,
};

/// Stores an issuer with its ID. `line` is the public key, as clients have seen it.
pub async fn add_issuer(
    view: &dyn View,
    id: &str,
    name: &str,
    pem: &Sensitive,
    line: String,
) -> Result<()> {
    let key = private_key::parse(pem)?;
    if public_key::of_pair(&key)? != public_key::parse(&line)? {
        return Err(Error::invalid("its public key does not belong to its private key"));
    }
    let mut issuers = Issuers::load(view).await?;
    issuers.add(view, id, &key, line)?;
    issuers.rename(id, name)?;
    issuers.store(view)
}

/// Stores an unused one-time password, which ends at the Unix time `expires`.
pub fn add_password(view: &dyn View, password: &str, login: Login, expires: i64) -> Result<()> {
    PASSWORDS.put(&view.local(), &hash(password), &Password { login, expires })
}

/// Returns the data of a lease whose revocation deletes this password.
pub fn lease(password: &str) -> Result<Data> {
    sdk::lease_data(&PasswordLease { hash: hash(password) })
}
