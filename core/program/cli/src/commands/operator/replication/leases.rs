//! Counts the leases of dynamic secrets, for the confirmation of `operator replication join`. A
//! join deletes these leases without revoking their credentials.

use client::{ApiRequest, Reply};
use serde_json::Value;
use terminal::{Args, show::text::printable};

use crate::session::Session;

/// Maximum number of list requests of one count.
const REQUESTS_MAX: usize = 200;
/// Maximum number of commands in the warning.
const COMMANDS_MAX: usize = 10;
/// Prefixes of the leases of tokens, which leave nothing behind in other systems.
const TOKEN_PREFIXES: [&str; 2] = ["auth/", "sys/"];

/// Lists leases and namespaces with a limited number of requests.
struct Counter<'a> {
    session: &'a Session,
    requests: usize,
    /// Whether all lists so far could be read.
    is_complete: bool,
}

/// Returns the warning for a cluster that joins, unless it certainly has no such leases.
pub(super) fn warning(args: &Args, session: &Session) -> Option<String> {
    // With these flags the command asks no question, so nobody could act on a count. The list
    // requests could also use up the rate limit that the join needs.
    if args.flags.is("yes") || args.prints_requests() {
        return Some("It deletes any leases without revoking their credentials.".to_owned());
    }

    let mut counter = Counter { session, requests: 0, is_complete: true };
    let mut namespaces = vec![String::new()];
    let mut commands = Vec::new();
    let mut total = 0;
    while let Some(namespace) = namespaces.pop() {
        let flag = match namespace.as_str() {
            "" => String::new(),
            path => format!(" -namespace={path}"),
        };
        let root = format!("{namespace}sys/leases/lookup/");
        for prefix in counter.list(&root) {
            if !TOKEN_PREFIXES.contains(&prefix.as_str()) {
                total += counter.count(format!("{root}{prefix}"));
                commands.push(printable(&format!(
                    "strongroom lease revoke{flag} -sync -prefix {prefix}"
                )));
            }
        }

        let children = counter.list(&format!("{namespace}sys/namespaces"));
        namespaces.extend(children.iter().map(|child| format!("{namespace}{child}")));
    }

    let leases = match (total, counter.is_complete) {
        (0, true) => return None,
        (0, false) => "any leases (the command could not count them)".to_owned(),
        (_, true) => format!("{total} lease(s)"),
        (_, false) => format!("at least {total} lease(s)"),
    };

    if commands.is_empty() {
        commands.push("strongroom lease revoke -sync -prefix MOUNT/".to_owned());
    } else if commands.len() > COMMANDS_MAX {
        let rest = commands.split_off(COMMANDS_MAX).len();
        commands.push(format!("(and {rest} more)"));
    }

    Some(format!(
        "It deletes {leases} without revoking them.\n\
         Their credentials, such as database users, stay valid. Revoke them first:\n    {}",
        commands.join("\n    ")
    ))
}

impl Counter<'_> {
    /// Returns the keys of a list. A failure only makes the count incomplete.
    fn list(&mut self, path: &str) -> Vec<String> {
        self.requests += 1;
        if self.requests > REQUESTS_MAX {
            self.is_complete = false;
            return Vec::new();
        }

        let reply = self.session.send_preview(&ApiRequest::list(path)).and_then(Reply::found);
        let Ok(reply) = reply else {
            self.is_complete = false;
            return Vec::new();
        };
        let keys = reply.as_ref().and_then(|reply| reply.data()?.get("keys")?.as_array());
        keys.into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect()
    }

    /// Returns the number of leases below a path that ends with a slash.
    fn count(&mut self, path: String) -> usize {
        let mut paths = vec![path];
        let mut count = 0;
        while let Some(path) = paths.pop() {
            for key in self.list(&path) {
                if key.ends_with('/') {
                    paths.push(format!("{path}{key}"));
                } else {
                    count += 1;
                }
            }
        }
        count
    }
}
