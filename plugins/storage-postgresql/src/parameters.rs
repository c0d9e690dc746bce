//! The parameters in the setting `connection_url`. Environment variables may set only the missing
//! ones.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use plugin_api::{Error, Result, text};
use sql::notation::{self, ConnectionString, Escaping, Pair, Url};

/// Connection parameters by their names in libpq.
#[derive(Default)]
pub(crate) struct Parameters {
    /// The values are bytes, because a password does not have to be UTF-8.
    values: BTreeMap<String, Vec<u8>>,
    /// Whether a password with unescaped characters may have been split into other parameters.
    /// Messages must then not repeat hosts or unknown names.
    pub(crate) may_contain_password: bool,
}

impl Parameters {
    /// Parses a URL (`postgres://user:password@host/database?name=value`) or a list of parameters
    /// (`host=… user=…`).
    pub(crate) fn parse(setting: &str) -> Result<Self> {
        match notation::parse(text::trim(setting), Escaping::Optional).ok_or_else(malformed)? {
            ConnectionString::Url(url) => Self::from_url(&url).ok_or_else(malformed),
            ConnectionString::Pairs(pairs) => Ok(Self::from_pairs(pairs)),
        }
    }

    /// Decodes the parts of a URL. The parameters of the query take precedence over the other
    /// parts.
    fn from_url(url: &Url<'_>) -> Option<Self> {
        let mut parameters =
            Self { may_contain_password: url.has_further_at_sign, ..Self::default() };
        for (name, value) in &url.query {
            parameters.set(&percent_decode_str(name).decode_utf8().ok()?, decode(value));
        }

        // JDBC writes `ssl=true`, and libpq accepts it.
        if parameters.take("ssl").is_some_and(|value| value != "false") {
            parameters.set_default("sslmode", "require");
        }

        for (name, value) in url.parts() {
            if !value.is_empty() {
                parameters.set_default(name, decode(value));
            }
        }
        Some(parameters)
    }

    fn from_pairs(pairs: Vec<Pair<'_>>) -> Self {
        let mut parameters = Self::default();
        for Pair { name, value, .. } in pairs {
            parameters.may_contain_password |= name.ends_with("password");
            parameters.set(name, value.into_bytes());
        }
        parameters
    }

    /// Sets a parameter. Repeated hosts and ports form a list.
    fn set(&mut self, name: &str, value: Vec<u8>) {
        // `database` is the name in the driver of Vault.
        let name = if name == "database" { "dbname" } else { name };
        match self.values.get_mut(name) {
            Some(list) if ["host", "hostaddr", "port"].contains(&name) => {
                list.push(b',');
                list.extend(value);
            }
            _ => drop(self.values.insert(name.to_owned(), value)),
        }
    }

    /// Sets a parameter unless it is set already.
    pub(crate) fn set_default(&mut self, name: &str, value: impl Into<Vec<u8>>) {
        self.values.entry(name.to_owned()).or_insert_with(|| value.into());
    }

    /// Reports whether a parameter is set and not empty.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.values.get(name).is_some_and(|value| !value.is_empty())
    }

    /// Removes a parameter and returns its value, unless the value is empty.
    pub(crate) fn take(&mut self, name: &str) -> Option<String> {
        self.take_bytes(name).map(|value| String::from_utf8_lossy(&value).into_owned())
    }

    /// Removes a parameter and returns its bytes, unless the value is empty.
    pub(crate) fn take_bytes(&mut self, name: &str) -> Option<Vec<u8>> {
        self.values.remove(name).filter(|value| !value.is_empty())
    }

    /// Removes a parameter that is a whole number.
    pub(crate) fn take_number(&mut self, name: &str) -> Result<Option<i32>> {
        let parse = |text: String| text.trim().parse().map_err(|_| wrong(name, "a whole number"));
        self.take(name).map(parse).transpose()
    }

    /// Removes a parameter whose value must be one of `choices`.
    pub(crate) fn take_choice(
        &mut self,
        name: &str,
        choices: &[&'static str],
    ) -> Result<Option<&'static str>> {
        let Some(value) = self.take(name) else { return Ok(None) };
        let choice = choices.iter().find(|choice| choice.eq_ignore_ascii_case(value.trim()));
        choice
            .map(|choice| Some(*choice))
            .ok_or_else(|| wrong(name, &format!("one of {}", choices.join(", "))))
    }

    /// Returns the names and values of the remaining parameters.
    pub(crate) fn into_rest(self) -> Vec<(String, String)> {
        let text =
            |(name, value): (String, Vec<u8>)| (name, String::from_utf8_lossy(&value).into());
        self.values.into_iter().map(text).collect()
    }
}

fn decode(text: &str) -> Vec<u8> {
    percent_decode_str(text).collect()
}

/// Returns the error of a parameter with an invalid value. The message does not repeat the value,
/// which may be a part of a password.
pub(crate) fn wrong(name: &str, expected: &str) -> Error {
    Error::config(format!(
        "the parameter {name} of \"connection_url\", or its PG variable, must be {expected}"
    ))
}

/// Returns the error of a `connection_url` that cannot be parsed.
pub(crate) fn malformed() -> Error {
    Error::config(
        "the setting \"connection_url\" is malformed or has an unknown parameter; write \
         postgres://USER:PASSWORD@HOST:5432/DATABASE, with special characters of the password as \
         %XX",
    )
}

#[cfg(test)]
mod tests {
    use super::Parameters;

    #[test]
    fn both_notations_are_parsed() {
        for (text, expected) in [
            ("postgres://", ""),
            ("postgresql://u:p@h:1/d\n", "dbname=d|host=h|password=p|port=1|user=u"),
            ("postgres://a,[::1]:2,b:3", "host=a,::1,b|port=,2,3"),
            ("postgres://a,b/d?port=7", "dbname=d|host=a,b|port=7"),
            ("postgres://h/d?host=%2Frun&database=e&", "dbname=e|host=/run"),
            ("postgres:///?host=a&host=b", "host=a,b"),
            ("postgres://u:p%40%2F@h", "host=h|password=p@/|user=u"),
            ("postgres://u@v:p@q@h/d", "dbname=d|host=h|password=p@q|user=u@v"),
            ("postgres://u:a/b?c=d@h", "host=h|password=a/b?c=d|user=u"),
            ("postgres://h:1/d?a=b&user=u@v", "a=b|dbname=d|host=h|port=1|user=u@v"),
            ("postgres://h?ssl=true", "host=h|sslmode=require"),
            ("host=h\nsslmode = require\tuser=u", "host=h|sslmode=require|user=u"),
            (r"password='a \'b\\' dbname='' user=a\ b", r"dbname=|password=a 'b\|user=a b"),
            ("password='a://b sslmode=disable'", "password=a://b sslmode=disable"),
        ] {
            let all = Parameters::parse(text).unwrap().into_rest();
            let all: Vec<String> = all.iter().map(|(name, it)| format!("{name}={it}")).collect();
            assert_eq!(all.join("|"), expected, "{text}");
        }
    }

    #[test]
    fn malformed_texts_are_refused() {
        for text in ["nonsense", "a='b", "=b", "postgres://[::1", "postgres://h?a", "mysql://h?a=b"]
        {
            let error = Parameters::parse(text).err().unwrap();
            assert!(error.message.contains("postgres://USER"), "{text}");
        }
    }
}
