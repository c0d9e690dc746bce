//! The secrets that change between a snapshot and a slip, so that the cluster has their only copy.

use std::{
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

use client::ApiRequest;
use conformance::Random;
use serde_json::{Value, json};
use testkit::postgresql;

use crate::day_two::{
    clients::{can_log_in, connection, dynamic_role},
    node::call,
    site::Site,
    until,
};

pub(super) const KV: &str = "slip-kv";
pub(super) const TRANSIT: &str = "slip-transit";
pub(super) const DATABASE: &str = "slip-database";
/// A KV mount that the old snapshot lacks. Once the data is replaced, it accepts no write.
const LATE: &str = "slip-late";
const PLAINTEXT: &str = "a2VwdA==";
const WRITE_PAUSE: Duration = Duration::from_millis(25);

pub(super) struct Secrets {
    /// One ciphertext for each version of the transit key.
    ciphertexts: Vec<Value>,
    /// The numbers of the acknowledged writes to [`LATE`].
    acknowledged: Vec<usize>,
}

impl Secrets {
    pub(super) fn create(site: &Site, database: &postgresql::Server, random: &mut Random) -> Self {
        for (path, kind) in [(KV, "kv"), (TRANSIT, "transit"), (DATABASE, "database")] {
            write(site, &format!("sys/mounts/{path}"), json!({ "type": kind }));
        }
        write(site, &format!("{KV}/kept"), json!({"is": "old"}));

        let user = format!("admin_{:x}", random.next_u64());
        database.sql(&format!("CREATE ROLE {user} SUPERUSER LOGIN PASSWORD 'first'")).unwrap();
        write(site, &format!("{DATABASE}/config/shop"), connection(database, &user));
        write(site, &format!("{DATABASE}/roles/app"), dynamic_role());

        Self { ciphertexts: vec![encrypt(site)], acknowledged: Vec::new() }
    }

    pub(super) fn change(&mut self, site: &Site) {
        write(site, &format!("{KV}/kept"), json!({"is": "new"}));
        write(site, &format!("sys/mounts/{LATE}"), json!({"type": "kv"}));
        write(site, &format!("{DATABASE}/rotate-root/shop"), json!({}));
        write(site, &format!("{TRANSIT}/keys/app/rotate"), json!({}));
        self.ciphertexts.push(encrypt(site));
    }

    /// Writes secrets while a slip is made. Its safety snapshot must have each acknowledged one.
    pub(super) fn write_during<T>(&mut self, site: &Site, slip: impl FnOnce() -> T) -> T {
        let clients = site.clients(&[]);
        thread::scope(|scope| {
            // Dropping the sender ends the thread, also after a panic.
            let (_running, ended) = mpsc::channel::<()>();
            let (progress, written) = mpsc::channel();
            scope.spawn(move || {
                for (number, client) in clients.iter().cycle().enumerate() {
                    let put = ApiRequest::put(format!("{LATE}/{number}"), json!({"is": "late"}));
                    if call(client, &put).is_ok() {
                        self.acknowledged.push(number);
                        progress.send(()).ok();
                    }
                    if ended.recv_timeout(WRITE_PAUSE) == Err(RecvTimeoutError::Disconnected) {
                        return;
                    }
                }
            });

            written.recv_timeout(Duration::from_secs(60)).expect("no write succeeds");
            slip()
        })
    }

    /// Checks that the site has all secrets, and disables their mounts.
    pub(super) fn check_and_delete(self, site: &Site, database: &postgresql::Server) {
        let kept = request(site, &ApiRequest::get(format!("{KV}/kept")));
        assert_eq!(kept["is"], "new", "a secret has its old value");

        write(site, &format!("{LATE}/last"), json!({"is": "late"}));
        let listed = request(site, &ApiRequest::list(LATE));
        let names = listed["keys"].as_array().unwrap();
        let mut lost = self.acknowledged;
        lost.retain(|number| !names.contains(&number.to_string().into()));
        assert!(lost.is_empty(), "acknowledged writes are lost: {lost:?}");

        for ciphertext in self.ciphertexts {
            let body = json!({ "ciphertext": ciphertext });
            let decrypted = write(site, &format!("{TRANSIT}/decrypt/app"), body);
            assert_eq!(decrypted["plaintext"], PLAINTEXT);
        }

        // An open connection would work without the rotated password.
        write(site, &format!("{DATABASE}/reset/shop"), json!({}));
        let user = request(site, &ApiRequest::get(format!("{DATABASE}/creds/app")));
        assert!(can_log_in(database, &user), "the database refuses {user}");

        for path in [KV, TRANSIT, DATABASE, LATE] {
            request(site, &ApiRequest::delete(format!("sys/mounts/{path}")));
        }
    }
}

fn encrypt(site: &Site) -> Value {
    let body = json!({ "plaintext": PLAINTEXT });
    write(site, &format!("{TRANSIT}/encrypt/app"), body)["ciphertext"].take()
}

#[track_caller]
fn write(site: &Site, path: &str, body: Value) -> Value {
    request(site, &ApiRequest::put(path, body))
}

/// Repeats a request to the active node until it succeeds, and returns the `data` of the response.
#[track_caller]
fn request(site: &Site, request: &ApiRequest) -> Value {
    until(|| call(&site.nodes[site.find_active()?].client(&site.token), request))["data"].take()
}
