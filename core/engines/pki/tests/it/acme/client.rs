//! A mount with ACME and a DNS server, and a small ACME client.

use std::collections::BTreeMap;

use crypto::hash::sha256;
use jose::{Algorithm, Jwk, PrivateKey, base64url};
use logical::{Operation, Response};
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use sdk::testing::Kit;
use serde_json::{Value, json};
use testkit::dns::DnsServer;

use crate::support::{generate_root, merged, mount_now, text};

/// The address of the mount. Nothing connects to it.
pub(super) const BASE: &str = "https://ca.test/v1/pki/";

pub(super) struct Site {
    pub(super) kit: Kit,
    pub(super) dns: DnsServer,
    pub(super) root: String,
}

pub(super) struct Client {
    pub(super) key: PrivateKey,
    pub(super) algorithm: Algorithm,
    /// Path of the directory, such as `acme/`.
    pub(super) directory: String,
    /// URL of the account. Without it, requests contain the key.
    pub(super) account: Option<String>,
}

#[derive(Debug)]
pub(super) struct Answer {
    pub(super) status: u16,
    /// The JSON of the body, or else its text.
    pub(super) body: Value,
    pub(super) headers: BTreeMap<String, String>,
}

impl Answer {
    pub(super) fn of(response: Response) -> Self {
        let raw = response.raw.unwrap();
        let body = serde_json::from_slice(&raw.body);
        let body = body.unwrap_or_else(|_| str::from_utf8(&raw.body).unwrap().into());
        Self { status: raw.status, body, headers: response.headers }
    }

    /// Returns the body of a successful answer.
    #[track_caller]
    pub(super) fn ok(self) -> Value {
        assert!(self.status < 300, "{self:?}");
        self.body
    }

    #[track_caller]
    pub(super) fn assert_problem(&self, kind: &str, part: &str) {
        assert!((400..500).contains(&self.status), "{self:?}");
        assert_problem(&self.body, kind, part);
    }
}

#[track_caller]
pub(super) fn assert_problem(problem: &Value, kind: &str, part: &str) {
    assert_eq!(problem["type"], format!("urn:ietf:params:acme:error:{kind}"), "{problem}");
    assert!(text(&problem["detail"]).contains(part), "{problem}");
}

impl Client {
    pub(super) fn new(directory: &str) -> Self {
        Self::with(Algorithm::from_name("ES256").unwrap(), directory)
    }

    pub(super) fn with(algorithm: Algorithm, directory: &str) -> Self {
        let key = PrivateKey::generate(algorithm).unwrap();
        Self { key, algorithm, directory: directory.to_owned(), account: None }
    }

    pub(super) fn jwk(&self) -> Value {
        json!(Jwk::new(&self.key.public_key(), "", self.algorithm))
    }

    /// Returns the URL of an endpoint of the directory. A URL stays unchanged.
    pub(super) fn url(&self, endpoint: &str) -> String {
        match endpoint.starts_with(BASE) {
            true => endpoint.to_owned(),
            false => format!("{BASE}{}{endpoint}", self.directory),
        }
    }

    /// Returns a signed message. The payload `null` stands for none.
    pub(super) fn sign(&self, header: Value, payload: &Value) -> Value {
        let own = match &self.account {
            Some(url) => json!({"alg": self.algorithm.name(), "kid": url}),
            None => json!({"alg": self.algorithm.name(), "jwk": self.jwk()}),
        };
        message(&merged(own, header), payload, |text| self.key.sign(self.algorithm, text).unwrap())
    }

    pub(super) fn key_authorization(&self, challenge: &Value) -> String {
        let mut members: BTreeMap<String, Value> = serde_json::from_value(self.jwk()).unwrap();
        members.retain(|name, _| !["use", "kid", "alg"].contains(&name.as_str()));
        let thumbprint = base64url(&sha256(&serde_json::to_vec(&members).unwrap()));
        format!("{}.{thumbprint}", text(&challenge["token"]))
    }

    /// Returns the line of the DNS server that fulfills a challenge.
    pub(super) fn record(&self, challenge: &Value) -> String {
        format!("TXT {}", base64url(&sha256(self.key_authorization(challenge).as_bytes())))
    }
}

pub(super) fn message(header: &Value, payload: &Value, sign: impl Fn(&[u8]) -> Vec<u8>) -> Value {
    let protected = base64url(header.to_string().as_bytes());
    let payload = if payload.is_null() { String::new() } else { payload.to_string() };
    let payload = base64url(payload.as_bytes());
    let signature = base64url(&sign(format!("{protected}.{payload}").as_bytes()));
    json!({"protected": protected, "payload": payload, "signature": signature})
}

impl Site {
    /// Creates a mount whose root lasts for a year, and turns ACME on.
    pub(super) async fn new() -> Self {
        let (mut kit, dns) = (mount_now(), DnsServer::start());
        kit.mount.max_ttl *= 12;
        let root = generate_root(&mut kit, json!({"issuer_name": "root", "ttl": "8760h"})).await;
        kit.write("config/cluster", json!({"path": BASE})).await.unwrap();
        let config = json!({"enabled": true, "dns_resolver": dns.address().to_string()});
        kit.write("config/acme", config).await.unwrap();
        Self { kit, dns, root: text(&root["certificate"]) }
    }

    pub(super) async fn configure(&mut self, changes: Value) {
        self.kit.write("config/acme", changes).await.unwrap();
    }

    pub(super) async fn send(&mut self, operation: Operation, url: &str, body: Value) -> Answer {
        let path = url.trim_start_matches(BASE);
        Answer::of(self.kit.send(operation, path, body).await.unwrap())
    }

    pub(super) async fn get(&mut self, url: &str) -> Answer {
        self.send(Operation::Read, url, Value::Null).await
    }

    pub(super) async fn nonce(&mut self, client: &Client) -> String {
        let answer = self.send(Operation::Header, &client.url("new-nonce"), Value::Null).await;
        answer.headers["Replay-Nonce"].clone()
    }

    /// Sends a signed request. A refused one must store nothing.
    pub(super) async fn post(&mut self, client: &Client, endpoint: &str, payload: Value) -> Answer {
        let (url, before) = (client.url(endpoint), self.kit.storage.entries());
        let body = client.sign(json!({"url": url, "nonce": self.nonce(client).await}), &payload);
        let answer = self.send(Operation::Update, &url, body).await;
        assert!(answer.status < 300 || self.kit.storage.entries() == before, "{answer:?}");
        answer
    }

    /// Reads the object at a URL.
    pub(super) async fn fetch(&mut self, client: &Client, url: &Value) -> Value {
        self.post(client, &text(url), Value::Null).await.ok()
    }

    pub(super) async fn register(&mut self, mut client: Client, payload: Value) -> Client {
        let answer = self.post(&client, "new-account", payload).await;
        assert_eq!(answer.status, 201, "{answer:?}");
        client.account = Some(answer.headers["Location"].clone());
        client
    }

    pub(super) async fn account(&mut self, directory: &str) -> Client {
        self.register(Client::new(directory), json!({})).await
    }

    pub(super) async fn try_order(&mut self, client: &Client, names: &[&str]) -> Answer {
        let kind = |name: &str| if name.parse::<std::net::IpAddr>().is_ok() { "ip" } else { "dns" };
        let identifiers: Value =
            names.iter().map(|it| json!({"type": kind(it), "value": it})).collect();
        self.post(client, "new-order", json!({"identifiers": identifiers})).await
    }

    /// Returns a new order, with its address as `url`.
    pub(super) async fn order(&mut self, client: &Client, names: &[&str]) -> Value {
        let answer = self.try_order(client, names).await;
        assert_eq!(answer.status, 201, "{answer:?}");
        merged(answer.body, json!({"url": answer.headers["Location"]}))
    }

    /// Returns the challenge of this type in the authorization at a URL.
    pub(super) async fn challenge(&mut self, client: &Client, url: &Value, kind: &str) -> Value {
        let authorization = self.fetch(client, url).await;
        let mut all = authorization["challenges"].as_array().unwrap().iter();
        all.find(|it| it["type"] == kind).unwrap().clone()
    }

    /// Asks the server to verify a challenge, and returns its new state.
    pub(super) async fn start(&mut self, client: &Client, challenge: &Value) -> Value {
        self.post(client, &text(&challenge["url"]), json!({})).await.ok()
    }

    /// Returns an order whose names are verified by `dns-01`.
    pub(super) async fn ready_order(&mut self, client: &Client, names: &[&str]) -> Value {
        let order = self.order(client, names).await;
        for (name, url) in names.iter().zip(order["authorizations"].as_array().unwrap()) {
            let challenge = self.challenge(client, url, "dns-01").await;
            let name = name.trim_start_matches("*.").to_lowercase();
            self.dns.set(&format!("_acme-challenge.{name}"), &client.record(&challenge));
            let result = self.start(client, &challenge).await;
            assert_eq!(result["status"], "valid", "{result}");
        }
        order
    }

    pub(super) async fn finalize(&mut self, client: &Client, order: &Value, csr: &str) -> Answer {
        self.post(client, &text(&order["finalize"]), json!({"csr": csr})).await
    }

    /// Finalizes an order, and returns the chain in PEM.
    pub(super) async fn complete(&mut self, client: &Client, order: &Value, csr: &str) -> String {
        let order = self.finalize(client, order, csr).await.ok();
        text(&self.fetch(client, &order["certificate"]).await)
    }

    /// Returns the chain of a new certificate.
    pub(super) async fn obtain(&mut self, client: &Client, names: &[&str]) -> String {
        let order = self.ready_order(client, names).await;
        self.complete(client, &order, &csr(names)).await
    }
}

/// Returns a signing request without a subject, in base64url.
pub(super) fn csr(names: &[&str]) -> String {
    csr_with(names, &KeyPair::generate().unwrap(), |_| ())
}

pub(super) fn csr_with(
    names: &[&str],
    key: &KeyPair,
    edit: impl Fn(&mut CertificateParams),
) -> String {
    let names: Vec<String> = names.iter().map(|it| (*it).to_owned()).collect();
    let mut parameters = CertificateParams::new(names).unwrap();
    parameters.distinguished_name = DistinguishedName::new();
    edit(&mut parameters);
    base64url(parameters.serialize_request(key).unwrap().der())
}

/// Returns the key of a client in the form that signs certificate requests.
pub(super) fn key_pair(client: &Client) -> KeyPair {
    KeyPair::try_from(client.key.to_pkcs8().unwrap().expose().as_slice()).unwrap()
}

/// Returns the first certificate of a chain in base64url.
pub(super) fn leaf(chain: &str) -> String {
    base64url(&keypair::pem::blocks(chain.as_bytes()).unwrap()[0].der)
}
