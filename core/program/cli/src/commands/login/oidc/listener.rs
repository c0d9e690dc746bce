//! The small HTTP server to which the provider sends the browser back.
//!
//! Any web page can send requests to it. So it ignores requests without the state of the login, and
//! its pages contain no text from a request.

use std::{
    collections::HashMap,
    io::{self, BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use config::Address;
use terminal::{Failure, Outcome};
use url::form_urlencoded;

/// Maximum size of a request with its headers. Browsers send all cookies of `localhost`.
const REQUEST_BYTES_MAX: u64 = 256 << 10;
const CONNECTIONS_MAX: usize = 64;
const IDLE_TIME_MAX: Duration = Duration::from_secs(30);

/// Sockets on one port, at all addresses of a host name.
pub(super) struct Listener {
    sockets: Vec<TcpListener>,
    port: u16,
}

/// The request of the browser, which waits for its page.
pub(super) struct Redirect {
    stream: TcpStream,
    parameters: HashMap<String, String>,
}

/// The login for which the listener waits. The threads of all connections share it.
struct Awaited {
    state: String,
    found: mpsc::Sender<Redirect>,
}

// === impl Listener ===

impl Listener {
    /// Listens on all addresses of `host`. With the port 0, the system chooses a port for the first
    /// address, and the other addresses use the same one.
    pub(super) fn bind(host: &str, port: &str) -> Outcome<Self> {
        let failed = |why: &dyn std::fmt::Display| {
            Failure::Local(format!(
                "Error authenticating: cannot listen at {host}:{port}: {why}; set another port or \
                 listenaddress"
            ))
        };

        let mut port: u16 = port.parse().map_err(|why| failed(&why))?;
        let address = Address { host: host.trim_matches(['[', ']']).to_owned(), port };
        let mut addresses = address.resolve().map_err(|why| failed(&why))?;
        addresses.sort();
        addresses.dedup();

        let is_fixed_port = port != 0;
        let mut sockets = Vec::new();
        for mut address in addresses {
            address.set_port(port);
            match TcpListener::bind(address) {
                Ok(socket) => {
                    port = socket.local_addr().map_err(|why| failed(&why))?.port();
                    sockets.push(socket);
                }
                // The browser might send the code to the program that has this address.
                Err(why) if is_fixed_port && why.kind() == io::ErrorKind::AddrInUse => {
                    return Err(failed(&why));
                }
                // Many machines have no IPv6.
                Err(_) if !sockets.is_empty() => {}
                Err(why) => return Err(failed(&why)),
            }
        }
        Ok(Self { sockets, port })
    }

    pub(super) fn port(&self) -> u16 {
        self.port
    }

    /// Waits for the request whose OAuth parameter `state` has this value. Returns `None` after
    /// `limit`. The threads end with the program.
    pub(super) fn wait(self, state: &str, limit: Duration) -> Option<Redirect> {
        let (sender, receiver) = mpsc::channel();
        let awaited = Arc::new(Awaited { state: state.to_owned(), found: sender });
        for socket in self.sockets {
            let awaited = Arc::clone(&awaited);
            thread::spawn(move || accept(&socket, &awaited));
        }
        receiver.recv_timeout(limit).ok()
    }
}

// === impl Redirect ===

impl Redirect {
    /// Returns a parameter of the query or the form, or an empty text.
    pub(super) fn value(&self, name: &str) -> &str {
        self.parameters.get(name).map_or("", String::as_str)
    }

    /// Shows the result of the login in the browser.
    pub(super) fn answer(self, is_logged_in: bool) {
        let text = if is_logged_in {
            "You are logged in. You can close this window and return to the terminal."
        } else {
            "The login has failed. The terminal shows the reason."
        };
        send_page(&self.stream, "200 OK", text);
    }
}

/// Serves the connections of a socket.
fn accept(socket: &TcpListener, awaited: &Arc<Awaited>) {
    for stream in socket.incoming().flatten() {
        // Each thread holds a reference, so the count limits the connections.
        if Arc::strong_count(awaited) >= CONNECTIONS_MAX {
            continue;
        }

        // Browsers open connections that they never use, so each has its own thread.
        let awaited = Arc::clone(awaited);
        thread::spawn(move || serve(stream, &awaited));
    }
}

fn serve(stream: TcpStream, awaited: &Awaited) {
    match read_parameters(&stream) {
        Some(parameters) if parameters.get("state") == Some(&awaited.state) => {
            let _ = awaited.found.send(Redirect { stream, parameters });
        }
        _ => send_page(&stream, "404 Not Found", "This request belongs to no login."),
    }
}

/// Reads a request, and returns the parameters of its query and its form.
fn read_parameters(stream: &TcpStream) -> Option<HashMap<String, String>> {
    stream.set_read_timeout(Some(IDLE_TIME_MAX)).ok()?;
    let mut reader = BufReader::new(stream.take(REQUEST_BYTES_MAX));
    let lines = reader.by_ref().lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let length = head.iter().filter_map(|line| line.split_once(':')).find_map(|(name, value)| {
        name.eq_ignore_ascii_case("content-length").then(|| value.trim().parse().ok())?
    });

    let mut form = Vec::new();
    reader.take(length.unwrap_or(0)).read_to_end(&mut form).ok()?;

    let target = head.first()?.split(' ').nth(1)?;
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let pairs = form_urlencoded::parse(query.as_bytes()).chain(form_urlencoded::parse(&form));
    let pairs = pairs.map(|(name, value)| (name.into_owned(), value.into_owned()));
    (path == "/oidc/callback").then(|| pairs.collect())
}

fn send_page(mut stream: &TcpStream, status: &str, text: &str) {
    let page =
        format!("<!DOCTYPE html><html lang=\"en\"><title>Strongroom</title><p>{text}</p></html>");
    let response = format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/html\r\nCache-Control: no-store\r\n\
         Content-Length: {}\r\nConnection: close\r\n\r\n{page}",
        page.len()
    );
    // The login does not depend on the page, and the user may have closed the window.
    let _ = stream.write_all(response.as_bytes());
}
