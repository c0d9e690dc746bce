//! A PostgreSQL database that is the storage backend of a site.

use std::{path::PathBuf, process::Command};

use conformance::Random;
use tempfile::TempDir;
use testkit::postgresql;

use super::{node::outcome, replace_file, until};

/// A database with its own user, whose password the nodes read from a file.
pub(super) struct Store {
    /// The name of the database and of its user.
    name: String,
    address: String,
    folder: TempDir,
}

impl Store {
    pub(super) fn create(server: &postgresql::Server, random: &mut Random) -> Self {
        let name = format!("store_{:x}", random.next_u64());
        server.sql(&format!("CREATE ROLE {name} LOGIN PASSWORD 'first'")).unwrap();
        server.sql(&format!("CREATE DATABASE {name} OWNER {name}")).unwrap();
        let store = Self { name, address: server.address(), folder: TempDir::new().unwrap() };
        store.publish_password("first");
        store
    }

    pub(super) fn url(&self) -> String {
        let (Self { name, address, .. }, file) = (self, self.password_file());
        format!("postgresql://{name}@{address}/{name}?sslmode=disable&passfile={}", file.display())
    }

    /// Returns the flag of `operator setup` with the URL.
    pub(super) fn flag(&self) -> String {
        format!("-storage-setting=connection_url={}", self.url())
    }

    fn password_file(&self) -> PathBuf {
        self.folder.path().join("pgpass")
    }

    pub(super) fn publish_password(&self, password: &str) {
        replace_file(&self.password_file(), &format!("*:*:*:*:{password}\n"));
    }

    /// Changes the password in the database only.
    pub(super) fn change_password(&self, server: &postgresql::Server, password: &str) {
        server.sql(&format!("ALTER ROLE {} PASSWORD '{password}'", self.name)).unwrap();
    }

    pub(super) fn close_sessions(&self, server: &postgresql::Server) {
        let sessions = format!("pg_stat_activity WHERE usename = '{}'", self.name);
        server.sql(&format!("SELECT pg_terminate_backend(pid) FROM {sessions}")).unwrap();
    }

    /// Saves a dump. If it lacks the HA lock, its restore does not cause a failover.
    pub(super) fn dump(&self, with_lock: bool) {
        let mut dump = self.command("pg_dump");
        dump.arg("--clean").args((!with_lock).then_some("--exclude-table=openbao_ha_locks"));
        outcome(dump).unwrap();
    }

    /// Restores the dump in one transaction, which is retried after a deadlock with a node.
    pub(super) fn restore(&self) {
        until(|| {
            let mut restore = self.command("psql");
            restore.args(["--no-psqlrc", "--single-transaction", "--set=ON_ERROR_STOP=1"]);
            outcome(restore)
        });
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(postgresql::program(program).unwrap());
        command.env_clear().args(["--no-password", "--dbname", &self.url()]);
        command.arg("--file").arg(self.folder.path().join("dump.sql"));
        command
    }
}
