//! TLS connections to the database, with the parameters of libpq.

use std::path::{Path, PathBuf};

use plugin_api::{Error, Result};
use rustls::{SupportedProtocolVersion, version};
use sql::postgresql::{Authorities, Mode, Rules, SYSTEM};
use tls::{Identity, Trust, Verification};
use tokio_postgres::config::{SslMode, SslNegotiation};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::{
    environment::Environment,
    error::unsupported,
    parameters::{Parameters, wrong},
};

/// The TLS settings of database connections over TCP.
pub(crate) struct Encryption {
    pub(crate) mode: SslMode,
    pub(crate) negotiation: SslNegotiation,
    pub(crate) connector: MakeRustlsConnect,
    guarantees: Guarantees,
}

/// The protections that TLS settings give.
#[derive(Clone, Copy)]
struct Guarantees {
    requires_tls: bool,
    verifies_chain: bool,
    verifies_name: bool,
    trusts_only_own_authorities: bool,
}

/// The check of the server's certificate that follows from `sslmode` and `sslrootcert`.
struct ServerCheck {
    /// The mode that applies with these authorities.
    mode: Mode,
    authorities: Authorities,
    verification: Verification,
}

impl ServerCheck {
    fn guarantees(&self) -> Guarantees {
        let verifies_chain = !matches!(self.verification, Verification::Off);
        Guarantees {
            requires_tls: self.mode.to_ssl_mode() == SslMode::Require,
            verifies_chain,
            verifies_name: matches!(self.verification, Verification::Full(_)),
            trusts_only_own_authorities: verifies_chain && self.authorities == Authorities::Own,
        }
    }
}

impl Encryption {
    /// Takes the parameters of TLS, and reads the files that they name. Without `uses_tcp`, the
    /// parameters have no effect, because PostgreSQL has no TLS on Unix sockets.
    pub(crate) fn take(
        parameters: &mut Parameters,
        environment: &Environment,
        uses_tcp: bool,
        warnings: &mut Vec<String>,
    ) -> Result<Self> {
        let authorities = parameters.take("sslrootcert");
        let mode = take_mode(parameters, authorities.as_deref(), warnings)?;
        let mode = if uses_tcp { mode } else { Some(Mode::Disable) };
        let has_certificate = authorities.is_some() || parameters.has("sslcert");
        let check = server_check(mode, authorities, has_certificate, environment, warnings)?;
        let guarantees = check.guarantees();
        refuse_revocation_lists(parameters, environment, guarantees, warnings)?;

        let identity = take_identity(parameters, environment, check.mode, warnings)?;
        let mut config =
            tls::client_config_of(&take_versions(parameters)?, check.verification, identity)
                .map_err(|error| Error::config(format!("TLS cannot be used: {error}")))?;
        config.enable_sni = parameters.take_number("sslsni")? != Some(0);

        let mode = check.mode.to_ssl_mode();
        let mut negotiation = SslNegotiation::Postgres;
        if parameters.take_choice("sslnegotiation", &["postgres", "direct"])? == Some("direct") {
            if mode == SslMode::Prefer {
                return Err(wrong("sslmode", "require or stronger with sslnegotiation=direct"));
            }
            negotiation = SslNegotiation::Direct;
            config.alpn_protocols = vec![b"postgresql".to_vec()];
        }

        Ok(Self { mode, negotiation, guarantees, connector: MakeRustlsConnect::new(config) })
    }

    /// Reports whether these settings lack a guarantee that `other` has.
    pub(crate) fn is_weaker_than(&self, other: &Self) -> bool {
        let own = self.guarantees;
        let other = other.guarantees;

        (other.requires_tls && !own.requires_tls)
            || (other.verifies_chain && !own.verifies_chain)
            || (other.verifies_name && !own.verifies_name)
            || (other.trusts_only_own_authorities && !own.trusts_only_own_authorities)
    }
}

/// Takes the parameters of revocation lists, which are not supported. They matter only if the
/// server's certificate is verified.
fn refuse_revocation_lists(
    parameters: &mut Parameters,
    environment: &Environment,
    guarantees: Guarantees,
    warnings: &mut Vec<String>,
) -> Result<()> {
    let file = parameters.take("sslcrl");
    let folder = parameters.take("sslcrldir");
    if !guarantees.verifies_chain {
        return Ok(());
    }

    if file.is_some() || folder.is_some() {
        let remedy = "name only the current certificate of the server in sslrootcert";
        return Err(unsupported("sslcrl or sslcrldir (PGSSLCRL, PGSSLCRLDIR)", remedy));
    }
    if let Some(path) = environment.home_file(".postgresql/root.crl") {
        warnings.push(format!("revoked certificates in {} are not refused", path.display()));
    }
    Ok(())
}

/// Takes `sslmode`, and warns if it does not fit `sslrootcert`.
fn take_mode(
    parameters: &mut Parameters,
    authorities: Option<&str>,
    warnings: &mut Vec<String>,
) -> Result<Option<Mode>> {
    // `requiressl=1` is libpq's older form of `sslmode=require`.
    let is_required = parameters.take("requiressl").is_some_and(|value| value.starts_with('1'));
    let mut name = parameters.take_choice("sslmode", &Mode::NAMES)?;
    if name.is_none() && is_required {
        name = Some("require");
    }

    match (name, authorities) {
        (None | Some("verify-full"), Some(SYSTEM)) => (),
        (Some(weak), Some(SYSTEM)) if weak != "disable" => warnings.push(format!(
            "sslrootcert=system needs a check of the host name, so verify-full replaces \
             sslmode={weak}; set sslmode=verify-full"
        )),
        (Some(weak @ ("disable" | "allow" | "prefer")), Some(_)) => warnings.push(format!(
            "sslrootcert has no effect with sslmode={weak}, and the database server is not \
             verified; set sslmode=verify-full"
        )),
        _ => (),
    }
    Ok(name.and_then(Mode::from_name))
}

/// Decides how the server's certificate is checked, and reads the authorities if they are needed.
/// `has_certificate` says that a parameter names a CA or a client certificate. The files in the home
/// folder do not count, because they may be meant for another program.
fn server_check(
    mode: Option<Mode>,
    authorities: Option<String>,
    has_certificate: bool,
    environment: &Environment,
    warnings: &mut Vec<String>,
) -> Result<ServerCheck> {
    let file = authorities.map(PathBuf::from);
    let (named, file) = match file.or_else(|| environment.home_file(".postgresql/root.crt")) {
        Some(file) if file == Path::new(SYSTEM) => (Authorities::System, None),
        Some(file) => (Authorities::Own, Some(file)),
        None => (Authorities::Unnamed, None),
    };
    let mode = mode.unwrap_or(Mode::implied(named, has_certificate));
    if mode == Mode::VerifyCa && named == Authorities::Unnamed {
        let warning = "sslmode=verify-ca without sslrootcert accepts every certificate of a public \
                       authority; set sslmode=verify-full";
        warnings.push(warning.to_owned());
    }

    // As in libpq, the named authorities can make the mode stricter.
    let mode = mode.effective(named, Rules::Libpq);
    let verification = mode.verification(|| read_trust(file.as_deref()))?;
    Ok(ServerCheck { mode, authorities: named, verification })
}

/// Reads the authorities in a file, or else those of the system.
fn read_trust(file: Option<&Path>) -> Result<Trust> {
    match file {
        Some(file) => Trust::from_file(file).map_err(|error| unusable("sslrootcert", file, &error)),
        None => Trust::system()
            .map_err(|error| Error::config(format!("sslrootcert names no file, and {error}"))),
    }
}

/// Takes the parameters of the client certificate. Reads its files if TLS is used.
fn take_identity(
    parameters: &mut Parameters,
    environment: &Environment,
    tls_mode: Mode,
    warnings: &mut Vec<String>,
) -> Result<Option<Identity>> {
    let certificate = parameters.take("sslcert").map(PathBuf::from);
    let key = parameters.take("sslkey").map(PathBuf::from);
    let passphrase = parameters.take("sslpassword");

    let mode = parameters.take_choice("sslcertmode", &["disable", "allow", "require"])?;
    if mode == Some("require") {
        let remedy = "set clientcert=verify-full in pg_hba.conf of the server";
        return Err(unsupported("sslcertmode=require (PGSSLCERTMODE)", remedy));
    }
    if tls_mode == Mode::Disable || mode == Some("disable") {
        return Ok(None);
    }

    let is_named = certificate.is_some() || key.is_some();
    let certificate = certificate.or_else(|| environment.home_file(".postgresql/postgresql.crt"));
    let key = key.or_else(|| environment.home_file(".postgresql/postgresql.key"));
    let (certificate, key) = match (certificate, key) {
        (Some(certificate), Some(key)) => (certificate, key),
        _ if !is_named => return Ok(None),
        _ => {
            return Err(Error::config(
                "\"connection_url\" must have both sslcert and sslkey, or none",
            ));
        }
    };

    match Identity::watch_files((certificate, key), passphrase, ["sslcert", "sslkey"], unusable) {
        // The files in the home folder may be meant for another program.
        Err(error) if !is_named => {
            warnings.push(format!("no client certificate is sent: {error}"));
            Ok(None)
        }
        result => result.map(Some),
    }
}

/// Takes the limits of the TLS version, and returns the supported versions between them.
fn take_versions(parameters: &mut Parameters) -> Result<Vec<&'static SupportedProtocolVersion>> {
    // The names are in alphabetical order, so they can be compared as text.
    let names = ["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"];
    let oldest = parameters.take_choice("ssl_min_protocol_version", &names)?.unwrap_or("TLSv1.2");
    let newest = parameters.take_choice("ssl_max_protocol_version", &names)?.unwrap_or("TLSv1.3");

    let all = [("TLSv1.3", &version::TLS13), ("TLSv1.2", &version::TLS12)].into_iter();
    let permitted = all.filter(|(name, _)| (oldest..=newest).contains(name));
    let versions: Vec<_> = permitted.map(|(_, version)| version).collect();
    if versions.is_empty() {
        let expected = "at least TLSv1.2, and not less than ssl_min_protocol_version";
        return Err(wrong("ssl_max_protocol_version", expected));
    }
    Ok(versions)
}

fn unusable(parameter: &str, file: &Path, error: &tls::Error) -> Error {
    Error::config(format!("cannot use the {parameter} {}: {error}", file.display()))
}
