//! Parses the bodies of `sys/init`, `sys/unseal`, and of the join and the bootstrap of a Raft cluster.
//! Unlike other endpoints, these do not convert types: a string is not accepted as a number. Member
//! names are not case-sensitive.

use config::RequestLimits;
use crypto::Secret;
use logical::{Data, Error};
use node::{InitRequest, JoinRequest};
use serde_json::Value;

use crate::json::{self, type_name, undecodable};

/// The members of `sys/init`. Vault's clients also send `stored_shares`, which Vault ignores too.
const INIT: &[&str] = &[
    "secret_shares",
    "secret_threshold",
    "recovery_shares",
    "recovery_threshold",
    "pgp_keys",
    "recovery_pgp_keys",
    "root_token_pgp_key",
    "stored_shares",
];
/// The members of `sys/unseal`. The documentation of node-vault adds `secret_shares`.
const UNSEAL: &[&str] = &["key", "reset", "migrate", "seal", "secret_shares"];
/// The members of `sys/storage/raft/join`.
const JOIN: &[&str] = &[
    "leader_api_addr",
    "leader_tls_servername",
    "leader_ca_cert",
    "leader_client_cert",
    "leader_client_key",
    "auto_join",
    "auto_join_scheme",
    "auto_join_port",
    "retry",
    "non_voter",
];

/// The body of a request, with the settings of the server that apply to it.
#[derive(Clone, Copy)]
pub(crate) struct Body<'a> {
    pub(crate) bytes: &'a [u8],
    pub(crate) limits: RequestLimits,
    /// Names of the unknown members that the request may have.
    pub(crate) ignored: &'a [String],
}

/// Parses the body of `sys/init`.
pub(crate) fn init(body: Body<'_>) -> Result<InitRequest, Error> {
    let body = Members::parse(body, "InitRequest", INIT)?;
    Ok(InitRequest {
        secret_shares: body.int("secret_shares")?,
        secret_threshold: body.int("secret_threshold")?,
        recovery_shares: body.int("recovery_shares")?,
        recovery_threshold: body.int("recovery_threshold")?,
        pgp_keys: body.texts("pgp_keys")?,
        recovery_pgp_keys: body.texts("recovery_pgp_keys")?,
        root_token_pgp_key: body.text("root_token_pgp_key")?,
    })
}

/// The body of `sys/unseal`.
#[derive(Debug)]
pub(crate) struct Unseal {
    pub(crate) key: String,
    pub(crate) reset: bool,
    pub(crate) migrate: bool,
    pub(crate) seal: String,
}

/// Parses the body of `sys/unseal`.
pub(crate) fn unseal(body: Body<'_>) -> Result<Unseal, Error> {
    let body = Members::parse(body, "UnsealRequest", UNSEAL)?;
    Ok(Unseal {
        key: body.text("key")?,
        reset: body.bool("reset")?,
        migrate: body.bool("migrate")?,
        seal: body.text("seal")?,
    })
}

/// Parses the body of `sys/storage/raft/join`.
pub(crate) fn join(body: Body<'_>) -> Result<JoinRequest, Error> {
    let body = Members::parse(body, "JoinRequest", JOIN)?;
    let retry = body.bool("retry")?;
    let non_voter = body.bool("non_voter")?;
    Ok(JoinRequest { cluster: body.data, retry, non_voter })
}

/// Returns the key in the body of `sys/storage/raft/bootstrap`.
pub(crate) fn bootstrap_key(body: Body<'_>) -> Result<Option<Secret<String>>, Error> {
    let key = Members::parse(body, "BootstrapRequest", &["key"])?.text("key")?;
    Ok((!key.is_empty()).then(|| Secret::new(key)))
}

/// Members of a JSON body, with typed access.
struct Members {
    data: Data,
    /// Name of the request type in the error texts, as in OpenBao.
    struct_name: &'static str,
}

impl Members {
    fn parse(body: Body<'_>, struct_name: &'static str, known: &[&str]) -> Result<Self, Error> {
        let mut data = Data::new();
        for (name, value) in json::object(body.bytes, &body.limits, &format!("http.{struct_name}"))?
        {
            match known.iter().find(|it| it.eq_ignore_ascii_case(&name)) {
                // The exact spelling of a name takes precedence.
                Some(known) if *known != name => drop(data.entry(*known).or_insert(value)),
                _ => drop(data.insert(name, value)),
            }
        }

        logical::check_names(&data, known, body.ignored)?;
        Ok(Self { data, struct_name })
    }

    /// Returns a member. `null` counts as missing.
    fn get(&self, name: &str) -> Option<&Value> {
        self.data.get(name).filter(|value| !value.is_null())
    }

    fn int(&self, name: &str) -> Result<Option<i64>, Error> {
        let Some(value) = self.get(name) else { return Ok(None) };
        value.as_i64().map(Some).ok_or_else(|| self.mistyped(name, value, "int"))
    }

    fn bool(&self, name: &str) -> Result<bool, Error> {
        match self.get(name) {
            None => Ok(false),
            Some(Value::Bool(truth)) => Ok(*truth),
            Some(value) => Err(self.mistyped(name, value, "bool")),
        }
    }

    fn text(&self, name: &str) -> Result<String, Error> {
        match self.get(name) {
            None => Ok(String::new()),
            Some(Value::String(text)) => Ok(text.clone()),
            Some(value) => Err(self.mistyped(name, value, "string")),
        }
    }

    fn texts(&self, name: &str) -> Result<Vec<String>, Error> {
        let Some(value) = self.get(name) else {
            return Ok(Vec::new());
        };
        let Value::Array(values) = value else {
            return Err(self.mistyped(name, value, "[]string"));
        };

        let text = |value: &Value| match value {
            Value::String(text) => Ok(text.clone()),
            other => Err(self.mistyped(name, other, "string")),
        };
        values.iter().map(text).collect()
    }

    fn mistyped(&self, name: &str, value: &Value, want: &str) -> Error {
        // The error shows a number of the wrong type, but no other value: it could be a key in the
        // wrong member.
        let number = match value {
            Value::Number(number) if want == "int" => format!(" {number}"),
            _ => String::new(),
        };
        undecodable(format_args!(
            "json: cannot unmarshal {}{number} into Go struct field {}.{name} of type {want}",
            type_name(value),
            self.struct_name
        ))
    }
}

#[cfg(test)]
mod tests;
