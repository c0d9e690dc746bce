//! An HTTPS server that checks credentials, and answers just enough for each provider to open.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    thread,
};

use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use rustls::{
    ServerConfig, ServerConnection, StreamOwned, crypto::aws_lc_rs,
    server::ServerSessionMemoryCache,
};
use serde_json::json;
use testkit::authority::Authority;

use super::volume::secret;

/// The header with which Key Vault asks for a token.
const CHALLENGE: &str = "www-authenticate: Bearer authorization=\"https://a.vault.test/login\", \
                         resource=\"https://vault.test\"";
/// A header by which the client recognizes DynamoDB.
const CHECKSUM: &str = "x-amz-crc32: 0";
const EXPIRY: &str = "2099-01-01T00:00:00Z";

/// A running server. It closes each connection after one request, and ends with the test program.
pub(super) struct Double {
    pub(super) address: String,
    state: Arc<State>,
}

struct State {
    pki: Authority,
    needs_certificate: bool,
    generation: AtomicUsize,
    accepted: AtomicUsize,
    /// All generations share the sessions, so a client that resumes one shows its old certificate.
    sessions: Arc<ServerSessionMemoryCache>,
}

impl Double {
    pub(super) fn start(pki: Authority, needs_certificate: bool) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (generation, accepted, sessions) =
            (0.into(), 0.into(), ServerSessionMemoryCache::new(64));
        let state = Arc::new(State { pki, needs_certificate, generation, accepted, sessions });
        let shared = Arc::clone(&state);
        thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let state = Arc::clone(&shared);
                thread::spawn(move || state.serve(socket));
            }
        });
        Self { address, state }
    }

    pub(super) fn accept_only(&self, generation: usize) {
        self.state.generation.store(generation, SeqCst);
    }

    /// Returns the number of requests with valid credentials, without logins.
    pub(super) fn accepted(&self) -> usize {
        self.state.accepted.load(SeqCst)
    }
}

impl State {
    fn serve(&self, mut socket: TcpStream) -> io::Result<()> {
        let mut first = [0];
        socket.peek(&mut first)?;
        // Key Vault needs a host name, so the server is also its own proxy.
        if first == *b"C" {
            read_request(&mut socket)?;
            socket.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
        }
        let generation = self.generation.load(SeqCst);
        let file = |name, ending| self.pki.read(&format!("{name}{generation}.{ending}"));
        let chain = |name| tls::certificates(file(name, "pem").as_bytes()).unwrap();
        let key = tls::private_key(file("server", "key").as_bytes(), None).unwrap();
        let mut config = ServerConfig::builder_with_provider(aws_lc_rs::default_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_client_cert_verifier(tls::client_verifier(Arc::default(), false))
            .with_single_cert(chain("server"), key)
            .unwrap();
        config.session_storage = self.sessions.clone();
        let mut stream = StreamOwned::new(ServerConnection::new(config.into()).unwrap(), socket);
        let (request, secret) = (read_request(&mut stream)?, secret(generation));
        let is_known =
            !self.needs_certificate || stream.conn.peer_certificates() == Some(&chain("client"));
        // etcd gets no further than the preface of HTTP/2, and has only a certificate.
        if request.starts_with("PRI ") {
            self.accepted.fetch_add(is_known.into(), SeqCst);
            return Ok(());
        }
        let path = request.split(' ').nth(1).unwrap_or_default();
        let (status, body) = if !is_known || !proves(&request, path, &secret) {
            let refusal = json!({"__type": "ExpiredTokenException", "error": {"code": "Expired"}});
            (401, refusal.to_string())
        } else if path.starts_with("/login") {
            (200, login(path, &secret))
        } else {
            self.accepted.fetch_add(1, SeqCst);
            (if path.contains("/leases/") { 404 } else { 200 }, empty_service())
        };
        let length = body.len();
        let head =
            format!("{CHALLENGE}\r\n{CHECKSUM}\r\nconnection: close\r\ncontent-length: {length}");
        stream.write_all(format!("HTTP/1.1 {status} -\r\n{head}\r\n\r\n{body}").as_bytes())
    }
}

fn read_request(stream: impl Read) -> io::Result<String> {
    let (mut stream, mut request) = (BufReader::new(stream), String::new());
    while stream.read_line(&mut request)? > 2 {}
    let length = header(&request, "content-length").parse().unwrap_or(0);
    stream.take(length).read_to_string(&mut request)?;
    Ok(request)
}

fn header<'a>(request: &'a str, name: &str) -> &'a str {
    request.lines().find_map(|it| it.strip_prefix(name)?.strip_prefix(": ")).unwrap_or_default()
}

/// Reports whether a request has the secret as text, as the key ID of a JWT, or as Azure's shared key.
fn proves(request: &str, path: &str, secret: &str) -> bool {
    let jwt = header(request, "authorization").split([' ', '.']).nth(1).unwrap_or_default();
    let jwt = URL_SAFE_NO_PAD.decode(jwt).unwrap_or_default();
    let (date, version) = (header(request, "date"), header(request, "x-ms-version"));
    let signed =
        format!("HEAD\n\n\n\n\n\n{date}\n\n\n\n\n\nx-ms-version:{version}\n/account{path}");
    let signature = STANDARD.encode(crypto::Hmac::new(secret.as_bytes()).sign(signed.as_bytes()));
    request.contains(secret)
        || String::from_utf8_lossy(&jwt).contains(secret)
        || request.contains(&signature)
}

/// Returns the response of STS, or one for both Entra and the agent of an AWS container.
fn login(path: &str, secret: &str) -> String {
    if path.contains("sts") {
        let action = "AssumeRoleWithWebIdentity";
        return format!(
            "<{action}Response><{action}Result><Credentials><AccessKeyId>{secret}</AccessKeyId>\
             <SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>\
             <Expiration>{EXPIRY}</Expiration></Credentials></{action}Result></{action}Response>"
        );
    }
    let body = json!({
        "access_token": secret, "token_type": "Bearer", "expires_in": 86400, "ext_expires_in": 86400,
        "AccessKeyId": secret, "SecretAccessKey": "s", "Token": "t", "Expiration": EXPIRY,
    });
    body.to_string()
}

/// Returns a response that the clients of Consul, DynamoDB and Kubernetes take for no data.
fn empty_service() -> String {
    let key = |name, role| json!({"AttributeName": name, "KeyType": role});
    let attribute = |name| json!({"AttributeName": name, "AttributeType": "S"});
    let table = json!({
        "TableStatus": "ACTIVE",
        "KeySchema": [key("Path", "HASH"), key("Key", "RANGE")],
        "AttributeDefinitions": [attribute("Path"), attribute("Key")],
    });
    let body = json!({
        "Results": [], "Errors": null,
        "Table": table, "Items": [], "Responses": [{}],
        "apiVersion": "v1", "kind": "Status", "details": {"kind": "leases"},
    });
    body.to_string()
}
