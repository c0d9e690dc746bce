//! Recognizes the errors that the confinement causes in a plugin. The kernel tells only the plugin
//! about a denial, so its error texts are the only source.

const NETWORK: &str = "the plugin is confined; add a grant \"tcp\" for that address to its stanza";
const SOCKET: &str = "the plugin is confined; add a writable grant \"dir\" for that socket to its \
                      stanza, and check that the server's user may use it";
const FILE: &str = "the plugin is confined; add a grant \"dir\" for that path to its stanza, with \
                    writable = true for changes, and check that the server's user may use it";
const LIBRARY: &str = "the plugin is confined; install that library in /usr/lib, or add a grant \
                       \"dir\" for it to the plugin's stanza";
const TRUST: &str = "the plugin is confined, and no grant permits that call; it needs \
                     trust = \"full\" in its stanza";

/// The texts with which Go's errors name an operation, each with the remedy for its denial. The
/// first match counts.
const OPERATIONS: [(&[&str], &str); 4] = [
    (&["fork/exec ", "listen tcp", "chmod /", "chown /", "chtimes /"], TRUST),
    (&["dial tcp", "dial udp"], NETWORK),
    (&["dial unix /"], SOCKET),
    (&["open /", "mkdir /", "remove /", "rename /"], FILE),
];

/// Returns the remedy if a text of a confined plugin reports a denied system call.
pub(crate) fn remedy(text: &str) -> Option<&'static str> {
    if text.contains("cannot open shared object file") {
        return Some(LIBRARY);
    }
    let denials = [": permission denied", ": operation not permitted"];
    let (before, _) = denials.into_iter().find_map(|denial| text.split_once(denial))?;
    // Other systems also answer "permission denied", so the text must name an operation.
    let found = OPERATIONS.iter().find(|(names, _)| names.iter().any(|it| before.contains(it)));
    found.map(|(_, remedy)| *remedy)
}
