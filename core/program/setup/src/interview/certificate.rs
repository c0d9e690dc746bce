//! The questions for the certificate of the listener.

use std::{io::Write, net::IpAddr, path::PathBuf};

use offline::checks::{self, CertificateSource};
use server::{
    KEY_VAULT_CERTIFICATE_SETTINGS,
    peer::{Provider, SharedSettings},
};
use tempfile::NamedTempFile;
use terminal::{Outcome, pairs};

use super::Interview;
use crate::{
    dialog::Choice,
    layout,
    plan::{KEY_VAULT, NodeAddresses, OWN_AUTHORITY, Selection, Settings, Tls},
    questions::{
        Question, TLS, TLS_CA_FILE, TLS_CERT_FILE, TLS_KEY_FILE, TLS_NAME, TLS_PKCS12_FILE,
        TLS_PKCS12_PASSWORD, TLS_SETTING,
    },
};

const PEM: &str = "pem";
const PKCS12: &str = "pkcs12";
/// Maximum length of a host name.
const NAME_BYTES_MAX: usize = 253;

/// Each source of a certificate, with the answers that only it takes.
const SOURCES: [(Choice<'static>, &[&Question]); 4] = [
    (
        Choice {
            value: OWN_AUTHORITY,
            label: "From the cluster's own CA",
            hint: "renewed automatically",
        },
        &[],
    ),
    (Choice { value: PEM, label: "From PEM files", hint: "" }, &[TLS_CERT_FILE, TLS_KEY_FILE]),
    (
        Choice { value: PKCS12, label: "From a PKCS#12 file", hint: ".pfx or .p12" },
        &[TLS_PKCS12_FILE, TLS_PKCS12_PASSWORD],
    ),
    (
        Choice { value: KEY_VAULT, label: "From Azure Key Vault", hint: "follows its renewals" },
        &[TLS_SETTING],
    ),
];

impl Interview<'_> {
    /// Returns the certificate of the node. A node that joins inherits its source and its names.
    pub(super) fn certificate(
        &self,
        node: &NodeAddresses,
        shared: Option<&SharedSettings>,
    ) -> Outcome<Tls> {
        self.until_accepted(TLS, || {
            let kind = self.source(shared.map(|shared| shared.tls.kind.as_str()))?;
            if kind == OWN_AUTHORITY {
                return self.own_certificate(shared).map(Some);
            }

            let inherited = shared.filter(|shared| shared.tls.kind == kind);
            let mut source = self.source_settings(kind, inherited.map(|shared| &shared.tls))?;
            let ca_pem = self.authority(inherited)?;
            let names = self.names(shared)?;

            let checked = self.resolve_paths(&[], &mut source.settings);
            let tls = Tls { source, names, ca_pem };
            match checked.and_then(|()| self.check_certificate(&tls, &node.api.host)) {
                Ok(()) => Ok(Some(tls)),
                Err(problem) => self.reject(TLS, &problem),
            }
        })
    }

    /// Returns a certificate of the cluster's own authority.
    fn own_certificate(&self, shared: Option<&SharedSettings>) -> Outcome<Tls> {
        let problem = "the cluster's own authority needs no file; remove it, or give -tls";
        self.answers.forbid(&[TLS_CA_FILE], problem)?;

        let source = Selection { kind: OWN_AUTHORITY.to_owned(), ..Selection::default() };
        let names = match shared {
            // The cluster adds its shared names by itself.
            Some(_) if !self.answers.has(TLS_NAME) => Vec::new(),
            _ => self.names(None)?,
        };
        Ok(Tls { source, names, ca_pem: String::new() })
    }

    /// Returns the source of the certificate.
    ///
    /// In order of precedence, that is the answer to `-tls`, the source whose own answers are
    /// given, the cluster's source, or the one that the user selects.
    fn source(&self, of_cluster: Option<&str>) -> Outcome<String> {
        // A node that joins can use the cluster's own authority only if the cluster has one.
        let has_authority = of_cluster.is_none_or(|kind| kind == OWN_AUTHORITY);
        let choices = SOURCES.into_iter().map(|(choice, _)| choice);
        let choices: Vec<_> =
            choices.filter(|it| has_authority || it.value != OWN_AUTHORITY).collect();

        let is_answered = |questions: &[&Question]| questions.iter().any(|it| self.answers.has(it));
        let implied = SOURCES.into_iter().find(|(_, questions)| is_answered(questions));
        let implied = implied.map(|(choice, _)| choice.value).or(of_cluster);
        let kind = match implied.filter(|kind| choices.iter().any(|it| it.value == *kind)) {
            Some(kind) if !self.answers.has(TLS) => kind.to_owned(),
            _ => self.select(TLS, &choices, if has_authority { OWN_AUTHORITY } else { PEM })?,
        };

        for (other, questions) in SOURCES.into_iter().filter(|(it, _)| it.value != kind) {
            let problem =
                format!("belongs to -tls={}, not to -tls={kind}; remove one", other.value);
            self.answers.forbid(questions, &problem)?;
        }
        Ok(kind)
    }

    /// Asks for the files or settings of a source. The values of the cluster are the defaults.
    fn source_settings(&self, kind: String, inherited: Option<&Provider>) -> Outcome<Selection> {
        let mut source = Selection { kind, ..Selection::default() };
        let files: &[&Question] = match source.kind.as_str() {
            PEM => &[TLS_CERT_FILE, TLS_KEY_FILE],
            PKCS12 => &[TLS_PKCS12_FILE],
            _ => &[],
        };
        for question in files {
            let default = inherited.and_then(|shared| shared.settings.get(&question.key()));
            let path =
                self.checked_answer(question, default.map_or("", String::as_str), existing_file)?;
            source.settings.insert(question.key(), path.display().to_string());
        }

        if source.kind == PKCS12 {
            let question = TLS_PKCS12_PASSWORD;
            let password = match self.answers.exact(question) {
                None if self.dialog.asks() => self.dialog.secret(question.prompt, question.help)?,
                given => given.unwrap_or_default().to_owned(),
            };
            if !password.is_empty() {
                source.settings.insert(question.key(), password);
                source.secret_names.push(question.key());
            }
        } else if source.kind == KEY_VAULT {
            let known = KEY_VAULT_CERTIFICATE_SETTINGS;
            source.settings = self.settings(TLS_SETTING, known, inherited)?;
            let is_public = |name: &str| known.iter().any(|it| it.name == name && !it.is_secret);
            source.secret_names =
                source.settings.keys().filter(|it| !is_public(it)).cloned().collect();
        }
        Ok(source)
    }

    /// Returns the certificates of the issuer, or an empty text for the authorities of the system.
    fn authority(&self, inherited: Option<&SharedSettings>) -> Outcome<String> {
        if let Some(shared) = inherited.filter(|_| !self.answers.has(TLS_CA_FILE)) {
            return Ok(shared.ca_pem.clone());
        }
        self.checked_answer(TLS_CA_FILE, "", |text| match text {
            "" => Ok(String::new()),
            path => read_authority(path),
        })
    }

    /// Returns the further names of the certificate: the given ones, the cluster's, or typed ones.
    fn names(&self, shared: Option<&SharedSettings>) -> Outcome<Vec<String>> {
        let given = self.answers.list(TLS_NAME);
        match shared.filter(|shared| !shared.tls.kind.is_empty()) {
            _ if !given.is_empty() => parse_names(&given.join(","))
                .map_err(|problem| self.answers.refuse(TLS_NAME, problem)),
            Some(shared) => Ok(shared.tls_names.clone()),
            None => self.checked_answer(TLS_NAME, "", parse_names),
        }
    }

    /// Checks the certificate for its names, or for the host of the node if it has no other.
    fn check_certificate(&self, tls: &Tls, host: &str) -> Result<(), String> {
        let names = if tls.names.is_empty() { vec![host.to_owned()] } else { tls.names.clone() };
        let ca_file = temporary_ca_file(&tls.ca_pem)
            .map_err(|error| format!("cannot write a temporary file: {}", pairs::cause(&error)))?;
        let ca_file = ca_file.as_ref().map(NamedTempFile::path);

        let source = source_of(&tls.source);
        let check = |_: &(dyn Fn(&str) + Sync)| checks::certificate(&source, &names, ca_file);
        let mut outcome = self.dialog.during("Checking the certificate", check);
        if let Some(path) = ca_file {
            outcome.cause = outcome.cause.replace(&*path.to_string_lossy(), "the CA file");
        }
        self.report(outcome)
    }
}

/// Writes the certificates of an issuer to a file for the check. Returns `None` if there are none.
fn temporary_ca_file(pem: &str) -> std::io::Result<Option<NamedTempFile>> {
    if pem.is_empty() {
        return Ok(None);
    }

    let mut file = NamedTempFile::with_prefix("certificate-authority-")?;
    file.write_all(pem.as_bytes())?;
    Ok(Some(file))
}

fn source_of(source: &Selection) -> CertificateSource {
    let settings: &Settings = &source.settings;
    let get = |question: &Question| settings.get(&question.key()).cloned().unwrap_or_default();
    match source.kind.as_str() {
        PEM => CertificateSource::Pem {
            cert_file: get(TLS_CERT_FILE).into(),
            key_file: get(TLS_KEY_FILE).into(),
        },
        PKCS12 => CertificateSource::Pkcs12 {
            file: get(TLS_PKCS12_FILE).into(),
            password: get(TLS_PKCS12_PASSWORD),
        },
        _ => CertificateSource::AzureKeyVault { settings: settings.clone() },
    }
}

/// Returns the certificates in a file, without a private key that it may also hold.
pub(super) fn read_authority(text: &str) -> Result<String, String> {
    let path = existing_file(text)?;
    let pem = tls::read(&path).and_then(|content| tls::certificates_pem(&content));
    pem.map_err(|error| format!("cannot use {}: {error}", path.display()))
}

fn existing_file(text: &str) -> Result<PathBuf, String> {
    match layout::absolute(text)? {
        path if path.is_file() => Ok(path),
        path => Err(format!("{} is not a file; correct the path", path.display())),
    }
}

/// Parses a list of host names and IP addresses.
fn parse_names(text: &str) -> Result<Vec<String>, String> {
    text.split([',', ' ']).filter(|name| !name.is_empty()).map(parse_name).collect()
}

fn parse_name(name: &str) -> Result<String, String> {
    let labels = name.strip_prefix("*.").unwrap_or(name);
    let is_host = name.len() <= NAME_BYTES_MAX && labels.split('.').all(is_label);
    if is_host || name.parse::<IpAddr>().is_ok() {
        return Ok(name.to_owned());
    }
    Err(format!("{name:?} is no host name or IP address; write it without https:// and port"))
}

/// Reports whether a text can be a part of a host name, between two dots.
fn is_label(label: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    // DNS limits a label to 63 bytes.
    (1..=63).contains(&label.len()) && label.chars().all(is_plain)
}
