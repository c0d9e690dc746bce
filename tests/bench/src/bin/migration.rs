//! Measures `operator migrate` from PostgreSQL to Raft, and the same command of another server.
//!
//! Both programs read the same table, whose rows have random values. A migration decrypts nothing,
//! so it cannot tell them from real data.

use std::{fs, io::Write as _, path::Path, process::Command, time::Duration};

use bench::{
    Args, Error, HttpTarget, Result,
    process::{ServerProcess, Signal, free_address, resident},
};
use testkit::postgresql;
use tokio::time::{Instant, sleep};

/// The table that both programs accept. Only Vault needs the index, and only Strongroom the version.
const TABLE: &str = "
    CREATE TABLE entries (
        parent_path text COLLATE \"C\" NOT NULL, path text COLLATE \"C\", key text COLLATE \"C\",
        value bytea, version bytea NOT NULL DEFAULT uuid_send(gen_random_uuid()),
        PRIMARY KEY (path, key)
    );
    CREATE INDEX ON entries (parent_path);
    INSERT INTO entries VALUES ('/', '/core/', 'keyring', 'keys');";

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let args = Args::parse(&["binary", "peer", "entries", "per-folder"])?;
    let programs = [Some(args.required("binary")?), args.text("peer")];
    let entries: u32 = args.number("entries", 1_000_000)?;
    let per_folder = args.number("per-folder", 1_000_u32)?.max(1);
    let folder = tempfile::tempdir().map_err(Error::io("making a folder"))?;
    let (mut database, url) = start_database(folder.path()).await?;
    let measured = async {
        fill(&url, entries, per_folder).await?;
        print(&format!("{entries} entries of 256 bytes, {per_folder} in each folder\n"))?;
        print("| program | seconds | entries per second | most memory (MiB) |\n|---|--:|--:|--:|")?;
        for program in programs.into_iter().flatten() {
            let (seconds, memory) = migrate(program, &url).await?;
            open_source(&url).await?;
            let rate = f64::from(entries) / seconds;
            let program = Path::new(program).file_name().unwrap_or_default().display();
            print(&format!("| {program} | {seconds:.1} | {rate:.0} | {memory:.0} |"))?;
        }
        Ok(())
    };
    let measured = measured.await;
    database.end(Signal::QUIT)?;
    measured
}

fn print(line: &str) -> Result<()> {
    writeln!(std::io::stdout(), "{line}").map_err(Error::io("writing"))
}

async fn start_database(folder: &Path) -> Result<(ServerProcess, String)> {
    postgresql::create(folder, &["--username=postgres", "--auth=trust"])
        .map_err(Error::io("creating a database"))?;
    let address = free_address()?;
    let server =
        postgresql::server(folder, address.port()).map_err(Error::io("starting PostgreSQL"))?;
    let target = HttpTarget { address, ca: None };
    let process = ServerProcess::start(server, target, &folder.join("log")).await?;
    for _ in 0..600 {
        if postgresql::is_ready(address.port()).map_err(Error::io("asking PostgreSQL"))? {
            return Ok((
                process,
                format!("postgres://postgres@{address}/postgres?sslmode=disable"),
            ));
        }
        sleep(Duration::from_millis(100)).await;
    }
    Err(process.failure("PostgreSQL did not start"))
}

async fn connect(url: &str) -> Result<tokio_postgres::Client> {
    let connected = tokio_postgres::connect(url, tokio_postgres::NoTls).await;
    let (client, connection) = connected.map_err(Error::unexpected)?;
    tokio::spawn(connection);
    Ok(client)
}

/// Removes the marker with which Strongroom closes its source, so that the next program can copy it.
async fn open_source(url: &str) -> Result<()> {
    let statement = "DELETE FROM entries WHERE path = '/core/' AND key = 'migration-state'";
    connect(url).await?.batch_execute(statement).await.map_err(Error::unexpected)
}

async fn fill(url: &str, entries: u32, per_folder: u32) -> Result<()> {
    let client = connect(url).await?;
    let value = ["a", "b", "c", "d"].map(|part| format!("sha512(('{part}' || n)::bytea)"));
    let rows = format!(
        "INSERT INTO entries SELECT '/logical/', '/logical/' || md5((n / {per_folder})::text) || '/',
         md5(n::text), {} FROM generate_series(0, {entries} - 1) AS n",
        value.join(" || ")
    );
    for statement in [TABLE, &rows, "VACUUM ANALYZE", "CHECKPOINT"] {
        client.batch_execute(statement).await.map_err(Error::unexpected)?;
    }
    Ok(())
}

/// Runs the migration of a program. Returns its duration in seconds, and its most memory in MiB.
async fn migrate(program: &str, url: &str) -> Result<(f64, f64)> {
    let folder = tempfile::tempdir().map_err(Error::io("making a folder"))?;
    let config = format!(
        "storage_source \"postgresql\" {{\n connection_url = \"{url}\"\n table = \"entries\"\n}}\n\
         storage_destination \"raft\" {{\n path = \".\"\n node_id = \"one\"\n}}\n\
         cluster_addr = \"https://{}\"\n",
        free_address()?
    );
    fs::write(folder.path().join("migrate.hcl"), config).map_err(Error::io("writing a file"))?;
    let log = folder.path().join("log");
    let file = fs::File::create(&log).map_err(Error::io("making a log file"))?;
    let copy = file.try_clone().map_err(Error::io("making a log file"))?;
    let program = fs::canonicalize(program).map_err(Error::io("finding a program"))?;
    let mut command = Command::new(program);
    // At the default level, Vault logs each key.
    command.args(["operator", "migrate", "-config=migrate.hcl", "-log-level=warn"]);
    command.env_clear().current_dir(folder.path()).stdout(file).stderr(copy);
    let (start, mut memory) = (Instant::now(), 0.0_f64);
    let mut child = command.spawn().map_err(Error::io("starting a migration"))?;
    loop {
        match child.try_wait().map_err(Error::io("waiting for a migration"))? {
            Some(status) if status.success() => return Ok((start.elapsed().as_secs_f64(), memory)),
            Some(_) => return Err(Error::Unexpected(fs::read_to_string(log).unwrap_or_default())),
            None => memory = memory.max(resident(child.id()).unwrap_or_default()),
        }
        sleep(Duration::from_millis(50)).await;
    }
}
