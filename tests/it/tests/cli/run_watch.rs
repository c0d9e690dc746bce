//! Tests of `run` with a login, `-wait` and `-watch`.

use std::{
    fs::{self, File},
    io::Write,
    os::unix::process::ExitStatusExt,
    path::Path,
    process::{Command, ExitStatus, Stdio},
};

use client::Client;
use serde_json::{Value, json};
use testkit::{poll, postgresql};

use super::{Terminal, fails, ok};
use crate::{
    database_engine::connect,
    page::{self, Page},
    support::{FILE, KillOnDrop, TestServer, binary, create_token, isolated, mount_kv},
};

const LOGIN: &str = "-method=approle -login role_id=@role-id -login secret_id=@secret-id";
const WATCH: &str = "-watch -interval=1s -path=kv/app";

/// A program that records its starts, signals and ends in the file `events`.
const PROGRAM: &str = r#"
for name in HUP INT QUIT USR1; do trap "echo $name >>events" $name; done
trap 'echo "stopping $A" >>events; while [ -e slow ]; do sleep 0.1; done; echo "end $A" >>events; exit 7' TERM
echo $$ >program; echo $PPID >parent; env >variables
echo "start $A" >>events
while :; do sleep 0.1; done
"#;

/// A server with the secret `kv/app` and the AppRole `app`, and a folder with the role's files.
struct World {
    server: TestServer,
    root: Client,
    terminal: Terminal,
}

impl World {
    async fn new(role: Value) -> Self {
        let (server, root) = TestServer::dev().await;
        Self::on(server, root, role).await
    }

    async fn on(server: TestServer, root: Client, role: Value) -> Self {
        mount_kv(&root).await;
        let terminal = Terminal::new(&server.url(), "");
        let world = Self { server, root, terminal };
        world.set("1").await;
        world.allow("read").await;
        world.write("sys/auth/approle", json!({"type": "approle"})).await;

        let mut role = role;
        role["token_policies"] = json!(["app"]);
        role["role_id"] = json!("app");
        world.write("auth/approle/role/app", role).await;
        world.terminal.write("role-id", "\u{feff}app\r\n");
        world.terminal.write("program.sh", PROGRAM);
        world.new_secret_id().await;
        world
    }

    async fn write(&self, path: &str, body: Value) -> Value {
        self.root.write(path, &body).await.unwrap().data().cloned().unwrap_or_default()
    }

    async fn set(&self, value: &str) {
        self.write("kv/app", json!({"A": value})).await;
    }

    async fn allow(&self, capability: &str) {
        let policy = format!(r#"path "kv/*" {{ capabilities = ["{capability}"] }}"#);
        self.write("sys/policies/acl/app", json!({"policy": policy})).await;
    }

    async fn new_secret_id(&self) {
        let data = self.write("auth/approle/role/app/secret-id", json!({})).await;
        self.terminal.write("new", data["secret_id"].as_str().unwrap());
        let home = self.terminal.home.path();
        fs::rename(home.join("new"), home.join("secret-id")).unwrap();
    }

    /// Returns the number of service tokens besides the root token.
    async fn tokens(&self) -> usize {
        self.root.list("auth/token/accessors").await.unwrap().len() - 1
    }

    /// Starts `run` with the test program. `wrapper` is a command that starts `run`.
    fn start(&self, wrapper: &[&str], flags: &str) -> KillOnDrop {
        // The tests may run as a background job, which ignores SIGINT.
        let mut command = isolated("env");
        command.arg("--default-signal").args(wrapper).arg(binary()).arg("run");
        command.args(flags.split(' ')).args(["--", "sh", "program.sh"]);
        command.env("VAULT_ADDR", self.server.url()).env("VAULT_MAX_RETRIES", "0");

        let home = self.terminal.home.path();
        self.terminal.write("events", "");
        command.env("HOME", home).current_dir(home).stdin(Stdio::piped()).stdout(Stdio::null());
        KillOnDrop(command.stderr(File::create(home.join("log")).unwrap()).spawn().unwrap())
    }

    fn file(&self, name: &str) -> String {
        fs::read_to_string(self.terminal.home.path().join(name)).unwrap_or_default()
    }

    /// Waits until a file has a text `count` times.
    #[track_caller]
    fn wait(&self, name: &str, text: &str, count: usize) {
        poll::retry(|| match self.file(name).matches(text).count() >= count {
            true => Ok(()),
            false => Err(format!("no {text:?}\n{}\n{}", self.file("events"), self.file("log"))),
        });
    }

    #[track_caller]
    fn event(&self, text: &str) {
        self.wait("events", &format!("{text}\n"), 1);
    }

    #[track_caller]
    fn logged(&self, text: &str) {
        self.wait("log", text, 1);
    }
}

fn signal(name: &str, process: impl ToString) {
    let status = Command::new("kill").args(["-s", name, process.to_string().trim()]).status();
    assert!(status.unwrap().success());
}

fn ended(run: &mut KillOnDrop) -> ExitStatus {
    poll::eventually("run ends", || run.0.try_wait().unwrap())
}

/// Returns the state of a process, such as `T` for a stopped one. A missing process has `Z`.
fn state(process: &str) -> char {
    let text = fs::read_to_string(format!("/proc/{}/stat", process.trim())).unwrap_or_default();
    text.rsplit_once(") ").and_then(|(_, rest)| rest.chars().next()).unwrap_or('Z')
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_leaves_a_token_only_if_the_program_needs_it() {
    let world = World::new(json!({})).await;
    let terminal = &world.terminal;
    let line = format!("VAULT_SECRET_ID=private run {LOGIN} -wrap-ttl=1m -path=kv/app env");
    let output = terminal.run(&line, "");
    let printed = String::from_utf8(output.stdout).unwrap();
    assert!(printed.contains("A=1\n") && output.stderr.is_empty(), "{printed}");
    assert!(!printed.contains("TOKEN") && !printed.contains("private"), "{printed}");
    assert!(!terminal.home.path().join(".vault-token").exists());

    for (rest, code) in [
        ("-path=kv/none true", 2),
        ("-path=kv/app -pass-token ./missing", 127),
        ("-path=kv/app -watch ./missing", 127),
        ("-path=kv/app -watch false", 1),
    ] {
        assert_eq!(terminal.run(&format!("run {LOGIN} {rest}"), "").status.code(), Some(code));
    }
    assert_eq!(world.tokens().await, 0);

    let token =
        terminal.output(&format!("run {LOGIN} -path=kv/app -pass-token printenv BAO_TOKEN"));
    terminal.write("token", &token);
    terminal.output("run -method=token -login token=@token -path=kv/app true");
    assert!(world.server.client(Some(&token)).read("kv/app").await.is_ok());

    world.write("sys/auth/people", json!({"type": "userpass"})).await;
    world.write("auth/people/users/me", json!({"password": "pw", "token_policies": "app"})).await;
    terminal.check(&[
        ok(
            "run -method=userpass -login mount=people -login username=me -path=kv/app env",
            &["A=1"],
        )
        .stdin("pw\n"),
        fails(1, "run -method=userpass -login username=me -watch -path=kv/app env", &["=@FILE"]),
        fails(1, "run -method=jwt -login jwt=- -wait=1s -path=kv/app env", &["regular file"]),
        fails(1, "run -method=jwt -login jwt=@/dev/stdin -watch -path=kv/app env", &["regular"]),
        fails(1, "run -method=jwt -login jwt=x -watch -path=kv/app env", &["process list"]),
        fails(1, "run -method= -path=kv/app env", &["Unknown auth method"]),
        fails(1, "run -login role=a -path=kv/app env", &["needs -method"]),
        fails(1, "run -interval=1s -path=kv/app env", &["need -watch"]),
        fails(1, "run -watch -interval=0 -path=kv/app env", &["at least 1s"]),
        fails(1, "run -wait=999d -path=kv/app env", &["at most 365d"]),
        // A rejected login is no reason to wait.
        fails(2, "run -method=approle -login role_id=x -wait=1h -path=kv/app env", &["400"]),
    ]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dynamic_secret_keeps_its_lease_and_cannot_be_watched() {
    let world = World::new(json!({})).await;
    let database = postgresql::Server::start().unwrap();
    connect(&world.root, &database).await;
    let creation = r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'"#;
    world
        .write("database/roles/app", json!({"db_name": "db", "creation_statements": creation}))
        .await;
    let policy = json!({"policy": r#"path "database/*" { capabilities = ["read"] }"#});
    world.write("sys/policies/acl/app", policy).await;

    let line = format!("run {LOGIN} -path=database/creds/app");
    let output = world.terminal.run(&format!("{line} -watch true"), "");
    assert!(String::from_utf8_lossy(&output.stderr).contains("not a KV secret"), "{output:?}");
    assert_eq!(world.tokens().await, 0);

    let printed = world.terminal.output(&format!("{line} printenv username password"));
    let (user, password) = printed.trim().split_once('\n').unwrap();
    assert!(database.accepts(user, password));
    assert_eq!(world.tokens().await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_usable_change_restarts_the_program() {
    let world = World::new(json!({})).await;
    // With this stack size, Linux allows an environment of 768 KiB.
    let limited = ["sh", "-c", "ulimit -s 3072; exec \"$@\"", "sh"];
    let mut run = world.start(&limited, &format!("{LOGIN} {WATCH}"));
    world.event("start 1");

    world.root.delete("kv/app").await.unwrap();
    world.logged("No value found");
    world.write("kv/app", json!({"A": "2", "PATH": "/"})).await;
    world.logged("PATH controls");
    world.allow("list").await;
    world.logged("permission denied");
    world.set("1").await;
    world.allow("read").await;
    world.logged("Watching again");
    let large = (0..9).map(|number| (format!("K{number}"), json!("x".repeat(100_000))));
    world.write("kv/app", Value::Object(large.collect())).await;
    world.logged("argument list too long");

    world.set("2").await;
    world.event("start 2");
    signal("HUP", run.0.id());
    world.event("HUP");
    assert_eq!(world.tokens().await, 1);

    // SIGINT cancels a restart that has begun.
    world.terminal.write("slow", "");
    world.set("3").await;
    world.event("stopping 2");
    signal("INT", run.0.id());
    world.event("INT");
    fs::remove_file(world.terminal.home.path().join("slow")).unwrap();
    assert_eq!(ended(&mut run).code(), Some(7));
    let expected = "start 1\nstopping 1\nend 1\nstart 2\nHUP\nstopping 2\nINT\nend 2\n";
    assert_eq!(world.file("events"), expected);
    assert_eq!(world.tokens().await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_does_not_restart_a_program_that_was_asked_to_end() {
    let world = World::new(json!({})).await;
    for name in ["INT", "QUIT"] {
        world.set("1").await;
        let mut run = world.start(&[], &format!("{LOGIN} {WATCH}"));
        world.event("start 1");
        signal(name, run.0.id());
        world.event(name);

        world.set("2").await;
        world.logged("is not restarted");
        signal("TERM", world.file("program"));
        assert_eq!(ended(&mut run).code(), Some(7));
        assert_eq!(world.file("events"), format!("start 1\n{name}\nstopping 1\nend 1\n"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_process_outlives_a_restart_and_no_program_outlives_run() {
    let world = World::new(json!({})).await;
    // The shell ends at SIGTERM, and leaves a server that ignores the signal.
    let server = "trap '' TERM; flock -n lock sh -c 'echo start $A >>events; exec cat' <&3 || echo two >>events";
    world.terminal.write("server.sh", server);
    world.terminal.write("program.sh", "exec 3<&0; echo $$ >program; setsid sh server.sh & wait");
    let job = ["sh", "-c", "exec 3<&0; cat <&3 & echo $! >job; exec \"$@\"", "sh"];
    let mut run = world.start(&job, &format!("{LOGIN} {WATCH} -stop-timeout=1s"));
    world.event("start 1");
    world.set("2").await;
    world.event("start 2");
    world.logged("Killing process");
    assert_eq!(world.file("events"), "start 1\nstart 2\n");
    assert_ne!(state(&world.file("job")), 'Z', "a job of the calling script keeps running");

    run.0.kill().unwrap();
    poll::block_until("the program ends", || state(&world.file("program")) == 'Z');
}

#[tokio::test(flavor = "multi_thread")]
async fn signals_reach_the_program_once_and_its_death_is_passed_on() {
    let world = World::new(json!({})).await;
    let flags = format!("{LOGIN} {WATCH}");
    let mut run = world.start(&["nohup"], &flags);
    world.event("start 1");
    signal("HUP", world.file("program"));
    signal("INT", run.0.id());
    world.event("INT");
    signal("USR2", run.0.id());
    assert_eq!(ended(&mut run).signal(), Some(12));
    assert_eq!(world.file("events"), "start 1\nINT\n");

    let terminal = ["python3", "-c", "import pty, sys; pty.spawn(sys.argv[1:])"];
    let mut python = world.start(&terminal, &flags);
    world.event("start 1");
    // While `run` is stopped, a second SIGINT cannot merge with the terminal's.
    let run = world.file("parent");
    signal("STOP", &run);
    poll::block_until("run is stopped", || state(&run) == 'T');
    python.0.stdin.as_ref().unwrap().write_all(b"\x03").unwrap();
    world.event("INT");
    signal("CONT", &run);
    signal("USR1", &run);
    world.event("USR1");
    signal("TERM", &run);
    ended(&mut python);
    assert_eq!(world.file("events"), "start 1\nINT\nUSR1\nstopping 1\nend 1\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn run_works_as_the_first_process_of_a_container() {
    let container = ["unshare", "--map-root-user", "--pid", "--kill-child", "--mount-proc"];
    let probe = Command::new("env").args(container).arg("true").output().unwrap();
    if !probe.status.success() {
        return testkit::skip("needs user and PID namespaces");
    }
    let only_child = |id: &str| {
        let id = id.trim();
        fs::read_to_string(format!("/proc/{id}/task/{id}/children")).unwrap()
    };

    let mut world = World::new(json!({})).await;
    let orphan =
        "(sleep 0.1 & echo $! >orphan); while [ -e /proc/$(cat orphan) ]; do sleep 0.1; done";
    world.terminal.write("program.sh", format!("{orphan}\n{PROGRAM}"));
    let mut unshare = world.start(&container, &format!("{LOGIN} {WATCH}"));
    world.event("start 1");
    assert_eq!(world.file("parent"), "1\n");
    world.set("2").await;
    world.event("start 2");
    signal("USR2", only_child(&unshare.0.id().to_string()));
    assert_eq!(ended(&mut unshare).code(), Some(128 + 12));

    world.server.stop();
    let mut unshare = world.start(&container, &format!("{LOGIN} -wait=1h -path=kv/app"));
    world.logged("Waiting for the server");
    signal("TERM", only_child(&unshare.0.id().to_string()));
    assert_eq!(ended(&mut unshare).code(), Some(128 + 15));
}

#[tokio::test(flavor = "multi_thread")]
async fn run_waits_for_the_server_and_outlasts_an_outage() {
    let (server, root, keys) = TestServer::unsealed(FILE).await;
    let mut world = World::on(server, root, json!({"secret_id_num_uses": 1})).await;
    world.server.stop();
    let late = world.terminal.run(&format!("run {LOGIN} -wait=1s -path=kv/app true"), "");
    assert_eq!(late.status.code(), Some(2));

    let mut run = world.start(&[], &format!("{LOGIN} {WATCH} -wait=1h"));
    world.logged("Waiting for the server");
    world.server.start_again().await;
    world.logged("sealed");
    world.server.unseal(&keys).await;
    world.event("start 1");

    world.server.kill_and_restart().await;
    world.logged("keeps running");
    world.server.unseal(&keys).await;
    world.logged("Watching again");
    world.set("2").await;
    world.event("start 2");

    // A server that hangs delays neither a signal nor the end.
    world.server.suspend().await;
    signal("TERM", run.0.id());
    assert_eq!(ended(&mut run).code(), Some(7));
    assert_eq!(world.file("events"), "start 1\nstopping 1\nend 1\nstart 2\nstopping 2\nend 2\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_spent_secret_id_is_tried_once_and_a_new_one_is_read() {
    let world = World::new(json!({"secret_id_num_uses": 1})).await;
    // A second failed login would lock the role out.
    let lockout = json!({"user_lockout_config": {"lockout_threshold": "2"}});
    world.write("sys/auth/approle/tune", lockout).await;
    let _run = world.start(&[], &format!("{LOGIN} {WATCH}"));
    world.event("start 1");

    world.write("sys/leases/revoke-prefix/auth/approle", json!({})).await;
    world.logged("Error authenticating");
    world.set("2").await;
    // Nothing shows a login that is left out, so the test lets three polls pass.
    tokio::time::sleep(std::time::Duration::from_secs(3)).await;
    assert_eq!(world.file("events"), "start 1\n");
    world.new_secret_id().await;
    world.event("start 2");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_is_replaced_before_its_end() {
    for role in [
        json!({"token_ttl": 4, "token_max_ttl": 7}),
        json!({"token_ttl": 4, "token_type": "batch"}),
    ] {
        let world = World::new(role).await;
        // The interval is too long to notice an expired token.
        let _run =
            world.start(&[], &format!("{LOGIN} -watch -interval=1h -path=kv/app -pass-token"));
        world.event("start 1");
        let first = world.file("variables");
        world.wait("events", "start 1", 2);
        assert_ne!(world.file("variables"), first);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_token_of_the_caller_is_renewed_and_reread_but_not_revoked() {
    let world = World::new(json!({})).await;
    let token = create_token(&world.root, json!({"policies": ["app"], "ttl": "20s"})).await;
    world.terminal.write(".vault-token", &token);
    let mut run = world.start(&[], WATCH);
    world.event("start 1");
    poll::until("the token is renewed", async || {
        let data = world.write("auth/token/lookup", json!({"token": token})).await;
        data["last_renewal_time"].is_number()
    })
    .await;

    world.write("auth/token/revoke", json!({"token": token})).await;
    world.logged("keeps running");
    world
        .terminal
        .write(".vault-token", create_token(&world.root, json!({"policies": ["app"]})).await);
    world.set("2").await;
    world.event("start 2");
    signal("TERM", run.0.id());
    ended(&mut run);
    assert_eq!(world.tokens().await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_login_of_the_manual_works() {
    let (server, _) = TestServer::dev().await;
    let access = Page::read("docs/integrate/applications.md").steps("Give the application access");
    let login = Page::read("docs/integrate/run.md").steps("Log in without a stored token");
    page::run(&[access, login].concat(), &server);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_of_the_systemd_unit_starts_the_program() {
    let world = World::new(json!({})).await;
    let home = world.terminal.home.path();
    let unit = Page::read("docs/integrate/run.md").code("Run a systemd service", "ini");
    let unit = unit.replace("/usr/bin/strongroom", &binary().display().to_string());
    let unit = unit.replace("/usr/local/bin/app", "/usr/bin/env").replace("secret/app", "kv/app");

    let joined =
        unit.replace("\\\n", " ").replace("${CREDENTIALS_DIRECTORY}", &home.display().to_string());
    let line = joined.lines().find_map(|line| line.strip_prefix("ExecStart=")).unwrap();
    assert!(world.terminal.output(line.split_once(' ').unwrap().1).contains("A=1\n"));

    if !Path::new("/usr/bin/systemd-analyze").exists() {
        return testkit::skip("needs systemd-analyze");
    }
    world.terminal.write("app.service", unit);
    let mut verify = Command::new("systemd-analyze");
    let output = verify.arg("verify").arg(home.join("app.service")).output().unwrap();
    let problems = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && !problems.contains("app.service"), "{output:?}");
}
