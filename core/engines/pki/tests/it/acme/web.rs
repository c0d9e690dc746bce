//! The challenge `http-01`. Each test has a network namespace, in which it serves port 80 itself.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use logical::Operation;
use rustls::{ServerConfig, crypto::aws_lc_rs};
use sdk::testing::Kit;
use serde_json::{Value, json};
use testkit::network::is_isolated;
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader},
    net::TcpListener,
    task::{JoinSet, LocalSet},
};
use tokio_rustls::TlsAcceptor;

use super::client::{Answer, BASE, Client, Site, assert_problem, csr};
use crate::support::{Openssl, text};

/// A web server on port 80 of a loopback address.
#[derive(Clone, Default)]
pub(super) struct Web {
    /// The response to each request whose host and path begin with a text. An empty one never comes.
    responses: Arc<Mutex<Vec<(String, String)>>>,
    connections: Arc<Mutex<usize>>,
}

impl Web {
    pub(super) async fn start(address: &str) -> Self {
        let (web, listener) = (Self::default(), TcpListener::bind((address, 80)).await.unwrap());
        let (own, mut open) = (web.clone(), Vec::new());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                open.push(own.answer(stream).await);
            }
        });
        web
    }

    /// Answers one request, and returns the open connection.
    async fn answer<S: AsyncRead + AsyncWrite + Unpin>(&self, stream: S) -> S {
        *self.connections.lock().unwrap() += 1;
        let (mut stream, mut head) = (BufReader::new(stream), String::new());
        while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head).await.unwrap() > 0 {}
        let _ = stream.write_all(self.response(&head).as_bytes()).await;
        let _ = stream.flush().await;
        stream.into_inner()
    }

    fn response(&self, head: &str) -> String {
        let host = head.lines().find_map(|line| line.strip_prefix("host: ")).unwrap();
        let target = format!("{host}{}", head.split(' ').nth(1).unwrap());
        let responses = self.responses.lock().unwrap();
        let found = responses.iter().rev().find(|(start, _)| target.starts_with(start));
        found.map_or_else(|| page("404 Not Found", ""), |(_, response)| response.clone())
    }

    pub(super) fn serve(&self, start: &str, response: String) {
        self.responses.lock().unwrap().push((start.to_owned(), response));
    }

    pub(super) fn connections(&self) -> usize {
        *self.connections.lock().unwrap()
    }
}

pub(super) fn page(status: &str, body: &str) -> String {
    format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

pub(super) fn redirect(url: &str) -> String {
    page(&format!("302 Found\r\nLocation: {url}"), "")
}

/// Orders a name, and lets `publish` serve the key authorization. Returns the challenge's result,
/// and the order.
pub(super) async fn attempt(
    site: &mut Site,
    client: &Client,
    name: &str,
    publish: impl Fn(&str),
) -> (Value, Value) {
    let order = site.order(client, &[name]).await;
    let challenge = site.challenge(client, &order["authorizations"][0], "http-01").await;
    publish(&client.key_authorization(&challenge));
    (site.start(client, &challenge).await, order)
}

async fn start() -> (Site, Client, Web) {
    let (mut site, web) = (Site::new().await, Web::start("127.0.0.1").await);
    site.configure(json!({"challenge_permitted_ip_ranges": "127.0.0.0/8"})).await;
    site.dns.set("a.test", "A 127.0.0.1");
    let client = site.account("acme/").await;
    (site, client, web)
}

#[tokio::test]
async fn a_web_server_proves_a_name_or_an_address() {
    if !is_isolated() {
        return;
    }
    let (mut site, client, web) = start().await;
    // Nothing listens at the first address.
    site.dns.set("b.test", "A 127.0.0.9\nA 127.0.0.1");
    for (name, field) in [("b.test", "DNS:b.test "), ("127.0.0.1", "IP Address:127.0.0.1 ")] {
        let publish = |proof: &str| {
            let path =
                format!("{name}/.well-known/acme-challenge/{}", proof.split('.').next().unwrap());
            web.serve(&path, page("200 OK", &format!("{proof}\r\n")));
        };
        let (result, order) = attempt(&mut site, &client, name, publish).await;
        assert_eq!(result["status"], "valid", "{result}");
        let chain = site.complete(&client, &order, &csr(&[name])).await;
        assert!(Openssl::default().describe(&chain).contains(field));
    }
    assert_eq!(web.connections(), 2, "a repeated handler must not ask again");

    web.serve("a.test/", redirect("http://b.test/moved"));
    web.serve("b.test/moved", redirect("/final"));
    let publish = |proof: &str| web.serve("b.test/final", page("200 OK", proof));
    assert_eq!(attempt(&mut site, &client, "a.test", publish).await.0["status"], "valid");
}

#[tokio::test]
async fn a_redirect_may_lead_to_https_with_an_untrusted_certificate() {
    if !is_isolated() {
        return;
    }
    let (mut site, client, web) = start().await;
    let made = rcgen::generate_simple_self_signed(["other.test".to_owned()]).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let key = made.signing_key.serialize_der().try_into().unwrap();
    let config = config.with_single_cert(vec![made.cert.der().clone()], key).unwrap();
    let (listener, secure) = (TcpListener::bind("127.0.0.1:443").await.unwrap(), Web::default());
    web.serve("", redirect("https://a.test/secure"));
    let serving = secure.clone();
    tokio::spawn(async move {
        let stream = listener.accept().await.unwrap().0;
        serving.answer(TlsAcceptor::from(Arc::new(config)).accept(stream).await.unwrap()).await
    });
    let publish = |proof: &str| secure.serve("a.test/secure", page("200 OK", proof));
    let (result, _) = attempt(&mut site, &client, "a.test", publish).await;
    assert_eq!(result["status"], "valid", "{result}");
}

/// Returns the URLs of challenges for `a.test`, each in its own order.
async fn challenge_urls(site: &mut Site, client: &Client, count: usize) -> Vec<String> {
    let mut urls = Vec::new();
    for _ in 0..count {
        let order = site.order(client, &["a.test"]).await;
        let challenge = site.challenge(client, &order["authorizations"][0], "http-01").await;
        urls.push(text(&challenge["url"]));
    }
    urls
}

/// Prepares a request that starts a challenge, and that seems to come from the address `peer`.
async fn request_from(
    site: &mut Site,
    client: &Client,
    url: &str,
    peer: &str,
) -> impl Future<Output = Answer> + use<> {
    let body = client.sign(json!({"url": url, "nonce": site.nonce(client).await}), &json!({}));
    // A kit handles one request at a time, so each gets its own on the same mount.
    let (mut kit, path) = (Kit::new(Arc::clone(&site.kit.backend)), url.replace(BASE, ""));
    (kit.storage, kit.now) = (site.kit.storage.fork(), site.kit.now);
    kit.peer.address = SocketAddr::new(peer.parse().unwrap(), 1);
    async move { Answer::of(kit.send(Operation::Update, &path, body).await.unwrap()) }
}

#[tokio::test]
async fn a_client_verifies_each_challenge_once_at_a_time_and_has_a_share() {
    if !is_isolated() {
        return;
    }
    let (mut site, client, web) = start().await;
    web.serve("", String::new());
    let urls = challenge_urls(&mut site, &client, 17).await;
    let (tasks, mut hanging) = (LocalSet::new(), JoinSet::new());
    for url in &urls[..16] {
        hanging.spawn_local_on(request_from(&mut site, &client, url, "fd00::1").await, &tasks);
    }
    let all_connected = async {
        while web.connections() < 16 {
            assert!(hanging.try_join_next().is_none(), "a challenge has ended early");
            tokio::task::yield_now().await;
        }
    };
    tasks.run_until(all_connected).await;
    // Nothing polls these requests any more, so they keep their permits for any length of time.
    // Later challenges go to a server that answers.
    Web::start("127.0.0.2").await;
    site.dns.set("a.test", "A 127.0.0.2");
    let repeated = request_from(&mut site, &client, &urls[0], "fd01::1").await.await;
    repeated.assert_problem("rateLimited", "already being verified");
    let neighbor = request_from(&mut site, &client, &urls[16], "fd00::2").await.await;
    neighbor.assert_problem("rateLimited", "your address");
    let other = request_from(&mut site, &client, &urls[16], "fd01::1").await.await;
    assert_problem(&other.ok()["error"], "incorrectResponse", "status 404");
    tasks.run_until(hanging.shutdown()).await;
    let after_cancel = request_from(&mut site, &client, &urls[0], "fd00::1").await.await;
    assert_problem(&after_cancel.ok()["error"], "incorrectResponse", "status 404");
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn challenges_without_an_answer_are_limited_in_number_and_time() {
    if !is_isolated() {
        return;
    }
    let (mut site, client, web) = start().await;
    web.serve("", String::new());
    let (tasks, mut requests) = (LocalSet::new(), JoinSet::new());
    for (index, url) in challenge_urls(&mut site, &client, 65).await.iter().enumerate() {
        let peer = format!("127.0.1.{index}");
        requests.spawn_local_on(request_from(&mut site, &client, url, &peer).await, &tasks);
    }
    let mut answers = tasks.run_until(requests.join_all()).await.into_iter();
    answers.next().unwrap().assert_problem("rateLimited", "too many challenges are");
    answers.for_each(|it| assert_problem(&it.ok()["error"], "connection", "within 12"));
}

#[tokio::test]
async fn a_wrong_answer_fails_the_challenge_and_is_not_quoted() {
    if !is_isolated() {
        return;
    }
    let (mut site, client, web) = start().await;
    for (response, kind, part) in [
        (page("200 OK", "private text"), "incorrectResponse", "key authorization"),
        (page("403 private text", "private text"), "incorrectResponse", "status 403"),
        (page("200 OK", &"private ".repeat(9000)), "connection", "more than 65536 bytes"),
        ("private text\r\n\r\n".to_owned(), "connection", "failed"),
        (redirect("/again"), "incorrectResponse", "more than 10 redirects"),
        (redirect("http://a.test:81/private"), "incorrectResponse", "invalid redirect"),
        (redirect("ftp://a.test:80/private"), "incorrectResponse", "invalid redirect"),
        (redirect("https://a.test/private"), "connection", "https://a.test"),
    ] {
        web.serve("a.test/", response);
        let (result, _) = attempt(&mut site, &client, "a.test", |_| ()).await;
        assert_problem(&result["error"], kind, part);
        assert!(!result.to_string().contains("private"), "{result}");
    }
    let (result, _) = attempt(&mut site, &client, "unknown.test", |_| ()).await;
    assert_problem(&result["error"], "dns", "no address");
}
