//! Converts the unused one-time passwords of an SSH mount.
//!
//! The mount has only a salted hash of each password, and no expiry. The lease has the password
//! itself and its end, so the conversion goes through the leases.

use engine_ssh::import::{self, Login};
use jiff::Timestamp;
use sdk::Sensitive;
use zeroize::Zeroizing;

use crate::{Error, Result, part::Part, record::Record, report::ItemKind, target::Target};

/// A password that the source still stores.
struct Unused {
    password: Sensitive,
    login: Login,
    expires: Timestamp,
}

pub(super) async fn convert(part: &Part<'_>) -> Result {
    part.covered(&["otp/", "salt"]);
    let mut without_lease = part.count("otp/")?;
    if without_lease == 0 {
        return Ok(());
    }

    let salt = part.get("salt")?.unwrap_or_default();
    // `leases` reads from the namespace's folder of leases instead of the mount's folder.
    let namespace = part.from.rsplit_once("logical/").map_or("", |(folder, _)| folder);
    let from = format!("{namespace}sys/expire/id/{}", part.mount.path);
    let leases = Part { from, ..part.clone() };

    for name in leases.names("creds/") {
        let at = format!("creds/{}", name?);
        let Some(found) = read_unused_password(part, &leases, &at, &salt).transpose() else {
            continue;
        };
        without_lease = without_lease.saturating_sub(1);
        if found.as_ref().is_ok_and(|it| it.expires <= part.run.now) {
            continue;
        }

        let convert = async |target: &Target<'_>| {
            let Unused { password, login, expires } = found?;
            Ok(import::add_password(target.view, password.expose(), login, expires.as_second())?)
        };
        part.item(&at, ItemKind::OneTimePassword, convert).await?;
    }

    if without_lease > 0 {
        part.note("One-time passwords whose lease is gone stay behind, and are no longer valid.");
    }
    Ok(())
}

/// Returns the password of the lease `key`, or `None` if a host has used it up.
fn read_unused_password(
    part: &Part<'_>,
    leases: &Part<'_>,
    key: &str,
    salt: &[u8],
) -> Result<Option<Unused>> {
    let Some(mut lease) = leases.record(key)? else { return Ok(None) };
    let password = of_lease(lease.take_record("secret")?.take_record("internal_data")?)?;

    let salted = Zeroizing::new([salt, password.expose().as_bytes()].concat());
    let name = hex::encode(crypto::hash::sha256(&salted));
    let Some(mut record) = part.record(&format!("otp/{name}"))? else { return Ok(None) };

    let login = Login {
        username: record.take("username")?,
        ip: record.take("ip")?,
        role_name: record.take("role_name")?,
    };
    record.finish()?;
    Ok(Some(Unused { password, login, expires: lease.take("expire_time")? }))
}

/// Returns the password in the internal data of a lease.
pub(super) fn of_lease(mut internal: Record) -> Result<Sensitive> {
    if internal.take::<String>("secret_type")? != "secret_otp_type" {
        return Err(Error::item("it is no lease of a one-time password; revoke it in the source"));
    }
    let password = internal.take("otp")?;
    internal.finish().map(|_| password)
}
