//! The certificates that a role trusts, and the verification of a client's chain against them.
//!
//! A role trusts either authorities, or one client certificate. In both cases, the trusted
//! certificates are its *anchors*.

use std::{collections::BTreeSet, slice};

use jiff::Timestamp;
use sdk::{Error, Result};
use x509::{Cause, Certificate, Purpose, Refusal, Validation};

use crate::{
    certificates::{AltNames, lookup_key, parse_pem, plain_lookup_key},
    role::Stored,
};

/// A role with its parsed certificates.
pub(crate) struct TrustedRole {
    pub(crate) stored: Stored,
    /// The certificates with which a client's chain may end.
    anchors: Vec<Certificate>,
    /// For a role that trusts one client certificate: that certificate and all that follow it in
    /// `certificate`. OCSP and CRLs need its issuers. Empty for a role that trusts authorities.
    pub(crate) others: Vec<Certificate>,
    /// The certificates in `ocsp_ca_certificates`.
    pub(crate) ocsp_signers: Vec<Certificate>,
}

/// The certificates that a client has sent.
pub(crate) struct Presented {
    /// The certificate whose key the client has.
    pub(crate) own: Certificate,
    /// The alternative names of `own`.
    pub(crate) names: AltNames,
    /// The further certificates, which may be intermediate authorities.
    pub(crate) others: Vec<Certificate>,
}

impl Presented {
    /// Returns the keys under which the index has the roles that may trust the client.
    pub(crate) fn lookup_keys(&self) -> BTreeSet<String> {
        let issuers =
            self.all().flat_map(|it| [lookup_key(&it.issuer), plain_lookup_key(&it.issuer)]);
        issuers.chain([self.own.fingerprint()]).collect()
    }

    /// Reports whether `anchor` is the client's own certificate, or an authority that one of the
    /// client's certificates names as its issuer. Verifies no signature.
    fn refers_to(&self, anchor: &Certificate) -> bool {
        anchor.der == self.own.der
            || (anchor.is_authority() && self.all().any(|it| it.issuer == anchor.subject))
    }

    fn all(&self) -> impl Iterator<Item = &Certificate> {
        [&self.own].into_iter().chain(&self.others)
    }
}

/// Returns the index key for an authority that only follows a trusted client certificate in a role.
/// The signature check of CRLs looks up these keys, but logins do not.
pub(crate) fn untrusted_issuer_key(name_key: &str) -> String {
    format!("issuer-{name_key}")
}

/// Returns the index keys of a certificate: the name of an authority, or else the fingerprint.
fn index_keys(certificate: &Certificate) -> Vec<String> {
    if certificate.is_authority() {
        vec![lookup_key(&certificate.subject), plain_lookup_key(&certificate.subject)]
    } else {
        vec![certificate.fingerprint()]
    }
}

impl TryFrom<Stored> for TrustedRole {
    type Error = Error;

    fn try_from(stored: Stored) -> Result<Self> {
        let invalid =
            |why: tls::Error| Error::invalid(format!("failed to parse certificate: {why}"));
        let mut trusted = parse_pem(&stored.settings.certificate).map_err(invalid)?;

        // A client's file often has the authorities after the client's own certificate. Trusting them
        // would admit all their other clients.
        let others = if trusted.first().is_some_and(Certificate::is_authority) {
            Vec::new()
        } else {
            std::mem::take(&mut trusted)
        };
        trusted.extend(others.first().cloned());

        let ocsp_signers = match stored.settings.ocsp.ocsp_ca_certificates.trim() {
            "" => Vec::new(),
            pem => parse_pem(pem).map_err(|why| {
                Error::invalid(format!("failed to parse ocsp_ca_certificates: {why}"))
            })?,
        };
        Ok(Self { stored, anchors: trusted, others, ocsp_signers })
    }
}

impl TrustedRole {
    /// Returns a warning for each trusted certificate that admits nobody.
    pub(crate) fn warnings(&self, now: Timestamp) -> Vec<String> {
        let obstacles = self.anchors.iter().filter_map(|it| self.obstacle(it, now));
        let mut warnings: Vec<_> = obstacles.collect();
        if warnings.len() == self.anchors.len()
            && let Some(first) = warnings.first_mut()
        {
            first.insert_str(0, "no client can log in with this role: ");
        }

        // An authority that may not sign certificates is no obstacle above, because its own holder
        // can still log in.
        let limited = self.authorities().filter(|it| !it.may_sign_certificates());
        warnings.extend(limited.map(|it| Cause::NoCertSign.of(it).to_string()));
        warnings
    }

    /// Returns the reason why a trusted certificate admits nobody, now or later.
    fn obstacle(&self, anchor: &Certificate, now: Timestamp) -> Option<String> {
        let role = &self.stored.settings;
        let name = anchor.subject.label();
        let earliest = now.as_second().max(*anchor.validity.start());
        if let Err(cause) = anchor.check(Purpose::Client, earliest) {
            Some(cause.of(anchor).to_string())
        } else if anchor.is_authority() {
            None
        } else if role.ocsp.lacks_server(anchor) {
            Some(format!(
                "the certificate {name:?} names no OCSP server; set ocsp_servers_override"
            ))
        } else {
            let field = role.constraints.unmet(anchor, &AltNames::of(anchor))?;
            Some(format!(
                "the certificate {name:?} is no authority, and does not match {field}; \
                 correct this field"
            ))
        }
    }

    /// Fails if the role trusts one client certificate that is not for TLS clients, or whose issuer
    /// OCSP needs and lacks.
    pub(crate) fn check_single_client(&self) -> Result<()> {
        let Some(certificate) = self.others.first() else { return Ok(()) };
        if !certificate.allows(Purpose::Client) {
            // Vault's text.
            return Err(Error::invalid(
                "non-CA certificates should have TLS client authentication set as an extended key \
                 usage",
            ));
        }

        if self.stored.settings.ocsp.ocsp_enabled && self.issuer_of(certificate).is_none() {
            return Err(Error::invalid(
                "ocsp_enabled needs the issuer of the certificate; add it to ocsp_ca_certificates",
            ));
        }
        Ok(())
    }

    /// Returns the keys under which the index has this role.
    pub(crate) fn lookup_keys(&self) -> BTreeSet<String> {
        let issuers = self.others.iter().filter(|it| it.is_authority());
        let issuers = issuers.flat_map(index_keys).map(|key| untrusted_issuer_key(&key));
        self.anchors.iter().flat_map(index_keys).chain(issuers).collect()
    }

    /// Returns the trusted authorities, and those that follow a trusted client certificate.
    pub(crate) fn issuers(&self) -> impl Iterator<Item = &Certificate> {
        self.authorities().chain(self.others.iter().filter(|it| it.is_authority()))
    }

    /// Returns the trusted authorities.
    pub(crate) fn authorities(&self) -> impl Iterator<Item = &Certificate> {
        self.anchors.iter().filter(|it| it.is_authority())
    }

    /// Returns the certificate of this role that has signed another one.
    pub(crate) fn issuer_of(&self, certificate: &Certificate) -> Option<&Certificate> {
        let mut known = self.authorities().chain(&self.others).chain(&self.ocsp_signers);
        known.find(|issuer| certificate.is_issued_by(issuer))
    }

    /// Validates the client's chain against each anchor that it refers to. Each result is a path
    /// from the client's certificate to the anchor, or the reason for a failure. The list is never
    /// empty.
    pub(crate) fn paths<'a>(
        &'a self,
        client: &'a Presented,
        now: Timestamp,
    ) -> Vec<Result<Vec<&'a Certificate>, Refusal>> {
        let mut paths = Vec::new();
        for anchor in self.anchors.iter().filter(|anchor| client.refers_to(anchor)) {
            let validation = Validation {
                trusted: slice::from_ref(anchor),
                intermediates: &client.others,
                purpose: Purpose::Client,
                implied_name: None,
                now: now.as_second(),
            };
            paths.push(validation.path(&client.own));
        }

        if paths.is_empty() {
            paths.push(Err(Cause::UnknownIssuer(client.own.issuer.label()).of(&client.own)));
        }
        paths
    }
}
