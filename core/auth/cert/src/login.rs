//! Logins, and the renewal of their tokens.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use jiff::Timestamp;
use logical::{PeekView, Peer};
use sdk::{
    Alias, AuthMethod, Code, Context, Error, JsonSchema, LoginAttempt, LoginTerms, Renewal, Result,
    Subject, Verdict, View, check_name,
};
use serde::{Deserialize, Serialize};
use x509::{Certificate, Oid};

use crate::{
    CertMethod,
    certificates::{AltNames, decimal},
    config::{CONFIG, Config},
    constraints::extension_text,
    responders::Check,
    revoked,
    role::{self, ROLES, Role},
    trusted::{Presented, TrustedRole},
};

/// OpenBao's texts for refused clients. They do not reveal which roles exist.
const NO_CERTIFICATE: &str = "no client certificate found";
const NO_ROLE: &str = "invalid certificate or no client certificate supplied";

/// Number of roles that one login reads through the cache of parsed values. The commit checks each
/// such read, and can check only a few.
const CACHED_READS_MAX: usize = 4;

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Credentials {
    /// Name of the role. Defaults to the first role that matches the certificate.
    #[serde(default)]
    name: String,
}

/// The data that is stored with a token for its renewal.
#[derive(Deserialize, Serialize)]
pub(crate) struct Session {
    pub(crate) role: String,
    /// SHA-256 of the certificate of the login. An imported token may lack it.
    pub(crate) fingerprint: String,
    /// Metadata of an imported token without `fingerprint`, which describes the certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) described: Option<BTreeMap<String, String>>,
}

impl Session {
    /// Reports whether a certificate is the one of the login. Anybody can copy the fields in
    /// `described` into a certificate, so the caller must also verify the chain.
    fn matches_certificate(&self, own: &Certificate) -> bool {
        match &self.described {
            Some(described) => metadata(own).iter().all(|(key, it)| described.get(key) == Some(it)),
            None => own.fingerprint() == self.fingerprint,
        }
    }
}

/// A role whose constraints a client meets.
struct Match {
    name: String,
    role: Arc<TrustedRole>,
}

enum Decision {
    Admitted(Match),
    /// The text for the client.
    Refused(String),
}

/// The check of a client against the roles of a mount.
struct Admission<'a> {
    view: &'a dyn View,
    client: &'a Presented,
    now: Timestamp,
    /// Names of the roles that may trust the client and are not tried yet.
    candidates: BTreeSet<String>,
    /// Number of roles that were read so far.
    reads: usize,
    /// Why the roles that were tried have refused the client.
    causes: Vec<String>,
}

impl<'a> Admission<'a> {
    /// Looks up the candidates. `name` is empty, or the only role to try.
    async fn new(
        view: &'a dyn View,
        client: &'a Presented,
        name: &str,
        now: Timestamp,
    ) -> Result<Self> {
        let mut candidates = BTreeSet::new();
        if name.is_empty() {
            for key in client.lookup_keys() {
                candidates.extend(role::indexed(view, &key).await?);
            }
        } else if check_name("name", name).is_ok() {
            candidates.insert(name.to_ascii_lowercase());
        }
        Ok(Self { view, client, now, candidates, reads: 0, causes: Vec::new() })
    }

    /// Returns the next role whose constraints the client meets. The chain is not verified yet.
    async fn next_match(&mut self) -> Result<Option<Match>> {
        while let Some(name) = self.candidates.pop_first() {
            self.reads += 1;
            let role = if self.reads <= CACHED_READS_MAX {
                ROLES.get_parsed::<TrustedRole>(self.view, &name).await?
            } else {
                // Many roles may share an authority. Their certificates are parsed only if needed.
                match ROLES.get(&PeekView(self.view), &name).await? {
                    Some(stored) if self.meets_constraints(&name, &stored.settings) => {
                        Some(Arc::new(TrustedRole::try_from(stored)?))
                    }
                    Some(_) | None => None,
                }
            };

            if let Some(role) = role
                && self.meets_constraints(&name, &role.stored.settings)
            {
                return Ok(Some(Match { name, role }));
            }
        }
        Ok(None)
    }

    /// Reports whether the client meets the constraints of a role. If not, notes the cause.
    fn meets_constraints(&mut self, name: &str, role: &Role) -> bool {
        let Some(field) = role.constraints.unmet(&self.client.own, &self.client.names) else {
            return true;
        };
        self.causes.push(format!("role {name}: it does not match {field}"));
        false
    }

    /// Returns the first role that admits the client, or the text of the refusal. A role needs one
    /// valid certification path that neither a CRL nor an OCSP server revokes.
    async fn decide<C: Sync>(
        mut self,
        method: &CertMethod,
        cx: &Context<'_, C>,
        mount: &str,
        config: &Config,
    ) -> Result<Decision> {
        let now = self.now;
        let mut refusal = NO_ROLE.to_owned();
        while let Some(Match { name, role }) = self.next_match().await? {
            for path in role.paths(self.client, now) {
                let path = match path {
                    Ok(path) => path,
                    Err(why) => {
                        // The log shows only the first causes, and this one says more than an unmet
                        // constraint.
                        self.causes.insert(0, format!("role {name}: {why}"));
                        continue;
                    }
                };

                let check = Check {
                    role: &role,
                    path: &path,
                    cache_entries: config.ocsp_cache_entries(),
                    now,
                };
                let all: Vec<_> = path.iter().copied().chain(&role.others).collect();
                let objection = if revoked::contains_any(self.view, &all).await? {
                    Some("a CRL revokes the certificate or its issuer".to_owned())
                } else {
                    method.responders.objection(cx, check).await?
                };
                let Some(why) = objection else {
                    return Ok(Decision::Admitted(Match { name, role: Arc::clone(&role) }));
                };

                self.causes.insert(0, format!("role {name}: {why}"));
                refusal = format!("{NO_ROLE}: {why}");
            }
        }

        method.refusals.write(mount, &self.client.own, &self.causes, now);
        Ok(Decision::Refused(refusal))
    }
}

/// Parses the certificates of the TLS handshake. The error is the text for the client.
fn presented(peer: &Peer) -> Result<Presented, &'static str> {
    let (own, others) = peer.certificates.split_first().ok_or(NO_CERTIFICATE)?;
    let others = others.iter().filter_map(|der| Certificate::parse(der)).collect();
    let own = Certificate::parse(own).ok_or(NO_ROLE)?;
    Ok(Presented { names: AltNames::of(&own), own, others })
}

pub(crate) async fn login(
    method: &CertMethod,
    cx: Context<'_>,
    given: Credentials,
) -> Result<Verdict<Session>> {
    let client = presented(&cx.request.peer).map_err(Error::invalid)?;
    let config = CONFIG.get_or_default(cx.view).await?;

    // The client chooses the number of certificates and their key sizes, so verification may take
    // long. `spend` lets other tasks run first.
    sdk::budget::spend(sdk::budget::LARGE).await;
    let admission = Admission::new(cx.view, &client, &given.name, cx.now).await?;
    let own = &client.own;
    let mut metadata = metadata(own);
    let decision = admission.decide(method, &cx, &cx.mount.path, &config).await?;
    let Match { name, role: trusted } = match decision {
        Decision::Admitted(admitted) => admitted,
        Decision::Refused(text) if config.enable_metadata_on_failures => {
            return Ok(Verdict::refused(Code::InvalidRequest, format!("{text}; {metadata:?}")));
        }
        Decision::Refused(text) => return Ok(Verdict::refused(Code::InvalidRequest, text)),
    };

    let role = &trusted.stored.settings;
    metadata.insert("cert_name".to_owned(), name.clone());
    for id in role.allowed_metadata_extensions.iter().flatten() {
        if let Some(text) = Oid::new(id).ok().and_then(|oid| extension_text(own, oid)) {
            metadata.insert(id.replace('.', "-"), text);
        }
    }

    let alias_metadata =
        if config.enable_identity_alias_metadata { metadata.clone() } else { BTreeMap::new() };
    let subject = Subject {
        alias: Alias { name: alias_name(&client), metadata: alias_metadata },
        display_name: role.display_name.clone(),
        metadata,
        ..Subject::default()
    };

    let session = Session { role: name, fingerprint: own.fingerprint(), described: None };
    Ok(role.token.accept(&cx, subject, session).case_sensitive())
}

/// Returns the role of a login that has not run yet, for quotas. Makes no revocation checks.
pub(crate) async fn role_of(login: LoginAttempt<'_>) -> Result<Option<String>> {
    if login.path.trim_end_matches('/') != "login" {
        return Ok(None);
    }
    let Ok(client) = presented(login.peer) else { return Ok(None) };
    let name = match login.data.get("name").filter(|name| !name.is_null()) {
        Some(name) => name.as_str().map_or_else(|| name.to_string(), str::to_owned),
        None => String::new(),
    };

    // The time only decides which quota counts the login, so the system clock is sufficient.
    let mut admission = Admission::new(login.view, &client, &name, Timestamp::now()).await?;
    while let Some(Match { name, role }) = admission.next_match().await? {
        if role.paths(&client, admission.now).iter().any(Result::is_ok) {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Returns the name of the entity alias: the common name, or else the first alternative name, or
/// else the fingerprint. SPIFFE certificates, for example, have no common name.
fn alias_name(Presented { own, names, .. }: &Presented) -> String {
    let others = names.uris.iter().chain(&names.dns).chain(&names.emails).map(String::as_str);
    let mut names = [own.subject.common_name()].into_iter().chain(others);
    names.find(|name| !name.is_empty()).map_or_else(|| own.fingerprint(), str::to_owned)
}

fn metadata(own: &Certificate) -> BTreeMap<String, String> {
    let colon_hex =
        |id: &[u8]| id.iter().map(|it| format!("{it:02x}")).collect::<Vec<_>>().join(":");
    [
        ("common_name", own.subject.common_name().to_owned()),
        ("serial_number", decimal(&own.serial)),
        ("subject_key_id", colon_hex(own.subject_key_id().unwrap_or_default())),
        ("authority_key_id", colon_hex(own.authority_key_id().unwrap_or_default())),
    ]
    .map(|(name, value)| (name.to_owned(), value))
    .into()
}

impl AuthMethod for CertMethod {
    type Session = Session;

    async fn renew(&self, cx: Renewal<'_>, session: Session) -> Result<LoginTerms> {
        let config = CONFIG.get_or_default(cx.view).await?;
        let role = ROLES.get_parsed::<TrustedRole>(cx.view, &session.role).await?;
        let role =
            role.ok_or_else(|| Error::invalid("the role of this token was deleted, not renewing"))?;

        if !config.disable_binding {
            let client = presented(cx.peer).ok();
            let Some(client) = client.filter(|it| session.matches_certificate(&it.own)) else {
                return Err(Error::invalid(
                    "client identity during renewal not matching client identity used during \
                     login; send the certificate of the login, or set disable_binding",
                ));
            };
            let admission = Admission::new(cx.view, &client, &session.role, cx.now).await?;
            let decision = admission.decide(self, &cx, &cx.mount.path, &config).await?;
            if let Decision::Refused(text) = decision {
                return Err(Error::invalid(text));
            }
        }
        role.stored.settings.token.renew(&cx, &[])
    }
}
