//! Finds and validates the path from a peer's certificate to a trusted one (RFC 5280, section 6).
//!
//! The verdicts are those of `openssl verify`. `docs/reference/operate/tls.md` lists the differences.

use crate::{
    Cause, Certificate, GeneralName, NameConstraints, Purpose, Refusal, oid, policies,
    signed::is_supported,
};

/// Maximum number of signatures that one validation verifies. It also limits the length of a path.
const SIGNATURES_MAX: usize = 32;
/// Maximum number of comparisons between a name and a constraint in one validation.
const COMPARISONS_MAX: usize = 250_000;
/// Number of bytes of a certificate that count as one further name towards [`COMPARISONS_MAX`],
/// because long names take longer to compare.
const BYTES_PER_NAME: usize = 64;

/// The conditions under which a peer's certificate is validated.
pub struct Validation<'a> {
    /// The certificates with which a path may end. One that is no authority counts only for itself.
    pub trusted: &'a [Certificate],
    /// The further certificates that the peer has sent, in any order.
    pub intermediates: &'a [Certificate],
    /// The purpose that all certificates of the path must allow.
    pub purpose: Purpose,
    /// A name that the caller takes from the peer's subject, and that must meet the constraints too.
    pub implied_name: Option<&'a GeneralName>,
    /// The time at which all certificates of the path must be valid.
    pub now: i64,
}

impl<'a> Validation<'a> {
    /// Returns a valid path, which starts with `own` and ends with a trusted certificate. Neither
    /// host names nor revocations are checked.
    pub fn path(&self, own: &'a Certificate) -> Result<Vec<&'a Certificate>, Refusal> {
        own.check(self.purpose, self.now).map_err(|cause| cause.of(own))?;
        let mut search =
            Search { given: self, own, path: vec![own], signatures: 0, comparisons: 0 };
        // The whole certificate is compared, because anybody can copy its fields.
        if !self.trusted.iter().any(|trusted| trusted.der == own.der) {
            search.complete(own)?;
        }
        Ok(search.path)
    }
}

impl Certificate {
    /// Checks what does not depend on the position in a path. The validity period is checked last.
    pub fn check(&self, purpose: Purpose, now: i64) -> Result<(), Cause> {
        self.check_extensions()?;
        match self.short_key_bits() {
            Some(bits) => Err(Cause::ShortKey(bits)),
            None if !self.allows(purpose) => Err(Cause::WrongPurpose),
            None if now > *self.validity.end() => Err(Cause::Expired(*self.validity.end())),
            None if now < *self.validity.start() => Err(Cause::NotValidYet(*self.validity.start())),
            None => Ok(()),
        }
    }
}

/// The state of a depth-first search for a path.
struct Search<'a, 'b> {
    given: &'b Validation<'a>,
    own: &'a Certificate,
    /// The certificates from `own` upwards. Each has signed the one before it.
    path: Vec<&'a Certificate>,
    /// Number of signatures verified so far, in all attempted paths.
    signatures: usize,
    /// Number of comparisons of names so far, in all attempted paths.
    comparisons: usize,
}

/// A certificate that may have signed the last one of a path.
struct Candidate<'a> {
    issuer: &'a Certificate,
    /// Whether the path may end with this certificate.
    is_trusted: bool,
}

impl<'a> Search<'a, '_> {
    /// Extends the path, which ends with `last`, to a valid one. A failure leaves it unchanged.
    fn complete(&mut self, last: &Certificate) -> Result<(), Refusal> {
        let mut refusal: Option<Refusal> = None;
        for Candidate { issuer, is_trusted } in self.candidates(last) {
            self.signatures += 1;
            if self.signatures > SIGNATURES_MAX {
                return Err(Cause::TooComplex.of(self.own));
            }

            self.path.push(issuer);
            let result = check_signature(last, issuer).and_then(|()| match is_trusted {
                true => self.check_path(),
                false => self.complete(issuer),
            });
            let Err(found) = result else { return Ok(()) };

            self.path.pop();
            refusal =
                // Keeps the most informative refusal. Of equal ones, the first stays.
                refusal.filter(|it| weight(&it.cause) >= weight(&found.cause)).or(Some(found));
        }
        Err(refusal.unwrap_or_else(|| Cause::UnknownIssuer(last.issuer.label()).of(last)))
    }

    /// Returns the possible issuers of a certificate, the likeliest first.
    fn candidates(&self, last: &Certificate) -> Vec<Candidate<'a>> {
        let mut all = Vec::new();
        for issuer in self.given.trusted {
            if issuer.subject == last.issuer && issuer.can_be_root() {
                all.push(Candidate { issuer, is_trusted: true });
            }
        }
        for issuer in self.given.intermediates {
            if issuer.subject == last.issuer && !self.is_in_path(issuer) {
                all.push(Candidate { issuer, is_trusted: false });
            }
        }

        // Issuers with another key identifier come last. The others keep their order.
        if let Some(id) = last.authority_key_id() {
            all.sort_by_cached_key(|it| it.issuer.subject_key_id().is_some_and(|own| own != id));
        }
        all
    }

    /// Reports whether the path already has a certificate with the same key and subject.
    fn is_in_path(&self, other: &Certificate) -> bool {
        self.path.iter().any(|it| it.public_key == other.public_key && it.subject == other.subject)
    }

    /// Checks a path that ends with a trusted certificate. The limits in that certificate count too.
    fn check_path(&mut self) -> Result<(), Refusal> {
        let path = self.path.clone();
        let untrusted = path.split_last().map(|(_, rest)| rest).unwrap_or_default();

        // The number of authorities below the issuer, without the self-issued ones.
        let mut between = 0;
        for (depth, issuer) in path.iter().enumerate().skip(1) {
            issuer.check(self.given.purpose, self.given.now).map_err(|it| it.of(issuer))?;
            if depth < untrusted.len() && !issuer.is_authority() {
                return Err(Cause::NoAuthority.of(issuer));
            }
            if !issuer.may_sign_certificates() {
                return Err(Cause::NoCertSign.of(issuer));
            }
            if let Some((_, Some(limit))) = issuer.basic_constraints()
                && between > limit
            {
                return Err(Cause::PathTooLong(limit).of(issuer));
            }
            between += usize::from(!issuer.is_self_issued());
        }

        // Names come last, so that only a real authority can cause this work.
        for (depth, issuer) in path.iter().enumerate().skip(1) {
            self.check_names(issuer, path.get(..depth).unwrap_or_default())?;
        }

        if policies::are_met(untrusted) { Ok(()) } else { Err(Cause::NoPolicy.of(self.own)) }
    }

    /// Applies the name constraints of an authority to the certificates below it.
    fn check_names(&mut self, issuer: &Certificate, below: &[&Certificate]) -> Result<(), Refusal> {
        let constraints = issuer.extension(oid::NAME_CONSTRAINTS).and_then(NameConstraints::parse);
        let Some(constraints) = constraints else { return Ok(()) };

        for (depth, certificate) in below.iter().enumerate() {
            // RFC 5280 exempts a self-issued intermediate, with which an authority certifies its
            // next key.
            if depth > 0 && certificate.is_self_issued() {
                continue;
            }

            let mut names = certificate.constrained_names(depth == 0);
            if depth == 0 {
                names.extend(self.given.implied_name.cloned());
            }

            let size = |count: usize, it: &Certificate| count + it.der.len() / BYTES_PER_NAME;
            let comparisons = size(names.len(), certificate)
                .saturating_mul(size(constraints.comparisons(), issuer));
            self.comparisons = self.comparisons.saturating_add(comparisons);
            if self.comparisons > COMPARISONS_MAX {
                return Err(Cause::TooComplex.of(self.own));
            }

            let refusal = |it| Cause::ForbiddenName(issuer.subject.label(), it).of(certificate);
            constraints.check(&names).map_err(refusal)?;
        }
        Ok(())
    }
}

/// Fails unless `issuer` has signed the certificate. The refusal names the most specific cause.
fn check_signature(certificate: &Certificate, issuer: &Certificate) -> Result<(), Refusal> {
    if certificate.is_issued_by(issuer) {
        Ok(())
    } else if let Some(bits) = issuer.short_key_bits() {
        Err(Cause::ShortKey(bits).of(issuer))
    } else if is_supported(&issuer.public_key, &certificate.algorithm) {
        Err(Cause::BadSignature.of(certificate))
    } else {
        Err(Cause::UnsupportedAlgorithm.of(certificate))
    }
}

/// Returns how much a cause tells the operator, if several paths fail.
fn weight(cause: &Cause) -> u8 {
    match cause {
        Cause::UnknownIssuer(_) => 0,
        Cause::BadSignature => 1,
        _ => 2,
    }
}
