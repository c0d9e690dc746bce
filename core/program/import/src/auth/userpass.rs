//! Converts the auth method `userpass`.

use async_trait::async_trait;
use auth_userpass::import;
use logical::Data;
use sdk::{Base64, Lockout};

use super::{check_name, lockouts, text, token_params};
use crate::{
    Result,
    converter::{Converter, OldLogin},
    part::{Entry, Part},
    report::ItemKind,
    target::Target,
};

/// The deprecated fields of a user that `token_*` parameters have replaced.
const DEPRECATED_FIELDS: &[&str] = &["BoundCIDRs", "MaxTTL", "Policies", "TTL"];

pub(crate) struct Userpass;

#[async_trait(?Send)]
impl Converter for Userpass {
    async fn convert(&self, part: &Part<'_>) -> Result {
        part.each("user/", "users/", ItemKind::UserpassUser, user).await?;
        // `false` means that a username is no secret.
        lockouts::convert(part, |view, name, last| Lockout::lock(view, name, false, last)).await
    }

    fn login(&self, _: &Part<'_>, login: &OldLogin) -> Result<Data> {
        Ok(import::session(text(&login.metadata, "username"))?)
    }
}

async fn user(entry: Entry, target: &Target<'_>) -> Result {
    check_name(&entry.name)?;
    let mut record = entry.record()?;
    token_params::convert(&mut record, DEPRECATED_FIELDS)?;

    let Base64(hash) = record.take("PasswordHash")?;
    if hash.is_empty() {
        // The first releases of Vault stored the password itself.
        record.rename("Password", "password");
    } else {
        record.ignore(&["Password"]);
        import::user(target.view, &entry.name, &String::from_utf8_lossy(&hash))?;
    }

    target.write(&format!("users/{}", entry.name), record.finish()?).await.map(drop)
}
