//! Services that accept only one generation of credentials and certificates.

use std::{fs, path::Path};

use tempfile::TempDir;
use testkit::{authority::Authority, mysql, postgresql};

use super::{double::Double, volume::secret};

pub(super) enum Service {
    Https(Double),
    /// MariaDB, and the directory with its TLS files.
    Mysql(Box<mysql::Server>, TempDir),
    Postgresql(postgresql::Server),
}

impl Service {
    /// Starts the service for a provider with the words of its case.
    pub(super) fn start(provider: &str, pki: &Authority, words: &str) -> Self {
        match provider {
            "mysql" => {
                let directory = TempDir::new().unwrap();
                install(pki, 0, directory.path());
                let path = directory.path().display();
                let options = ["ca", "cert", "key"].map(|it| format!("--ssl-{it}={path}/{it}"));
                let options = options.each_ref().map(String::as_str);
                let server = mysql::Server::start(mysql::Flavor::Mariadb, &options).unwrap();
                server.sql("CREATE USER app REQUIRE X509; GRANT ALL ON *.* TO app").unwrap();
                Self::Mysql(Box::new(server), directory)
            }
            "postgresql" => {
                let rules =
                    "local all all trust\nhostssl all all all password clientcert=verify-ca";
                let tls = tls_files(pki, 0);
                let mut files = vec![("pg_hba.conf", rules)];
                files.extend(tls.iter().map(|(name, text)| (*name, text.as_str())));
                let settings =
                    ["ssl=on", "ssl_ca_file=ca", "ssl_cert_file=cert", "ssl_key_file=key"];
                let server = postgresql::Server::start_with(&files, &settings).unwrap();
                server.sql("CREATE USER app SUPERUSER").unwrap();
                Self::Postgresql(server)
            }
            _ => {
                let needs_certificate =
                    words.contains("client.crt") || words.contains("kubeconfig");
                Self::Https(Double::start(pki.clone(), needs_certificate))
            }
        }
    }

    pub(super) fn address(&self) -> String {
        match self {
            Self::Https(double) => double.address.clone(),
            Self::Mysql(server, _) => server.address(),
            Self::Postgresql(server) => server.address(),
        }
    }

    pub(super) fn accept_only(&self, pki: &Authority, generation: usize) {
        let secret = secret(generation);
        match self {
            Self::Https(double) => double.accept_only(generation),
            Self::Mysql(server, directory) => {
                install(pki, generation, directory.path());
                server.sql(&format!("FLUSH SSL; ALTER USER app IDENTIFIED BY '{secret}'")).unwrap();
            }
            Self::Postgresql(server) => {
                install(pki, generation, Path::new(&server.sql("SHOW data_directory").unwrap()));
                server.sql("SELECT pg_reload_conf()").unwrap();
                server.sql(&format!("ALTER USER app PASSWORD '{secret}'")).unwrap();
            }
        }
    }

    /// Fails unless the service accepts the credentials of a call.
    pub(super) async fn accepts(
        &self,
        call: impl Future<Output = Result<(), String>>,
    ) -> Result<(), String> {
        let Self::Https(double) = self else { return call.await };
        // The double has no data, so an accepted call may still fail.
        let before = double.accepted();
        let result = call.await;
        if double.accepted() > before { Ok(()) } else { Err(format!("not accepted: {result:?}")) }
    }
}

fn tls_files(pki: &Authority, generation: usize) -> [(&'static str, String); 3] {
    let read = |name, ending| pki.read(&format!("{name}{generation}.{ending}"));
    [("ca", read("ca", "pem")), ("cert", read("server", "pem")), ("key", read("server", "key"))]
}

fn install(pki: &Authority, generation: usize, directory: &Path) {
    for (name, text) in tls_files(pki, generation) {
        fs::write(directory.join(name), text).unwrap();
    }
}
