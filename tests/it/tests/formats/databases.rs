//! Loads data into etcd, PostgreSQL and MariaDB, and dumps it, without a server of this project.

use std::{
    fs::File,
    io::{Read, Write},
    net::TcpStream,
    path::Path,
    process::Command,
};

use serde_json::{Value, json};
use testkit::{mysql, postgresql};

use crate::cluster::store::Store;

/// Stores an entry in etcd. `entry` has the members `key` and `value`, both in base64.
pub(super) fn etcd_put(etcd: &Store, entry: &Value) {
    etcd_call(etcd, "put", entry);
}

/// Returns all entries of etcd, and its revision, which counts all writes.
pub(crate) fn etcd_dump(etcd: &Store) -> Value {
    let all = etcd_call(etcd, "range", &json!({"key": "AA==", "range_end": "AA=="}));
    json!([all["kvs"], all["header"]["revision"]])
}

pub(crate) fn etcd_call(etcd: &Store, method: &str, body: &Value) -> Value {
    let (mut connection, body) = (TcpStream::connect(address(etcd)).unwrap(), body.to_string());
    let head = format!("POST /v3/kv/{method} HTTP/1.0\r\nContent-Length: {}", body.len());
    connection.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).unwrap();
    let mut response = String::new();
    connection.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.0 200"), "{response}");
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
}

/// Runs the SQL statements of a file.
pub(crate) fn postgresql_load(database: &Store, file: &Path) {
    let mut psql = postgresql_client(database, "psql");
    postgresql::run(psql.args(["--no-psqlrc", "--set=ON_ERROR_STOP=1", "--file"]).arg(file))
        .unwrap();
}

/// Returns the tables and rows of a database as SQL statements.
pub(crate) fn postgresql_dump(database: &Store) -> String {
    let dump = postgresql::run(&mut postgresql_client(database, "pg_dump")).unwrap();
    // The commands `\restrict` and `\unrestrict` contain a random key.
    dump.lines().filter(|line| !line.contains("restrict ")).collect::<Vec<_>>().join("\n")
}

/// Runs the SQL statements of a file, and returns their output.
pub(crate) fn mysql_load(database: &Store, file: &Path) -> String {
    let port = address(database).rsplit_once(':').unwrap().1.parse().unwrap();
    postgresql::run(mysql::client(port).stdin(File::open(file).unwrap())).unwrap()
}

fn postgresql_client(database: &Store, name: &str) -> Command {
    let mut command = Command::new(postgresql::program(name).unwrap());
    command.arg(format!("--dbname=postgres://postgres@{}/postgres", address(database)));
    command
}

/// Returns the host and port in the stanza of a store.
fn address(store: &Store) -> String {
    let stanza = store.stanza("storage");
    let (_, rest) = stanza.split_once("127.0.0.1:").unwrap();
    format!("127.0.0.1:{}", rest.split(['/', '"']).next().unwrap())
}
