//! Stores the ACME accounts, completed orders and binding keys that `operator import` brings from
//! another server.

use jiff::Timestamp;
use jose::Jwk;
use sdk::{Base64, Error, Result, View};

use super::{
    accounts::{Account, is_id},
    challenges::Authorization,
    eab::Binding,
    finalize::OWNERS,
    identifier::Identifier,
    orders::{Issued, Order},
};
use crate::x509::Serial;

/// An account of an ACME client.
pub struct AcmeAccount {
    /// The last part of the account's URL.
    pub id: String,
    /// The public key as a JSON Web Key.
    pub jwk: Vec<u8>,
    /// Path of the directory, such as `roles/web/acme/`.
    pub directory: String,
    /// `valid`, `deactivated` or `revoked`.
    pub status: String,
    /// URLs such as `mailto:ops@example.com`.
    pub contacts: Vec<String>,
    /// Whether the client has agreed to the terms of service.
    pub terms_agreed: bool,
    /// The external account binding with which the client has registered.
    pub binding: Option<AcmeBinding>,
    /// Time of the registration.
    pub created: Timestamp,
    /// Time at which the account was deactivated or revoked.
    pub ended: Option<Timestamp>,
}

/// The public facts of a key for external account binding.
pub struct AcmeBinding {
    /// ID of the key.
    pub id: String,
    /// Path of the only directory that accepts the key.
    pub directory: String,
    /// Time at which the key was created.
    pub created: Timestamp,
}

/// An order whose certificate is issued.
pub struct AcmeOrder {
    /// The last part of the order's URL.
    pub id: String,
    /// ID of the account.
    pub account_id: String,
    /// Time at which the order expires.
    pub expires: Timestamp,
    /// The DNS names and IP addresses.
    pub identifiers: Vec<String>,
    /// Serial number of the certificate.
    pub serial_number: String,
    /// ID of the certificate's issuer.
    pub issuer_id: String,
    /// End of the certificate's validity.
    pub not_after: Timestamp,
}

impl From<AcmeBinding> for Binding {
    fn from(AcmeBinding { id, directory, created }: AcmeBinding) -> Self {
        Self { id, directory, created: created.as_second() }
    }
}

/// Stores an account. Tidy counts it as used at `now`, because its open orders are not imported.
pub fn add_acme_account(view: &dyn View, account: AcmeAccount, now: Timestamp) -> Result<()> {
    check_id(&account.id)?;
    let key = serde_json::from_slice::<Jwk>(&account.jwk).ok().and_then(|it| it.public_key());
    let key = key.ok_or_else(|| {
        Error::invalid(
            "the type or size of its key is not supported; the client must register again",
        )
    })?;
    let status = serde_json::from_value(account.status.into())
        .map_err(|_| Error::invalid("its status is unknown"))?;

    let stored = Account {
        id: account.id,
        key: Base64(key.der().to_vec()),
        directory: account.directory,
        status,
        contacts: account.contacts,
        terms_agreed: account.terms_agreed,
        binding: account.binding.map(Binding::from),
        created: account.created.as_second(),
        ended: account.ended.map(Timestamp::as_second),
        idle_since: now.as_second(),
    };
    stored.save_with_index(view)
}

/// Stores an order, so that its account can download and revoke the certificate.
pub fn add_acme_order(view: &dyn View, order: AcmeOrder, now: Timestamp) -> Result<()> {
    check_id(&order.id)?;
    let serial = Serial::parse(&order.serial_number)?.key();
    OWNERS.put(&view.local(), &serial, &order.account_id)?;

    let time = now.min(order.expires).as_second();
    let verified = |text: &String| Authorization::verified(Identifier::of_text(text), time);
    let not_after = order.not_after.as_second();
    let stored = Order {
        id: order.id,
        account_id: order.account_id,
        expires: order.expires.as_second(),
        authorizations: order.identifiers.iter().map(verified).collect(),
        issued: Some(Issued { serial, issuer_id: order.issuer_id, not_after }),
    };
    stored.save(view)
}

/// Stores an unused HMAC key for external account binding.
pub fn add_acme_key(view: &dyn View, binding: AcmeBinding, key: &[u8]) -> Result<()> {
    check_id(&binding.id)?;
    Binding::from(binding).save_unused(view, jose::base64url(key).into())
}

fn check_id(id: &str) -> Result<()> {
    if is_id(id) { Ok(()) } else { Err(Error::invalid("its ID is no UUID")) }
}
