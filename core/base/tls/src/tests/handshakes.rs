//! Tests of the verification of peers, with handshakes in memory.

use std::{io, sync::Arc, time::Duration};

use rustls::{
    ClientConnection, Connection, ServerConfig, ServerConnection,
    crypto::aws_lc_rs,
    pki_types::UnixTime,
    sign::{CertifiedKey, SingleCertAndKey},
    version::{TLS12, TLS13},
};
use x509::Certificate;

use super::{EC, Pki, SERVER, assert_refused};
use crate::{
    Identity, Trust,
    Verification::{self, Chain, Full, Off},
    certificates, client_config, client_verifier, explain, server_verifier,
};

const AUTHORITY: &str = "basicConstraints=critical,CA:TRUE";

/// Connects to `db.example` with TLS 1.2 and 1.3, which must have the same result.
fn handshake(
    server: Arc<CertifiedKey>,
    clients: Option<(Trust, bool)>,
    verification: Verification,
    identity: Option<Identity>,
) -> Result<(), String> {
    let client = Arc::new(client_config(verification, identity).unwrap());
    let [old, new] = [&TLS12, &TLS13].map(|version| {
        let (trust, required) = clients.clone().unwrap_or_default();
        let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_protocol_versions(&[version])
            .unwrap()
            .with_client_cert_verifier(client_verifier(Arc::new(trust), required))
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(&server))));
        let name = "db.example".try_into().unwrap();
        let mut from: Connection = ClientConnection::new(Arc::clone(&client), name).unwrap().into();
        let mut to: Connection = ServerConnection::new(Arc::new(config)).unwrap().into();
        while from.is_handshaking() || to.is_handshaking() {
            let mut bytes = Vec::new();
            from.write_tls(&mut bytes).unwrap();
            let mut rest = bytes.as_slice();
            while !rest.is_empty() {
                to.read_tls(&mut rest).unwrap();
                let wrap = |error| io::Error::other(io::Error::other(error));
                to.process_new_packets().map_err(|error| explain(&wrap(error)).unwrap())?;
            }
            std::mem::swap(&mut from, &mut to);
        }
        Ok(())
    });
    assert_eq!(old, new);
    new
}

fn connect(pki: &Pki, chain: &[&str], verification: Verification) -> Result<(), String> {
    handshake(pki.identity(chain).certified_key(), None, verification, None)
}

#[test]
fn a_trusted_certificate_needs_no_authority() {
    let pki = Pki::new();
    pki.self_signed("own", &format!("{EC} -addext {SERVER}"));
    pki.issue("server", "ca", SERVER);
    connect(&pki, &["own"], Full(pki.trust("own"))).unwrap();
    connect(&pki, &["server"], Full(pki.trust("server"))).unwrap();
    connect(&pki, &["server", "ca"], Full(pki.trust("server"))).unwrap();
    assert_refused(connect(&pki, &["own"], Full(pki.trust("ca"))), "unknown authority");
    assert_refused(connect(&pki, &["own"], Full(Trust::default())), "unknown authority");
}

#[test]
fn names_purposes_and_periods_are_always_checked() {
    let pki = Pki::new();
    pki.issue("other", "ca", "subjectAltName=DNS:other.example,IP:127.0.0.1");
    pki.issue("client", "ca", &format!("{SERVER}\nextendedKeyUsage=clientAuth"));
    pki.issue("db.example", "ca", "");
    for trusted in ["ca", "other"] {
        let result = connect(&pki, &["other"], Full(pki.trust(trusted)));
        assert_refused(result, "not valid for db.example, but only for other.example, 127.0.0.1;");
        connect(&pki, &["other"], Chain(pki.trust(trusted))).unwrap();
        let at = |last| Full(pki.trust(trusted).with_server_address([127, 0, 0, last].into()));
        connect(&pki, &["other"], at(1)).unwrap();
        assert_refused(connect(&pki, &["other"], at(2)), "not valid for 127.0.0.2");
    }
    for trusted in ["ca", "client"] {
        assert_refused(connect(&pki, &["client"], Chain(pki.trust(trusted))), "needs serverAuth");
    }
    let later = UnixTime::since_unix_epoch(Duration::from_secs(1 << 33));
    let earlier = UnixTime::since_unix_epoch(Duration::ZERO);
    for (own, trusted) in [("ca", "ca"), ("other", "other"), ("db.example", "ca")] {
        let der = certificates(&pki.read(&format!("{own}.pem"))).unwrap().remove(0);
        let verifier = server_verifier(Chain(pki.trust(trusted)));
        for (now, expected) in [(later, "expired at 20"), (earlier, "not valid before 20")] {
            let result = verifier.verify_server_cert(&der, &[], &"a".try_into().unwrap(), &[], now);
            assert_refused(result.map_err(|error| explain(&error).unwrap()), expected);
        }
    }
}

#[test]
fn a_server_certificate_issues_no_others() {
    let pki = Pki::new();
    for extensions in ["", SERVER, "basicConstraints=CA:FALSE"] {
        pki.issue("server", "ca", extensions);
        pki.issue("issued", "server", SERVER);
        for trusted in ["server", "ca"] {
            assert!(connect(&pki, &["issued", "server"], Full(pki.trust(trusted))).is_err());
        }
    }
}

#[test]
fn a_self_signed_certificate_without_the_flag_issues_no_others() {
    let pki = Pki::new();
    pki.self_signed("server", &format!("{EC} -config /dev/null -addext {SERVER}"));
    pki.issue("issued", "server", SERVER);
    connect(&pki, &["server"], Full(pki.trust("server"))).unwrap();
    assert!(connect(&pki, &["issued"], Full(pki.trust("server"))).is_err());
}

#[test]
fn version_1_and_authority_flags_are_accepted_in_a_chain() {
    let pki = Pki::new();
    pki.issue("middle", "ca", AUTHORITY);
    pki.issue("db.example", "middle", "");
    let chain = ["db.example", "middle"];
    let der = certificates(&pki.read("db.example.pem")).unwrap().remove(0);
    assert!(!Certificate::parse(&der).unwrap().is_version_3);
    connect(&pki, &chain, Off).unwrap();
    connect(&pki, &chain, Chain(pki.trust("ca"))).unwrap();
    connect(&pki, &chain, Full(pki.trust("ca").with_common_names())).unwrap();
    assert_refused(connect(&pki, &chain, Full(pki.trust("ca"))), "no host in its subjectAltName");
    assert_refused(connect(&pki, &chain[..1], Chain(pki.trust("ca"))), "unknown authority");
    // This authority has the same name and another key.
    assert_refused(connect(&pki, &chain, Chain(Pki::new().trust("ca"))), "cannot be verified");
    pki.issue("flagged", "ca", &format!("{AUTHORITY}\n{SERVER}"));
    connect(&pki, &["flagged"], Full(pki.trust("ca"))).unwrap();
    assert_refused(connect(&pki, &["flagged"], Full(Pki::new().trust("ca"))), "cannot be verified");
}

#[test]
fn a_common_name_overrides_neither_alternative_names_nor_constraints() {
    let pki = Pki::new();
    let full = || Full(pki.trust("ca").with_common_names());
    pki.issue("db.example", "ca", "subjectAltName=DNS:other.example");
    assert_refused(connect(&pki, &["db.example"], full()), "only for other.example");
    pki.issue("middle", "ca", &format!("{AUTHORITY}\nnameConstraints=permitted;DNS:other.example"));
    pki.issue("db.example", "middle", "");
    assert_refused(connect(&pki, &["db.example", "middle"], full()), "name constraints");
}

#[test]
fn a_peer_must_have_the_key_of_its_certificate() {
    let pki = Pki::new();
    pki.issue("db.example", "ca", "");
    let chain = certificates(&pki.read("db.example.pem")).unwrap();
    let wrong =
        Arc::new(CertifiedKey::new(chain, pki.identity(&["ca"]).certified_key().key.clone()));
    for verification in [Off, Chain(pki.trust("db.example"))] {
        assert_refused(handshake(wrong.clone(), None, verification, None), "cannot be verified");
    }
}

#[test]
fn weak_keys_and_signatures_are_named() {
    let pki = Pki::new();
    pki.self_signed("short", "-newkey rsa:1024");
    let short = certificates(&pki.read("short.pem")).unwrap();
    let refusal = |chain| pki.trust("ca").verify_client(chain).map_err(|e| explain(&e).unwrap());
    assert_refused(refusal(&short), "RSA key of 1024 bits");
    pki.issue("old", "ca", "");
    pki.openssl("x509 -req -in csr -CA ca.pem -CAkey ca.key -set_serial 1 -sha1 -out old.pem");
    assert_refused(connect(&pki, &["old"], Chain(pki.trust("ca"))), "such as SHA-1");
}

#[test]
fn only_required_client_certificates_fail_the_handshake() {
    let pki = Pki::new();
    pki.issue("server", "ca", &format!("{SERVER}\nextendedKeyUsage=serverAuth"));
    pki.issue("old", "ca", "");
    pki.self_signed("stranger", EC);
    let connect = |client: Option<&str>, required| {
        let identity = client.map(|name| pki.identity(&[name]));
        let server = pki.identity(&["server"]).certified_key();
        handshake(server, Some((pki.trust("ca"), required)), Full(pki.trust("ca")), identity)
    };
    for client in [None, Some("old"), Some("server"), Some("stranger")] {
        connect(client, false).unwrap();
    }
    connect(Some("old"), true).unwrap();
    assert_refused(connect(None, true), "requires a client certificate");
    assert_refused(connect(Some("server"), true), "a client clientAuth");
    assert_refused(connect(Some("stranger"), true), "unknown authority");
}

#[test]
fn an_authority_that_leaves_its_file_is_no_longer_trusted() {
    let pki = Pki::new();
    pki.issue("server", "ca", SERVER);
    let trust = Trust::from_file(&pki.0.path().join("ca.pem")).unwrap();
    connect(&pki, &["server"], Full(trust.clone())).unwrap();
    pki.self_signed("ca", EC);
    connect(&pki, &["server"], Full(trust)).unwrap_err();
}
