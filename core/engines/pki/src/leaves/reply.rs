//! The response with a new certificate, and the lease that it can have.

use std::time::Duration;

use sdk::{Context, JsonSchema, LeaseCall, LeaseTerms, Leased, Reply, Result};
use serde::{Deserialize, Serialize};

use super::Order;
use crate::{
    Pki, crl,
    issuers::{Issuer, Signer},
    output::Format,
    roles::Role,
    store,
    x509::{self, Certificate, Key, Serial},
};

/// A new certificate.
#[derive(JsonSchema, Serialize)]
pub(super) struct Issued {
    /// The certificate. With the `pem_bundle` format, the key precedes it and the chain follows it.
    certificate: String,
    /// The issuing CA certificate.
    issuing_ca: String,
    /// The CA chain, starting with the issuer.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ca_chain: Vec<String>,
    /// Serial number of the certificate.
    serial_number: String,
    /// Identifier of the key that signed the certificate.
    authority_key_id: String,
    /// Start of the validity period, in Unix seconds.
    not_before: i64,
    /// End of the validity period, in Unix seconds.
    expiration: i64,
    /// The generated private key. The server does not keep it.
    #[serde(skip_serializing_if = "Option::is_none")]
    private_key: Option<String>,
    /// Type of the generated key.
    #[serde(skip_serializing_if = "Option::is_none")]
    private_key_type: Option<&'static str>,
}

/// The lease of a certificate whose role has `generate_lease`.
#[derive(Deserialize, Serialize)]
pub(crate) struct CertificateLease {
    pub(crate) serial_number: String,
}

impl Issued {
    /// Encodes a certificate, its chain and its key in the format of the order.
    pub(super) fn new(
        order: &Order,
        signer: &Signer,
        certificate: &Certificate,
        key: Option<&Key>,
    ) -> Result<Self> {
        let format = order.format;
        let issuer = &*signer.issuer;
        let private_key = match key {
            Some(key) => {
                let mut text = format.private_key(key, order.private_key_format)?;
                Some(std::mem::take(&mut *text))
            }
            None => None,
        };

        let mut text = format.certificate(&certificate.der);
        if matches!(format, Format::PemBundle) {
            let parts = private_key.iter().chain([&text]).chain(&issuer.chain);
            text = parts.map(String::as_str).collect::<Vec<_>>().join("\n");
        }

        Ok(Self {
            certificate: text,
            issuing_ca: encoded(format, &issuer.pem, &issuer.certificate.der),
            ca_chain: chain(order, issuer),
            serial_number: certificate.serial.to_string(),
            authority_key_id: x509::hex_colons(&certificate.authority_key_id().unwrap_or_default()),
            not_before: certificate.not_before,
            expiration: certificate.not_after,
            private_key,
            private_key_type: key.map(|key| key.spec().kind.as_str()),
        })
    }

    /// Returns the reply. Stores the certificate unless the role has `no_store`, and adds a lease
    /// if the role has `generate_lease`.
    pub(super) fn store_and_reply(
        self,
        cx: &Context<'_>,
        role: &Role,
        signer: &Signer,
        certificate: &Certificate,
        warnings: Vec<String>,
    ) -> Result<Reply<Self>> {
        if !role.no_store {
            store::put(cx.view, certificate, &signer.issuer.record.id)?;
        }

        let reply = Reply::new(&self)?.with_warnings(warnings);
        if !role.generate_lease {
            return Ok(reply);
        }

        // A TTL of zero would mean the default of the mount.
        let remaining = self.expiration.saturating_sub(cx.now.as_second()).max(1);
        let ttl = Duration::from_secs(remaining.unsigned_abs());
        let lease = CertificateLease { serial_number: self.serial_number };
        reply.with_lease(&lease, LeaseTerms { ttl, ..LeaseTerms::default() })
    }
}

impl Leased for CertificateLease {
    type Engine = Pki;

    const KIND: &'static str = "pki";

    async fn revoke(self, _: &Pki, call: LeaseCall<'_>) -> Result<()> {
        crl::revoke_leased(call.view, call.now, &Serial::parse(&self.serial_number)?).await
    }
}

fn chain(order: &Order, issuer: &Issuer) -> Vec<String> {
    let links = issuer.chain.iter().zip(&issuer.chain_der);
    let kept = links.filter(|(_, der)| !(order.remove_roots_from_chain && is_root(der)));
    kept.map(|(pem, der)| encoded(order.format, pem, der)).collect()
}

/// Reports whether a certificate names itself as its issuer. Cross-signed chains have several roots.
fn is_root(der: &[u8]) -> bool {
    Certificate::from_der(der).is_ok_and(|it| {
        it.subject == it.issuer
            && it.authority_key_id().is_none_or(|id| Some(id) == it.subject_key_id())
    })
}

/// Returns a certificate in a format, without encoding its PEM again.
fn encoded(format: Format, pem: &str, der: &[u8]) -> String {
    match format {
        Format::Der => format.certificate(der),
        Format::Pem | Format::PemBundle => pem.to_owned(),
    }
}
