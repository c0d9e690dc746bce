//! Tests with a scripted agent, for what a single server of the free edition cannot show.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpListener,
    thread::{self, JoinHandle},
};

use serde_json::{Value, json};

use crate::support::{op, open_with, storage};

/// The response to a transaction without results.
const DONE: (u16, &str) = (200, r#"{"Results":[],"Errors":null}"#);

/// Answers one request with each response. Returns the address, and the heads and bodies.
fn agent(responses: Vec<(u16, &'static str)>) -> (String, JoinHandle<Vec<(String, Value)>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let answer = move |(status, text)| {
        let (mut stream, mut head) = (BufReader::new(listener.accept().unwrap().0), String::new());
        while stream.read_line(&mut head).unwrap() > 2 {}
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        let mut body = vec![0; length.map_or(0, |it| it.parse().unwrap())];
        stream.read_exact(&mut body).unwrap();
        let headers = "connection: close\r\nx-consul-default-acl-policy: allow";
        write!(stream.get_mut(), "HTTP/1.1 {status} \r\n{headers}\r\n\r\n{text}").unwrap();
        (head, serde_json::from_slice(&body).unwrap_or_default())
    };
    (address, thread::spawn(move || responses.into_iter().map(answer).collect()))
}

#[tokio::test]
async fn requests_name_the_client_the_namespace_and_the_partition() {
    let (address, requests) = agent(vec![DONE, DONE, (200, "[]")]);
    let variables = [("CONSUL_NAMESPACE", "team"), ("CONSUL_PARTITION", "west")];
    let storage = open_with(&[("address", &address)], &variables).await.unwrap().storage.unwrap();
    storage.delete(op(), "a").await.unwrap();
    storage.list(op(), "a/", "", 0).await.unwrap();
    let [_, (_, deletion), (listing, _)] = requests.join().unwrap().try_into().unwrap();
    let expected =
        json!({"Verb": "delete", "Key": "vault/a", "Namespace": "team", "Partition": "west"});
    assert_eq!(deletion, json!([{"KV": expected}]));
    assert!(listing.contains("&ns=team&partition=west"), "{listing}");
    assert!(listing.contains("\r\nuser-agent: strongroom/"), "{listing}");
}

#[tokio::test]
async fn a_write_that_has_reached_no_leader_can_be_repeated() {
    for (text, maybe_applied) in [
        ("No known Consul servers", false),
        ("rpc error making call: Raft leader not found in server lookup mapping", false),
        ("rpc error making call: node is not the leader", false),
        ("rpc error making call: leadership lost while committing log", true),
    ] {
        let (address, _) = agent(vec![DONE, (500, text)]);
        let error = storage(&address, &[]).await.unwrap().delete(op(), "a").await.unwrap_err();
        assert_eq!((error.retryable, error.maybe_applied), (true, maybe_applied), "{error}");
    }
}
