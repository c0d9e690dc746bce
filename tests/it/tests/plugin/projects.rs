//! Test helpers that create and build plugin projects, and run `strongroom plugin`.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::{Command, Output},
};

use conformance::free_port;
use serde_json::Value;
use tempfile::TempDir;
use testkit::{build, etcd, poll};

use crate::support::{TestServer, binary, isolated, repository};

/// A temporary folder for plugin projects.
pub(crate) struct Projects {
    folder: TempDir,
    /// Whether projects in Rust are built with the optimisation of their `Cargo.toml`.
    is_optimised: bool,
    /// The program that creates and builds the projects.
    program: PathBuf,
}

/// A service that `plugin test` can kill and start with shell commands. It is killed on drop.
pub(crate) struct Service {
    pub(super) address: String,
    kill: String,
    start: String,
    _folder: TempDir,
}

impl Service {
    /// Starts etcd, and waits until it has a leader.
    pub(crate) fn etcd() -> Self {
        let (folder, [port, peer]) =
            (TempDir::new().unwrap(), [(); 2].map(|()| free_port().unwrap()));
        let (address, id) = (format!("127.0.0.1:{port}"), folder.path().join("pid"));
        let arguments = etcd::arguments(
            &folder.path().join("data"),
            &format!("http://{address}"),
            peer,
            &[peer],
        );
        let start =
            format!("etcd {} </dev/null >/dev/null 2>&1 & echo $! >{id:?}", arguments.join(" "));
        // Without the file, no later signal can reach another process with the same ID.
        let kill = format!("id=$(cat {id:?}) && rm {id:?} && kill -KILL $id");
        let service = Self { address, kill, start, _folder: folder };
        assert!(Command::new("sh").args(["-c", &service.start]).status().unwrap().success());
        poll::block_until("the start of etcd", || etcd::is_healthy(port).unwrap_or(false));
        service
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        drop(Command::new("sh").args(["-c", &self.kill]).output());
    }
}

/// Result of a finished `strongroom plugin` command.
pub(super) struct CommandOutput {
    pub(super) code: i32,
    pub(super) out: String,
    pub(super) err: String,
}

impl Projects {
    pub(crate) fn new() -> Self {
        Self { folder: TempDir::new().unwrap(), is_optimised: false, program: binary() }
    }

    /// Creates a folder whose projects belong to another program, such as that of an earlier release.
    pub(super) fn of(program: PathBuf) -> Self {
        Self { program, ..Self::new() }
    }

    /// Creates a folder whose projects in Rust are built as for a user: with optimisation, LTO and
    /// their own copy of the SDK.
    pub(super) fn optimised() -> Self {
        Self { is_optimised: true, ..Self::new() }
    }

    /// Returns the folder in which `strongroom plugin` keeps the machine code of components.
    pub(super) fn code_cache(&self) -> PathBuf {
        self.path("cache/plugins")
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Runs `strongroom plugin …` in the temporary folder for plugin projects.
    pub(super) fn plugin(&self, line: &str) -> CommandOutput {
        self.run(line, |_| ())
    }

    pub(super) fn run(&self, line: &str, more: impl FnOnce(&mut Command)) -> CommandOutput {
        let mut command = Command::new(&self.program);
        command.arg("plugin").args(line.split_whitespace()).current_dir(self.folder.path());
        if self.is_optimised {
            command.env("CARGO_TARGET_DIR", build::folder().join("optimised"));
        } else {
            build::use_shared_profile(&mut command);
        }
        command.env("CACHE_DIRECTORY", self.path("cache")).env_remove("STRONGROOM_SDK");
        more(&mut command);
        CommandOutput::of(&mut command)
    }

    /// Runs a line of the shell in a folder of the projects. It can use the command `strongroom`.
    pub(super) fn shell(&self, folder: &str, line: &str) -> CommandOutput {
        let mut command = Command::new("sh");
        let script = format!("strongroom() {{ \"$0\" \"$@\"; }}; {line}");
        command.arg("-c").arg(script).arg(&self.program).current_dir(self.path(folder));
        command.env("CACHE_DIRECTORY", self.path("cache"));
        CommandOutput::of(&mut command)
    }

    /// Builds the C template of a storage plugin with these text replacements. Returns the path of
    /// the library.
    pub(super) fn modified_storage(&self, changes: &[(&str, &str)]) -> String {
        self.modified("storage", "storage.c", changes)
    }

    /// Builds the C template of a kind of plugin with these text replacements in one of its files.
    pub(super) fn modified(&self, kind: &str, file: &str, changes: &[(&str, &str)]) -> String {
        let name = self.build(kind, Lang::C).name;
        modify(&self.path(&format!("{name}/src/{file}")), changes);
        self.rebuild(&name)
    }

    /// Builds a project that a test has changed. Returns the path of the built file.
    pub(super) fn rebuild(&self, name: &str) -> String {
        let built = self.plugin(&format!("build -format=json {name}")).exits(0);
        let built: Value = serde_json::from_str(&built.out).unwrap();
        built["path"].as_str().unwrap().to_owned()
    }

    /// Builds `go/etcd.go` as the plugin `gateway`, a storage with an HA lock. Its setting `address`
    /// names an etcd server. Returns the path of the library.
    pub(crate) fn build_etcd_in_go(&self) -> String {
        self.modified_etcd_in_go(&[], ("[\"storage\"]", "[\"storage\", \"ha-lock\"]"))
    }

    /// Builds `go/etcd.go` with these text replacements, and with one in the manifest of a storage.
    pub(super) fn modified_etcd_in_go(
        &self,
        code: &[(&str, &str)],
        manifest: (&str, &str),
    ) -> String {
        self.plugin("new -lang=go -kind=storage gateway").exits(0);

        let project = self.path("gateway");
        fs::write(project.join("main.go"), include_str!("go/etcd.go")).unwrap();
        fs::remove_file(project.join("storage.go")).unwrap();

        modify(&project.join("main.go"), code);
        modify(&project.join("manifest.go"), &[manifest]);
        self.rebuild("gateway")
    }

    /// Runs the suite with network errors, crashes of the service and three nodes. The setting
    /// `address` names the service.
    pub(crate) fn assert_fit_for_a_cluster(&self, file: &str, name: &str, service: &Service) {
        let config = format!("storage {name:?} {{ address = {:?} }}", service.address);
        fs::write(self.path("service.hcl"), config).unwrap();
        let flags = [
            format!("-kill-command={}", service.kill),
            format!("-start-command={}", service.start),
        ];
        let line = "test -config=service.hcl -address-setting=address -cluster";
        let tested = self.run(line, |command| _ = command.args(flags).arg(file));
        tested.exits(0).prints(&[
            "F05 pass",
            "N01 the service is killed",
            "Fit for a cluster: yes",
        ]);
    }

    /// Runs `strongroom plugin …` with the tools of a language in `PATH`.
    pub(super) fn with_tools(&self, line: &str, lang: Lang) -> CommandOutput {
        self.run(line, |command| {
            if let Some(folder) = lang.tool().as_deref().and_then(Path::parent) {
                let path = std::env::var("PATH").unwrap_or_default();
                command.env("PATH", format!("{}:{path}", folder.display()));
            }
        })
    }

    /// Gives a project in JavaScript the packages that `npm ci` would install.
    pub(super) fn link_tools(&self, name: &str, lang: Lang) {
        if lang == Lang::Js {
            let modules = lang.tool().unwrap().ancestors().nth(2).unwrap().to_owned();
            symlink(modules, self.path(name).join("node_modules")).unwrap();
        }
    }

    /// Creates a plugin project and builds it.
    pub(crate) fn build(&self, kind: &str, lang: Lang) -> BuiltPlugin {
        let (name, word) = (format!("{}-{}", lang.word(), kind.replace(',', "-")), lang.word());
        // With the SDK of the repository, the projects share its compiled code.
        let sdk = format!("-sdk={}", repository().display());
        let sdk = if self.is_optimised { "" } else { &sdk };
        self.plugin(&format!("new -kind={kind} -lang={word} {sdk} {name}")).exits(0);
        self.link_tools(&name, lang);
        if lang.word() == "rust" && !self.is_optimised {
            // With the same versions, the project shares its dependencies with the other plugins.
            fs::copy(repository().join("Cargo.lock"), self.path(&name).join("Cargo.lock")).unwrap();
        }
        let target = if lang == Lang::RustWasm { "-target=wasm " } else { "" };
        let built = self.with_tools(&format!("build {target}-format=json {name}"), lang);
        let built: Value = serde_json::from_str(&built.exits(0).out).unwrap();
        assert_eq!(built["name"], name);
        assert_eq!(built["kinds"][0].as_str(), kind.split(',').next());
        let text = |member: &str| built[member].as_str().unwrap().to_owned();
        let (sha256, stanza) = (text("sha256"), text("stanza"));
        assert_eq!(sha256.len(), 64);
        assert!(stanza.contains(&sha256));
        let test_commands = serde_json::from_value(built["test_commands"].clone()).unwrap();
        BuiltPlugin { name, path: text("path"), stanza, test_commands }
    }
}

/// Makes text replacements in a file of a project.
fn modify(file: &Path, changes: &[(&str, &str)]) {
    let mut text = fs::read_to_string(file).unwrap();
    for (from, to) in changes {
        assert!(text.contains(from), "the template has no {from:?} any more");
        text = text.replacen(from, to, 1);
    }
    fs::write(file, text).unwrap();
}

/// Returns a `plugin` stanza for a file. `rights` has its grants, or the setting `trust`.
pub(crate) fn plugin_stanza(kind: &str, name: &str, file: &Path, rights: &str) -> String {
    let sha256 = hex::encode(crypto::sha256(&fs::read(file).unwrap()));
    format!("plugin {kind:?} {name:?} {{\n path = {file:?}\n sha256 = {sha256:?}\n {rights}\n}}\n")
}

/// Output of `plugin build`.
pub(crate) struct BuiltPlugin {
    pub(super) name: String,
    pub(crate) path: String,
    pub(super) stanza: String,
    pub(super) test_commands: Vec<String>,
}

/// Language and form of a plugin.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Lang {
    C,
    Go,
    Rust,
    RustWasm,
    Python,
    Js,
}

impl Lang {
    pub(super) const fn word(self) -> &'static str {
        match self {
            Self::C => "c",
            Self::Go => "go",
            Self::Rust | Self::RustWasm => "rust",
            Self::Python => "python",
            Self::Js => "js",
        }
    }

    pub(super) const fn loader(self) -> &'static str {
        match self {
            Self::C | Self::Go | Self::Rust => "native",
            Self::RustWasm | Self::Python | Self::Js => "wasm",
        }
    }

    /// Returns the build tool that `tests/run` has installed for plugins in this language.
    pub(super) fn tool(self) -> Option<PathBuf> {
        let variable = match self {
            Self::Python => "COMPONENTIZE_PY",
            Self::Js => "COMPONENTIZE_JS",
            Self::C | Self::Go | Self::Rust | Self::RustWasm => return None,
        };
        std::env::var_os(variable).map(PathBuf::from)
    }

    /// Reports whether plugins in this language can be built here. Prints a note if not.
    pub(super) fn is_installed(self) -> bool {
        let here = match self {
            Self::C | Self::Go | Self::Rust => true,
            Self::RustWasm => build::has_wasm_target(),
            Self::Python | Self::Js => self.tool().is_some(),
        };
        if !here {
            testkit::skip(&format!(
                "the tools for {self:?} are not installed; tests/run tools does it"
            ));
        }
        here
    }
}

impl CommandOutput {
    pub(super) fn of(command: &mut Command) -> Self {
        let Output { status, stdout, stderr } = command.output().unwrap();
        Self {
            code: status.code().unwrap(),
            out: String::from_utf8(stdout).unwrap(),
            err: String::from_utf8(stderr).unwrap(),
        }
    }

    #[track_caller]
    pub(super) fn exits(self, code: i32) -> Self {
        assert_eq!(self.code, code, "{}\n{}", self.out, self.err);
        self
    }

    #[track_caller]
    pub(super) fn prints(self, words: &[&str]) -> Self {
        for word in words {
            let is_printed = self.out.contains(word) || self.err.contains(word);
            assert!(is_printed, "{word:?} is missing in the output:\n{}\n{}", self.out, self.err);
        }
        self
    }
}

/// Runs `strongroom plugin …` as a client of a server.
pub(super) fn ask_server(server: &TestServer, token: &str, line: &str) -> CommandOutput {
    let mut command = isolated(binary());
    command.arg("plugin").args(line.split_whitespace());
    command.arg(format!("-address={}", server.url())).env("VAULT_TOKEN", token);

    CommandOutput::of(&mut command)
}
