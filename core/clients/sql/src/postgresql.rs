//! The meaning of `sslmode`, and the login to PostgreSQL.

use tls::{Trust, Verification};
use tokio_postgres::{
    Client, Config, Connection, Error, Socket, config::SslMode, error::SqlState,
    tls::MakeTlsConnect,
};
use tokio_postgres_rustls::MakeRustlsConnect;

/// Value of `sslrootcert` that selects the certificate authorities of the system.
pub const SYSTEM: &str = "system";

/// The part of a connection that owns the socket. It must run in a task.
pub type Driver = Connection<Socket, <MakeRustlsConnect as MakeTlsConnect<Socket>>::Stream>;

/// A value of `sslmode`.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Mode {
    /// No TLS.
    Disable,
    /// TLS if the server offers it, without a check of its certificate. `allow` means the same.
    Prefer,
    /// TLS without a check of the certificate.
    Require,
    /// TLS with a check of the certificate's issuer.
    VerifyCa,
    /// TLS with a check of the certificate's issuer and name.
    VerifyFull,
}

/// The authorities that the settings of a connection name.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Authorities {
    /// None. A check uses those of the system.
    Unnamed,
    /// Those of the system, by `sslrootcert=system`.
    System,
    /// Those of a file or a setting.
    Own,
}

/// The rules by which [`Mode::effective`] strengthens a mode.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Rules {
    /// The rules of libpq, for the storage backend, whose connection string also serves `psql` and
    /// Vault.
    Libpq,
    /// The rules of the database engine. With its own authorities, `prefer` also checks the
    /// certificate. If the settings name no authorities, `verify-ca` also checks the name.
    Strict,
}

impl Mode {
    /// Values of `sslmode`, from the weakest to the strongest.
    pub const NAMES: [&str; 6] =
        ["disable", "allow", "prefer", "require", "verify-ca", "verify-full"];

    /// Returns the mode with one of the [`NAMES`](Self::NAMES).
    pub fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "disable" => Self::Disable,
            "allow" | "prefer" => Self::Prefer,
            "require" => Self::Require,
            "verify-ca" => Self::VerifyCa,
            "verify-full" => Self::VerifyFull,
            _ => return None,
        })
    }

    /// Returns the mode of a connection without `sslmode`. A CA or a client certificate means verified
    /// TLS.
    pub fn implied(authorities: Authorities, has_certificate: bool) -> Self {
        match authorities {
            _ if !has_certificate => Self::Prefer,
            Authorities::Own => Self::VerifyCa,
            Authorities::System | Authorities::Unnamed => Self::VerifyFull,
        }
    }

    /// Returns the mode that applies instead of this one. It is never weaker.
    #[must_use]
    pub fn effective(self, authorities: Authorities, rules: Rules) -> Self {
        match (self, authorities, rules) {
            (Self::Disable, ..) => Self::Disable,
            // Anybody can get a certificate from a public authority, so only the name protects.
            (_, Authorities::System, _) | (Self::VerifyCa, Authorities::Unnamed, Rules::Strict) => {
                Self::VerifyFull
            }
            (Self::Require, Authorities::Own, _)
            | (Self::Prefer, Authorities::Own, Rules::Strict) => Self::VerifyCa,
            _ => self,
        }
    }

    /// Returns the setting of the client library.
    pub fn to_ssl_mode(self) -> SslMode {
        match self {
            Self::Disable => SslMode::Disable,
            Self::Prefer => SslMode::Prefer,
            Self::Require | Self::VerifyCa | Self::VerifyFull => SslMode::Require,
        }
    }

    /// Returns the check of the server's certificate. Calls `trust` only if there is a check.
    pub fn verification<E>(
        self,
        trust: impl FnOnce() -> Result<Trust, E>,
    ) -> Result<Verification, E> {
        Ok(match self {
            Self::VerifyFull => Verification::Full(trust()?.with_common_names()),
            Self::VerifyCa => Verification::Chain(trust()?),
            Self::Disable | Self::Prefer | Self::Require => Verification::Off,
        })
    }
}

/// Returns the cause and the remedy if a connection has failed because the database offers no TLS.
pub fn explain_missing_tls(error: &Error) -> Option<&'static str> {
    // The driver has no code for this error.
    let cause = std::error::Error::source(error)?.to_string();
    (cause == "server does not support TLS").then_some(
        "the server does not support TLS, which sslmode or a certificate asks for; enable TLS in \
         PostgreSQL, or remove the certificates and set sslmode=disable",
    )
}

/// Connects to the one host of `config`, and logs in. With `prefer`, retries a refused login
/// without TLS.
pub async fn connect(config: &Config, tls: &MakeRustlsConnect) -> Result<(Client, Driver), Error> {
    let connected = config.connect(tls.clone()).await;
    // A `hostnossl` line in pg_hba.conf permits the login only without TLS.
    let refusal = connected.as_ref().err().and_then(Error::code);
    if refusal == Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION)
        && config.get_ssl_mode() == SslMode::Prefer
    {
        return config.clone().ssl_mode(SslMode::Disable).connect(tls.clone()).await.or(connected);
    }
    connected
}

#[cfg(test)]
mod tests {
    use super::{
        Authorities::{Own, System, Unnamed},
        Mode::{self, Disable, Prefer, Require, VerifyCa, VerifyFull},
        Rules,
    };

    #[test]
    fn the_engine_and_the_storage_differ_in_two_cases() {
        let modes = [Disable, Prefer, Require, VerifyCa, VerifyFull];
        let of = |authorities, rules| modes.map(|it: Mode| it.effective(authorities, rules));
        assert_eq!(of(Unnamed, Rules::Libpq), modes);
        assert_eq!(of(Unnamed, Rules::Strict), [Disable, Prefer, Require, VerifyFull, VerifyFull]);
        assert_eq!(of(Own, Rules::Libpq), [Disable, Prefer, VerifyCa, VerifyCa, VerifyFull]);
        assert_eq!(of(Own, Rules::Strict), [Disable, VerifyCa, VerifyCa, VerifyCa, VerifyFull]);
        for rules in [Rules::Libpq, Rules::Strict] {
            assert_eq!(
                of(System, rules),
                [Disable, VerifyFull, VerifyFull, VerifyFull, VerifyFull]
            );
        }
    }
}
