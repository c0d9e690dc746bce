//! Finds the user and the host in the arguments of `ssh`.

use std::{
    env,
    net::{IpAddr, ToSocketAddrs},
};

use terminal::{Failure, Outcome};

/// The options of OpenSSH's client that take a value.
const WITH_VALUE: &str = "BDEFIJLOPQRSWbceilmopw";

/// The destination of a login. As in `ssh`, the first value of each setting counts.
#[derive(Default)]
pub(super) struct Target {
    user: Option<String>,
    host: Option<String>,
    /// The option `HostName`, which replaces the host.
    real_host: Option<String>,
    pub(super) has_port: bool,
}

impl Target {
    /// Reads the arguments up to the remote command. Options may also follow the host.
    pub(super) fn parse(words: &[String]) -> Outcome<Self> {
        let mut target = Self::default();
        let mut words = words.iter().map(String::as_str);
        while let Some(word) = words.next() {
            match word.strip_prefix('-') {
                // After the host, a plain word or `--` begins the remote command.
                None | Some("-") if target.host.is_some() => break,
                None => target.set_destination(word),
                Some(letters) => {
                    // Options can be combined, as in `-vp22`. The first letter that takes a value
                    // gets the rest of the word, or else the next word.
                    let Some(at) = letters.find(|it| WITH_VALUE.contains(it)) else { continue };
                    let (letter, value) = letters.split_at(at).1.split_at(1);
                    let value = if value.is_empty() { words.next() } else { Some(value) };
                    target.set_option(letter, value.unwrap_or_default());
                }
            }
        }

        if target.host.as_ref().is_none_or(String::is_empty) {
            return Err(Failure::local("The arguments name no host; give one as USER@HOST"));
        }
        Ok(target)
    }

    /// Reads `[user@]host` or `ssh://[user@]host[:port]`.
    fn set_destination(&mut self, word: &str) {
        let url = word.strip_prefix("ssh://").map(|rest| rest.trim_end_matches('/'));
        let mut host = url.unwrap_or(word);
        if let Some((user, rest)) = host.rsplit_once('@') {
            self.set_option("l", user);
            host = rest;
        }

        // Only a URL has a port. The colons of an IPv6 address stand in brackets.
        if url.is_some()
            && !host.ends_with(']')
            && let Some((name, _)) = host.rsplit_once(':')
        {
            host = name;
            self.has_port = true;
        }
        self.host = Some(host.trim_matches(['[', ']']).to_owned());
    }

    /// Records the options `-l`, `-p` and `-o` that affect the user, the host or the port.
    fn set_option(&mut self, letter: &str, value: &str) {
        let (name, value) = match letter {
            "l" => ("user", value),
            "p" => ("port", value),
            "o" => value.trim().split_once(['=', ' ']).unwrap_or_default(),
            _ => return,
        };
        let value = Some(value.trim_start_matches(['=', ' ']).to_owned());
        match name.to_ascii_lowercase().as_str() {
            "user" => self.user = self.user.take().or(value),
            "hostname" => self.real_host = self.real_host.take().or(value),
            "port" => self.has_port = true,
            _ => {}
        }
    }

    /// Returns the user on the host. The default is the local user.
    pub(super) fn user(&self) -> Outcome<String> {
        let local = || env::var("USER").or_else(|_| env::var("LOGNAME")).ok();
        let user = self.user.clone().or_else(local).filter(|name| !name.is_empty());
        user.ok_or_else(|| Failure::local("The arguments name no user; write USER@HOST"))
    }

    /// Resolves the host, and prefers an address of IPv4.
    pub(super) fn address(&self) -> Outcome<IpAddr> {
        let host = self.real_host.as_deref().or(self.host.as_deref()).unwrap_or_default();
        let found = (host, 0).to_socket_addrs().into_iter().flatten();
        found.map(|it| it.ip()).min_by_key(IpAddr::is_ipv6).ok_or_else(|| {
            Failure::Local(format!("Cannot resolve {host}; give the IP address of the host"))
        })
    }
}
