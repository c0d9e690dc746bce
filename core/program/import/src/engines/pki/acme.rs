//! Converts the ACME server of a PKI mount: settings, accounts, orders and keys for account binding.

use engine_pki::import::{self, AcmeAccount, AcmeBinding, AcmeOrder};
use logical::Data;
use sdk::Base64;
use zeroize::Zeroizing;

use super::settings::keep_duration;
use crate::{Error, Result, part::Part, record::Record, report::ItemKind};

const ACCOUNTS: &str = "acme/accounts/";

pub(super) async fn convert(part: &Part<'_>) -> Result {
    part.write_each("config/acme", "config/acme", ItemKind::Setting, &|record| {
        config(part, record)
    })
    .await?;

    part.each("acme/eab/", "eab/", ItemKind::AcmeAccountKey, async |entry, target| {
        let mut record = entry.record()?;
        let key = Zeroizing::new(record.take::<Base64>("private-bytes")?.0);
        let binding = AcmeBinding { id: entry.name, ..binding(record)? };
        Ok(import::add_acme_key(target.view, binding, &key)?)
    })
    .await?;

    // The queue of validations belongs to open orders.
    part.covered(&[ACCOUNTS, "acme/account-thumbprints/", "acme/validations/"]);
    for name in part.names(ACCOUNTS) {
        convert_account_entry(part, &name?).await?;
    }
    Ok(())
}

fn config(part: &Part<'_>, record: &mut Record) -> Result {
    let is_enabled: bool = record.take("enabled")?;
    if is_enabled {
        part.note(
            "ACME has no challenge tls-alpn-01. The challenge http-01 connects to local addresses \
             only if challenge_permitted_ip_ranges has them.",
        );
    }

    // The source has this typing error in the name.
    record.rename("allowed_issuers=", "allowed_issuers").rename("eab_policy_name", "eab_policy");
    record.keep(&["allowed_roles", "allow_role_ext_key_usage", "default_directory_policy"]);
    record.keep(&["dns_resolver", "challenge_permitted_ip_ranges", "challenge_excluded_ip_ranges"]);
    keep_duration(record.set("enabled", is_enabled), "max_ttl")
}

/// Converts an account, or an entry that belongs to one.
async fn convert_account_entry(part: &Part<'_>, name: &str) -> Result {
    let at = format!("acme/mgmt/account/keyid/{name}");
    match *name.split('/').collect::<Vec<_>>().as_slice() {
        [id] => {
            part.item(&at, ItemKind::AcmeAccount, async |target| {
                let account = account(id, read(part, name)?)?;
                Ok(import::add_acme_account(target.view, account, part.run.now)?)
            })
            .await?;
        }
        [account_id, "orders", id] => {
            let order = read(part, name).and_then(|record| order(account_id, id, record));
            let Some(order) = order.transpose() else {
                part.note("ACME orders without a certificate stay behind. Clients order again.");
                return Ok(());
            };

            part.item(&at, ItemKind::AcmeOrder, async |target| {
                Ok(import::add_acme_order(target.view, order?, part.run.now)?)
            })
            .await?;
        }
        // These entries only repeat what the orders contain.
        [_, "authorizations" | "certs", _] => {}
        _ => {
            let error = Error::item("this entry is unknown");
            part.refuse_item(&at, ItemKind::AcmeAccountEntry, error).await?;
        }
    }
    Ok(())
}

/// Reads an entry below the folder of the accounts.
fn read(part: &Part<'_>, name: &str) -> Result<Record> {
    part.record(&format!("{ACCOUNTS}{name}"))?.ok_or_else(|| Error::item("it is missing"))
}

fn account(id: &str, mut record: Record) -> Result<AcmeAccount> {
    let bound: Option<Data> = record.take("eab")?;
    let account = AcmeAccount {
        id: id.to_owned(),
        jwk: record.take::<Base64>("jwk")?.0,
        directory: record.take("acme-directory")?,
        status: record.take("status")?,
        contacts: record.take("contact")?,
        terms_agreed: record.take("terms-of-service-agreed")?,
        binding: bound.map(Record::new).map(binding).transpose()?,
        created: record.take_time("account-created-date")?.unwrap_or_default(),
        ended: record.take_time("account-revoked-date")?,
    };
    // Each order has the expiry time of its certificate.
    record.ignore(&["account-max-cert-expiry"]);
    record.finish().map(|_| account)
}

/// Converts a key for external account binding (EAB), without its secret bytes.
fn binding(mut record: Record) -> Result<AcmeBinding> {
    if record.take::<String>("key-type")? != "hs" {
        return Err(Error::item("its key for external account binding has an unknown type"));
    }
    let binding = AcmeBinding {
        id: record.take("key-id")?,
        directory: record.take("acme-directory")?,
        created: record.take_time("created-on")?.unwrap_or_default(),
    };
    // An account still has the bytes of the key that it has used up, which nothing needs.
    record.ignore(&["private-bytes"]);
    record.finish().map(|_| binding)
}

/// Returns an order, or `None` if it has no certificate.
fn order(account_id: &str, id: &str, mut record: Record) -> Result<Option<AcmeOrder>> {
    let serial_number: String = record.take("cert-serial-number")?;
    if serial_number.is_empty() {
        return Ok(None);
    }

    // The field `value` lacks the wildcard.
    let identifiers = record.take::<Vec<Data>>("identifiers")?.into_iter();
    let identifiers = identifiers.map(|it| Record::new(it).take("original_value"));
    let order = AcmeOrder {
        id: id.to_owned(),
        account_id: account_id.to_owned(),
        expires: record.take_time("expires")?.unwrap_or_default(),
        identifiers: identifiers.collect::<Result<_>>()?,
        serial_number,
        issuer_id: record.take("issuer-id")?,
        not_after: record.take_time("cert-expiry")?.unwrap_or_default(),
    };

    record.ignore(&["account-id", "status", "authorization-ids"]);
    record.finish().map(|_| Some(order))
}
