//! The other sources of libpq's connection parameters: environment variables, the service file,
//! the password file, and the certificates in the home folder.

use std::{
    io,
    path::{Path, PathBuf},
};

use plugin_api::{EnvironmentLookup, Error, Result};
use watched::Files;

use crate::parameters::Parameters;

/// Environment variables of libpq, with the parameters that they set.
const VARIABLES: [(&str, &str); 29] = [
    ("PGHOST", "host"),
    ("PGHOSTADDR", "hostaddr"),
    ("PGPORT", "port"),
    ("PGDATABASE", "dbname"),
    ("PGUSER", "user"),
    ("PGPASSWORD", "password"),
    ("PGPASSFILE", "passfile"),
    ("PGOPTIONS", "options"),
    ("PGAPPNAME", "application_name"),
    ("PGCONNECT_TIMEOUT", "connect_timeout"),
    ("PGTARGETSESSIONATTRS", "target_session_attrs"),
    ("PGLOADBALANCEHOSTS", "load_balance_hosts"),
    ("PGCHANNELBINDING", "channel_binding"),
    ("PGREQUIREAUTH", "require_auth"),
    ("PGREQUIREPEER", "requirepeer"),
    ("PGGSSENCMODE", "gssencmode"),
    ("PGREQUIRESSL", "requiressl"),
    ("PGSSLMODE", "sslmode"),
    ("PGSSLNEGOTIATION", "sslnegotiation"),
    ("PGSSLROOTCERT", "sslrootcert"),
    ("PGSSLCERT", "sslcert"),
    ("PGSSLKEY", "sslkey"),
    ("PGSSLPASSWORD", "sslpassword"),
    ("PGSSLCERTMODE", "sslcertmode"),
    ("PGSSLCRL", "sslcrl"),
    ("PGSSLCRLDIR", "sslcrldir"),
    ("PGSSLSNI", "sslsni"),
    ("PGSSLMINPROTOCOLVERSION", "ssl_min_protocol_version"),
    ("PGSSLMAXPROTOCOLVERSION", "ssl_max_protocol_version"),
];
/// Maximum size of a service file or a password file.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The environment variables of the server.
#[derive(Clone)]
pub(crate) struct Environment(pub(crate) EnvironmentLookup);

impl Environment {
    /// Returns an environment variable, unless it is empty.
    pub(crate) fn get(&self, name: &str) -> Option<String> {
        (self.0)(name).filter(|value| !value.is_empty())
    }

    /// Returns the path of a file in the home folder, if the file exists.
    pub(crate) fn home_file(&self, name: &str) -> Option<PathBuf> {
        Some(Path::new(&self.get("HOME")?).join(name)).filter(|path| path.is_file())
    }

    /// Adds missing parameters from the service file, and then from the environment variables.
    pub(crate) fn complete(&self, parameters: &mut Parameters) -> Result<()> {
        let file = parameters.take("servicefile").or_else(|| self.get("PGSERVICEFILE"));
        if let Some(service) = parameters.take("service").or_else(|| self.get("PGSERVICE")) {
            self.add_service(&service, file, parameters)?;
        }

        for (variable, name) in VARIABLES {
            if let Some(value) = self.get(variable) {
                parameters.set_default(name, value);
            }
        }
        Ok(())
    }

    /// Adds the parameters of the section `[service]` in the first service file that has it.
    fn add_service(
        &self,
        service: &str,
        file: Option<String>,
        parameters: &mut Parameters,
    ) -> Result<()> {
        let own = file.map(PathBuf::from).or_else(|| self.home_file(".pg_service.conf"));
        let folder = self.get("PGSYSCONFDIR").unwrap_or_else(|| "/etc/postgresql-common".into());
        let system = Some(Path::new(&folder).join("pg_service.conf")).filter(|path| path.is_file());

        let heading = format!("[{service}]");
        for path in own.into_iter().chain(system) {
            let text = read(&mut Files::default(), &path).map_err(|error| {
                Error::config(format!("cannot read the service file {}: {error}", path.display()))
            })?;
            let mut lines = text.lines().map(str::trim);
            if !lines.any(|line| line == heading) {
                continue;
            }

            let section = lines.take_while(|line| !line.starts_with('['));
            for line in section.filter(|line| !line.is_empty() && !line.starts_with('#')) {
                let Some((name, value)) = line.split_once('=') else {
                    let path = path.display();
                    return Err(Error::config(format!(
                        "a line of {heading} in {path} is not NAME=VALUE; correct it"
                    )));
                };
                parameters.set_default(name.trim(), value.trim());
            }
            return Ok(());
        }

        Err(Error::config(format!(
            "no service file has the section {heading}; name the file with PGSERVICEFILE, or \
             remove PGSERVICE and the parameter service of \"connection_url\""
        )))
    }
}

/// Reads a service file or a password file.
pub(crate) fn read(files: &mut Files, path: &Path) -> io::Result<String> {
    let content = files.read(path, FILE_BYTES_MAX)?;
    Ok(plugin_api::text::decode(&content)?.into_owned())
}

/// Returns the password of the first line in a password file that matches host, port, database and
/// user. In these four fields, `*` matches every value.
pub(crate) fn find_password(file: &str, wanted: [&str; 4]) -> Option<String> {
    file.lines().filter(|line| !line.starts_with('#')).find_map(|line| {
        let fields = fields(line);
        let matches = fields.iter().zip(wanted).all(|(field, it)| field == "*" || field == it);
        if matches { fields.into_iter().nth(wanted.len()) } else { None }
    })
}

/// Splits a line of a password file at each `:` without a backslash before it.
fn fields(line: &str) -> Vec<String> {
    let mut fields = Vec::new();
    let mut field = String::new();

    let mut letters = line.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => field.push(letters.next().unwrap_or(letter)),
            ':' => fields.push(std::mem::take(&mut field)),
            _ => field.push(letter),
        }
    }
    fields.push(field);
    fields
}
