//! The parts of connection strings, in the notation of libpq.

/// One `name=value` of a list of parameters.
pub struct Pair<'a> {
    /// Name of the parameter.
    pub name: &'a str,
    /// The value without its quotes and backslashes.
    pub value: String,
    /// The value with its quotes and backslashes.
    pub written: &'a str,
    /// The white space after the value.
    pub gap: &'a str,
}

/// Parses `name=value name='other value' …`. Returns `None` if the text is malformed.
pub fn pairs(mut text: &str) -> Option<Vec<Pair<'_>>> {
    let mut all = Vec::new();
    while !text.is_empty() {
        let (name, rest) = text.split_once('=')?;
        let name = name.trim_end();
        if !is_name(name) {
            return None;
        }

        let start = rest.trim_start();
        let (value, rest) = split_value(start)?;
        text = rest.trim_start();

        let written = start.strip_suffix(rest)?;
        let gap = rest.strip_suffix(text)?;
        all.push(Pair { name, value, written, gap });
    }
    Some(all)
}

/// Reports whether a text can be the name of a parameter.
pub fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|it| it.is_ascii_alphanumeric() || "_.".contains(it))
}

/// Splits the hosts of a URL, such as `a:1,b:2`, into the values of the parameters `host` (`a,b`)
/// and `port` (`1,2`).
pub fn split_hosts(hosts: &str) -> Option<(String, String)> {
    let split: Vec<_> = hosts.split(',').map(split_port).collect::<Option<_>>()?;
    let (names, ports): (Vec<&str>, Vec<&str>) = split.into_iter().unzip();
    let ports = if ports.concat().is_empty() { String::new() } else { ports.join(",") };
    Some((names.join(","), ports))
}

/// Splits `host:port` or `[IPv6 address]:port`. A missing port is empty.
pub fn split_port(address: &str) -> Option<(&str, &str)> {
    let Some(address) = address.strip_prefix('[') else {
        return Some(address.split_once(':').unwrap_or((address, "")));
    };
    let (host, rest) = address.split_once(']')?;
    Some((host, if rest.is_empty() { rest } else { rest.strip_prefix(':')? }))
}

/// Splits off the first value of a list of parameters, and removes its quotes and backslashes.
fn split_value(text: &str) -> Option<(String, &str)> {
    let quoted = text.strip_prefix('\'');
    let mut letters = quoted.unwrap_or(text).chars();
    let mut value = String::new();

    loop {
        let rest = letters.as_str();
        match (letters.next(), quoted.is_some()) {
            (Some('\\'), _) => value.extend(letters.next()),
            (Some('\''), true) | (None, false) => return Some((value, letters.as_str())),
            (Some(letter), false) if letter.is_whitespace() => return Some((value, rest)),
            (Some(letter), _) => value.push(letter),
            (None, true) => return None,
        }
    }
}
