//! Runs a real Tang server on loopback, and the programs that come with it.
//!
//! `tangd` serves one connection on its standard input and output. So this module listens, and starts
//! a process for each connection, as systemd does.

use std::{
    fs,
    io::{Seek, Write},
    net::{TcpListener, TcpStream},
    os::fd::OwnedFd,
    path::Path,
    process::{Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
};

use conformance::free_port;
use parking_lot::Mutex;
use tempfile::TempDir;

use crate::process::{KillOnDrop, isolated};

/// A Tang server with its own keys. It ends on drop.
pub struct Tang {
    keys: TempDir,
    port: u16,
    /// The thread that accepts connections, and the flag that ends it.
    listener: Mutex<Option<(JoinHandle<()>, Arc<AtomicBool>)>>,
}

impl Tang {
    /// Creates keys, and starts the server on a free port.
    pub fn start() -> Self {
        let keys = TempDir::new().unwrap();
        run(isolated("tangd-keygen").arg(keys.path()));

        let tang = Self { keys, port: free_port().unwrap(), listener: Mutex::default() };
        tang.resume();
        tang
    }

    /// Returns the address as `host:port`.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Returns the URL, without a slash at the end.
    pub fn url(&self) -> String {
        format!("http://{}", self.address())
    }

    /// Returns the directory with the keys. The name of a key's file is its thumbprint and `.jwk`.
    pub fn keys(&self) -> &Path {
        self.keys.path()
    }

    /// Returns the lines that `tang-show-keys` prints. The server must run.
    pub fn thumbprints(&self) -> Vec<String> {
        let printed = run(isolated("tang-show-keys").arg(self.port.to_string()));
        String::from_utf8(printed).unwrap().split_whitespace().map(str::to_owned).collect()
    }

    /// Returns one thumbprint. There can be two, because `tangd` creates keys itself if a request
    /// arrives during a rotation.
    pub fn thumbprint(&self) -> String {
        self.thumbprints().swap_remove(0)
    }

    /// Returns a `seal` stanza for this server, with further lines. The server must run.
    pub fn stanza(&self, lines: &str) -> String {
        let (url, thumbprint) = (self.url(), self.thumbprint());
        format!("seal \"tang\" {{\n url = \"{url}\"\n thumbprint = \"{thumbprint}\"\n{lines}\n}}\n")
    }

    /// Hides the current keys and creates new ones, with `tangd-rotate-keys`.
    pub fn rotate(&self) {
        run(isolated("tangd-rotate-keys").arg("-d").arg(self.keys()));
    }

    /// Deletes the keys that a rotation has hidden.
    pub fn delete_hidden_keys(&self) {
        for entry in fs::read_dir(self.keys()).unwrap().map(Result::unwrap) {
            if entry.file_name().as_encoded_bytes().starts_with(b".") {
                fs::remove_file(entry.path()).unwrap();
            }
        }
    }

    /// Closes all connections, and refuses new ones.
    pub fn stop(&self) {
        let Some((thread, is_stopped)) = self.listener.lock().take() else { return };
        is_stopped.store(true, Ordering::SeqCst);

        // A connection wakes the thread. If there is none, the thread has ended already.
        let _ = TcpStream::connect(self.address());
        let _ = thread.join();
    }

    /// Accepts connections again after [`stop`](Self::stop), on the same port.
    pub fn resume(&self) {
        let listener = TcpListener::bind(self.address()).unwrap();
        let (keys, is_stopped) = (self.keys().to_owned(), Arc::new(AtomicBool::new(false)));

        let flag = Arc::clone(&is_stopped);
        let thread = thread::spawn(move || serve(&listener, &keys, &flag));
        *self.listener.lock() = Some((thread, is_stopped));
    }
}

impl Drop for Tang {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Decrypts a JWE with `clevis decrypt`, which calls the Tang server that the JWE names.
pub fn clevis_decrypt(jwe: &[u8]) -> Vec<u8> {
    let mut input = tempfile::tempfile().unwrap();
    input.write_all(jwe).unwrap();
    input.rewind().unwrap();

    run(isolated("clevis").arg("decrypt").stdin(input))
}

/// Starts `tangd` for each connection until the flag is set, and then kills these processes.
fn serve(listener: &TcpListener, keys: &Path, is_stopped: &AtomicBool) {
    let mut processes = Vec::<KillOnDrop>::new();
    for connection in listener.incoming().flatten() {
        if is_stopped.load(Ordering::SeqCst) {
            return;
        }
        processes.retain_mut(|process| process.0.try_wait().unwrap().is_none());

        // `tangd` writes a response in several parts.
        let _ = connection.set_nodelay(true);
        let socket = OwnedFd::from(connection);
        let mut command = isolated("tangd");
        command.arg(keys).stdin(socket.try_clone().unwrap()).stdout(socket).stderr(Stdio::null());
        processes.push(KillOnDrop(command.spawn().unwrap()));
    }
}

/// Runs a program, and returns its standard output.
fn run(command: &mut Command) -> Vec<u8> {
    let output = command.output().expect("`tests/run tools` installs Tang and Clevis");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}
