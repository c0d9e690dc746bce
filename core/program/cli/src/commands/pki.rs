//! `pki …`: commands that create, compare and check the issuers of the secrets engine `pki`.

mod health;
mod issue;
mod template;
mod verify;

use client::{ApiRequest, Reply};
use serde_json::Value;
use terminal::{Command, Failure, Outcome};
use x509::Certificate;

use crate::session::Session;

pub(super) const COMMANDS: &[Command] =
    &[health::COMMAND, issue::ISSUE, issue::REISSUE, verify::LIST, verify::VERIFY];

/// Gives a failed request the exit code 1, as Vault does. `health-check` uses 2 for a finding.
fn with_exit_code_1(outcome: Outcome) -> Outcome {
    outcome.map_err(|failure| match failure {
        Failure::Remote(text) => Failure::Local(text),
        other => other,
    })
}

/// An issuer, as the server returns it.
struct Issuer {
    certificate: Certificate,
    /// The certificates in `ca_chain`, which begins with the issuer's own.
    chain: Vec<Certificate>,
    /// The data of the response.
    data: Value,
}

impl Issuer {
    /// Reads the issuer at a path such as `pki/issuer/root`.
    fn read(session: &Session, path: &str) -> Outcome<Self> {
        let context = format!("Error reading the issuer {path}");
        let reply = session.send_preparatory(&ApiRequest::get(path)).and_then(Reply::found);
        let reply = reply.map_err(|error| Failure::request(&context, &error))?;
        let data = reply.as_ref().and_then(Reply::data).cloned().unwrap_or_default();
        let Some(certificate) = certificate(text(&data, "certificate")) else {
            return Err(Failure::Remote(format!(
                "{context}: no certificate found; give the path of an issuer, such as \
                 pki/issuer/default"
            )));
        };
        let chain = texts(&data, "ca_chain").into_iter().filter_map(self::certificate).collect();
        Ok(Self { certificate, chain, data })
    }
}

/// Returns the content of the first PEM block.
fn der(pem: &str) -> Option<Vec<u8>> {
    Some(keypair::pem::blocks(pem.as_bytes()).ok()?.first()?.der.to_vec())
}

fn certificate(pem: &str) -> Option<Certificate> {
    Certificate::parse(&der(pem)?)
}

/// Returns a member of an object, or an empty text.
fn text<'a>(data: &'a Value, name: &str) -> &'a str {
    data.get(name).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the texts in a member of an object that is a list.
fn texts<'a>(data: &'a Value, name: &str) -> Vec<&'a str> {
    let list = data.get(name).and_then(Value::as_array);
    list.into_iter().flatten().filter_map(Value::as_str).collect()
}

/// Returns a text about an issuer in the list of issuers, such as its `issuer_name`.
fn key_info<'a>(list: &'a Value, id: &str, name: &str) -> &'a str {
    list.get("key_info").and_then(|all| all.get(id)).map_or("", |info| text(info, name))
}
