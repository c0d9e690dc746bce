//! The certificate of an order: its signing and its download.

use std::collections::BTreeSet;

use sdk::{Collection, Reply};
use serde::Deserialize;
use x509_cert::{der::Decode, ext::pkix::BasicConstraints};

use super::{
    directory::Directory,
    identifier::Identifier,
    jws::decode_field,
    orders::{Issued, Order, Status},
    problem::{Cause, Result},
    protocol::Signed,
};
use crate::{
    issuers::Issuers,
    leaves::{self, Verified},
    roles::Role,
    store,
    x509::{self, AltNames, Csr, Serial, Subject, oid},
};

/// The ID of the account that has ordered a certificate, by serial number, in the local data.
pub(super) const OWNERS: Collection<String> = Collection::new("acme/owners/");

/// Maximum length of a common name (RFC 5280).
const COMMON_NAME_BYTES_MAX: usize = 64;

#[derive(Deserialize)]
struct Payload {
    csr: String,
}

/// Handles `order/:order_id/finalize`.
pub(super) async fn sign(request: &Signed<'_>, id: &str) -> Result<Reply> {
    let cx = &request.cx;
    let directory = request.directory;
    let mut order = Order::load(request, id).await?;
    if order.status(request.now()) != Status::Ready {
        return Cause::OrderNotReady.fail("the order is not ready; read it to see its status");
    }
    let csr = checked_csr(request)?;

    let role = role(directory);
    let signer = &directory.signer;
    let names = verified_names(&order, &csr, &role)?;
    let end = request.now().saturating_add_unsigned(directory.config.max_ttl.0);
    let certificate = leaves::sign_verified(cx, &role, signer, &csr, names, end).await;
    let certificate = certificate.map_err(|error| Cause::BadCsr.for_invalid_input(error))?;

    let serial = certificate.serial.key();
    let issuer_id = signer.issuer.record.id.clone();
    store::put(cx.view, &certificate, &issuer_id)?;
    OWNERS.put(&cx.view.local(), &serial, &order.account_id)?;
    order.issued = Some(Issued { serial, issuer_id, not_after: certificate.not_after });
    order.save(cx.view)?;
    Ok(order.reply(request, 200))
}

/// Returns the CSR of a request, unless it has the key of the account or asks for a CA.
fn checked_csr(request: &Signed<'_>) -> Result<Csr> {
    let der = decode_field("csr", &request.message.payload::<Payload>()?.csr)?;
    let csr = Csr::from_der("csr", &der).map_err(|error| Cause::BadCsr.for_invalid_input(error))?;
    if jose::PublicKey::from_der(&csr.public_key).is_ok_and(|it| it.der() == request.key.der()) {
        return Cause::BadCsr.fail("certificate public key must not match account key");
    }

    if let Some(extension) = csr.extensions.iter().find(|it| it.extn_id == oid::BASIC_CONSTRAINTS) {
        let constraints = BasicConstraints::from_der(extension.extn_value.as_bytes());
        let is_leaf = constraints.is_ok_and(|it| !it.ca);
        if !is_leaf {
            return Cause::BadCsr
                .fail("ACME issues no CA certificates; remove the basic constraints");
        }
    }
    Ok(csr)
}

/// Handles `order/:order_id/cert`.
pub(super) async fn download(request: &Signed<'_>, id: &str) -> Result<Reply> {
    let Some(issued) = Order::load(request, id).await?.issued else {
        return Cause::OrderNotReady.fail("the order has no certificate; finalize it first");
    };

    let stored = store::get(request.cx.view, &Serial::parse(&issued.serial)?).await?;
    let issuers = Issuers::load(request.cx.view).await?;
    let (Some(stored), Some(issuer)) = (stored, issuers.find(&issued.issuer_id)) else {
        return Cause::Malformed.fail("the certificate or its issuer was deleted; order a new one");
    };

    let leaf = x509::pem("CERTIFICATE", &stored.certificate.0);
    let chain = [&leaf].into_iter().chain(&issuer.chain).flat_map(|pem| [pem.trim_end(), "\n"]);
    Ok(Reply::raw(200, "application/pem-certificate-chain", chain.collect::<String>()))
}

/// Returns the role of a directory, with the extended key usages that the settings allow.
fn role(directory: &Directory) -> Role {
    let role = Role::clone(&directory.role);
    if directory.config.allow_role_ext_key_usage {
        return role;
    }
    Role {
        server_flag: true,
        client_flag: false,
        code_signing_flag: false,
        email_protection_flag: false,
        ext_key_usage: Vec::new(),
        ext_key_usage_oids: Vec::new(),
        ..role
    }
}

/// Returns the names of an order, if the CSR asks for exactly these names.
fn verified_names(order: &Order, csr: &Csr, role: &Role) -> Result<Verified> {
    let common_name = match Subject::of(&csr.subject).common_name.as_str() {
        "" => None,
        text => Some(Identifier::of_text(text)),
    };
    check_same_names(order, &csr.alt_names, common_name.as_ref())?;

    let mut dns = Vec::new();
    let mut ips = Vec::new();
    for authorization in &order.authorizations {
        match &authorization.identifier {
            Identifier::Dns(name) => dns.push(name.clone()),
            Identifier::Ip(address) => ips.push(*address),
        }
    }

    // Many clients send no common name, although the role demands one.
    let fallback = if role.require_cn { dns.as_slice() } else { &[] };
    let mut candidates =
        common_name.map(|it| it.to_string()).into_iter().chain(fallback.iter().cloned());
    let common_name = candidates.find(|it| it.len() <= COMMON_NAME_BYTES_MAX).unwrap_or_default();
    Ok(Verified { common_name, dns, ips })
}

/// Fails unless the names of a CSR, with its common name, are the identifiers of the order.
fn check_same_names(
    order: &Order,
    names: &AltNames,
    common_name: Option<&Identifier>,
) -> Result<()> {
    let others = names.emails.len() + names.uris.len() + names.others.len();
    if others > 0 || names.has_unsupported {
        return Cause::BadCsr
            .fail("ACME verifies only DNS names and IP addresses; remove other names");
    }

    let dns = names.dns.iter().map(|name| Identifier::Dns(name.to_ascii_lowercase()));
    let ips = names.ips.iter().map(|address| Identifier::Ip(address.to_canonical()));
    let requested: BTreeSet<_> = dns.chain(ips).chain(common_name.cloned()).collect();
    let ordered: BTreeSet<_> =
        order.authorizations.iter().map(|it| it.identifier.clone()).collect();
    if let Some(name) = requested.symmetric_difference(&ordered).next() {
        let name = name.to_string();
        return Cause::BadCsr.fail(format!("{name:?} must be in both the CSR and the order"));
    }
    Ok(())
}
