//! Tests of address templates on real network interfaces.
//!
//! Vault, which `tests/run` installs, must select the same addresses.

use std::{
    collections::BTreeMap,
    fs,
    net::IpAddr,
    path::Path,
    process::{Command, Stdio},
    thread::sleep,
    time::{Duration, Instant},
};

use client::InitRequest;
use serde_json::json;
use tempfile::TempDir;

use crate::support::{INMEM, KillOnDrop, RAFT, TestServer, binary, free_address};

/// Creates the interfaces of a network namespace, which has no link to the machine.
const NETWORK: &str = "ip link set lo up
    ip link add eth0 index 10 type veth peer name eth1 index 11
    ip link add off0 index 12 type veth peer name off1 index 13
    ip address add 172.16.0.5/24 dev eth0
    ip address add 10.1.0.5/16 dev eth0 label eth0:1
    ip address add 11.0.0.5/24 dev eth0
    ip address add fd00::5/64 dev eth0 nodad
    ip address add 192.168.1.5/24 dev eth1
    ip address add 169.254.1.5/16 dev eth1
    ip address add 10.9.0.5/8 dev off0
    ip link set eth0 up
    ip link set eth1 up
    ip route add default via 192.168.1.1";

/// Pipelines, and the addresses that Vault 2.0.1 selects with them in that namespace. A pipeline
/// that does not begin with `Get` filters all interfaces.
const SELECTED: [(&str, &str); 20] = [
    ("GetPrivateIP", "192.168.1.5"),
    ("GetPublicIP", "11.0.0.5"),
    (r#"GetInterfaceIP "eth0""#, "10.1.0.5"),
    (r#"GetInterfaceIP "^eth1$""#, "192.168.1.5"),
    (r#"GetDefaultInterfaces | include "rfc" "1918" | attr "address""#, "192.168.1.5"),
    (r#"GetPrivateInterfaces | offset 1 | attr "address""#, "10.1.0.5"),
    (r#"GetPrivateInterfaces | offset -1 | attr "address""#, "fd00::5"),
    (r#"GetPublicInterfaces | limit 1 | join "address" " ""#, "11.0.0.5"),
    (r#"include "flags" "loopback" | include "type" "IPv4" | limit 1"#, "127.0.0.1"),
    (r#"exclude "flags" "loopback""#, "172.16.0.5"),
    (r#"exclude "flags" "up""#, "10.9.0.5"),
    (r#"include "flags" "link-local unicast" | include "type" "ipv4""#, "169.254.1.5"),
    (r#"include "flags" "global unicast" | include "type" "IPv6""#, "fd00::5"),
    (r#"include "network" "192.168.0.0/16|172.16.0.0/12""#, "192.168.1.5"),
    (r#"include "address" "^11\\.""#, "11.0.0.5"),
    (r#"include "size" "16""#, "10.1.0.5"),
    (r#"include "type" "IPv4" | sort "-address""#, "192.168.1.5"),
    (r#"include "type" "IPv4" | sort "-private""#, "11.0.0.5"),
    (r#"include "name" "eth" | sort "type,-default,-size,address""#, "11.0.0.5"),
    (r#"sort "name" | unique "name" | include "name" "eth0""#, "172.16.0.5"),
];
/// Port of the first listener. Each listener leaves the next port to its cluster address.
const FIRST_PORT: usize = 9000;

fn in_namespace(program: &Path) -> Command {
    let mut command = Command::new("unshare");
    let script = format!("{NETWORK}\nexec \"$0\" \"$@\"");
    command.args(["--map-root-user", "--net", "sh", "-ec", &script]).arg(program);
    command
}

/// Returns the addresses of the listening sockets in the network namespace of a process, by port.
fn sockets(process: u32) -> BTreeMap<usize, String> {
    let read = |name| fs::read_to_string(format!("/proc/{process}/net/{name}")).unwrap_or_default();
    let socket = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let (ip, port) = fields[1].split_once(':').filter(|_| fields[3] == "0A")?;
        let word = |at: usize| u32::from_str_radix(&ip[at..at + 8], 16).unwrap().to_ne_bytes();
        let bytes: Vec<u8> = (0..ip.len()).step_by(8).flat_map(word).collect();
        let ip = match <[u8; 4]>::try_from(bytes) {
            Ok(bytes) => IpAddr::from(bytes),
            Err(bytes) => IpAddr::from(<[u8; 16]>::try_from(bytes).unwrap()),
        };
        Some((usize::from_str_radix(port, 16).unwrap(), ip.to_string()))
    };
    (read("tcp") + &read("tcp6")).lines().filter_map(socket).collect()
}

/// Starts a server with one listener for each pipeline, and checks the addresses of the listeners.
fn check_selected_addresses(program: &Path) {
    let folder = TempDir::new().unwrap();
    let mut text = format!("{INMEM}disable_mlock = true\n");
    for ((pipeline, want), port) in SELECTED.into_iter().zip((FIRST_PORT..).step_by(2)) {
        let host = match pipeline.starts_with("Get") {
            true => format!("{{{{ {pipeline} }}}}"),
            false => format!("{{{{ GetAllInterfaces | {pipeline} | attr \"address\" }}}}"),
        };
        let address =
            if want.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        text +=
            &format!("listener \"tcp\" {{\n address = {}\n tls_disable = 1\n}}\n", json!(address));
    }
    let (config, log) = (folder.path().join("server.hcl"), folder.path().join("log"));
    fs::write(&config, text).unwrap();
    let mut command = in_namespace(program);
    command.args(["server", "-config"]).arg(config).env("HOME", folder.path());
    command.stdout(Stdio::null()).stderr(fs::File::create(&log).unwrap());
    let mut server = KillOnDrop(command.spawn().unwrap());
    let namespace = |process: &str| fs::read_link(format!("/proc/{process}/ns/net")).ok();
    let (id, start) = (server.0.id(), Instant::now());
    let last_port = FIRST_PORT + 2 * (SELECTED.len() - 1);
    while namespace(&id.to_string()) == namespace("self") || !sockets(id).contains_key(&last_port) {
        let is_running = server.0.try_wait().unwrap().is_none();
        assert!(is_running && start.elapsed().as_secs() < 120, "{:?}", fs::read_to_string(&log));
        sleep(Duration::from_millis(50));
    }
    let sockets = sockets(id);
    for ((pipeline, want), port) in SELECTED.into_iter().zip((FIRST_PORT..).step_by(2)) {
        assert_eq!(sockets[&port], want, "{}: {pipeline}", program.display());
    }
}

#[test]
fn templates_select_the_same_addresses_as_in_vault() {
    if !in_namespace(Path::new("true")).status().is_ok_and(|status| status.success()) {
        testkit::skip("needs the program ip, and the permission to create a network namespace");
        return;
    }
    check_selected_addresses(Path::new("vault"));
    check_selected_addresses(&binary());
}

#[tokio::test]
async fn a_node_advertises_the_addresses_of_its_templates() {
    let host = "{{ GetAllInterfaces | include `network` `127.0.0.0/8` | attr `address` }}";
    let (api, cluster) = (free_address(), free_address());
    let template = |address: &str| address.replace("127.0.0.1", host);
    let text = format!("{RAFT}cluster_addr = \"https://{}\"", template(&cluster));
    let listener = format!(" cluster_address = \"{}\"\n", template(&cluster));
    let variables = vec![("VAULT_API_ADDR", format!("http://{}", template(&api)))];
    let server = TestServer::launch_at(api.clone(), &text, &listener, variables);
    server.ready().await;
    let client = server.client(None);
    server.unseal(&client.init(&InitRequest::shamir(1, 1)).await.unwrap()).await;
    let leader = client.read("sys/leader").await.unwrap().unwrap();
    assert_eq!(leader.member("leader_address").unwrap(), &json!(format!("http://{api}")));
    assert_eq!(
        leader.member("leader_cluster_address").unwrap(),
        &json!(format!("https://{cluster}"))
    );
}

#[test]
fn a_template_without_an_address_stops_the_start() {
    let text = format!("{INMEM}cluster_addr = \"{{{{ GetInterfaceIP `^missing$` }}}}:8201\"");
    let mut server = TestServer::launch_at(free_address(), &text, "", Vec::new());
    assert_eq!(server.ended().code(), Some(1));
    let want = "server.hcl:2: cluster_addr: the template selects no address";
    assert!(server.log().contains(want), "{}", server.log());
}
