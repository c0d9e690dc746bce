//! Tests that plugin files of the last release serve on this server, and that plugin files of this
//! release serve on the last one.

use std::{
    fs,
    path::{Path, PathBuf},
};

use serde_json::{Value, json};

use crate::{
    plugin::{
        kms::Kms,
        projects::{Lang, Projects, Service, plugin_stanza},
    },
    support::{
        FILE, TestServer, Variables, binary, free_address, last_release, mount_kv,
        one_recovery_key, repository,
    },
};

const TRUSTED: &str = "trust = \"full\"";

/// Makes the storage of `go/etcd.go` declare and export the change feed of the SDK of 0.6.0.
const GO_FEED: &str = r#"package main

import (
	"context"
	"time"

	"strongroom"
)

var _ strongroom.ChangeReporter = etcd{}

func (etcd) Changes(context.Context, string, time.Duration) (strongroom.Changes, error) {
	panic("the server has asked for changes")
}
"#;

/// Projects of one release, and the program of another release that serves their plugins.
struct Exchange {
    projects: Projects,
    server: PathBuf,
    /// First word of the projects' names. Projects in Rust share their target folder.
    prefix: &'static str,
    kms: Kms,
}

impl Exchange {
    fn old_plugins() -> Self {
        let projects = Projects::of(last_release());
        Self { projects, server: binary(), prefix: "old", kms: Kms::start() }
    }

    fn new_plugins() -> Self {
        Self { projects: Projects::new(), server: last_release(), prefix: "new", kms: Kms::start() }
    }

    /// Creates a project with the SDK that its program contains. Returns the name of the project.
    fn create(&self, kind: &str, lang: Lang) -> String {
        let name = format!("{}-{}-{}-{kind}", self.prefix, lang.word(), lang.loader());
        self.projects.plugin(&format!("new -kind={kind} -lang={} {name}", lang.word())).exits(0);
        name
    }

    /// Builds a project, and returns the `plugin` stanza of its file.
    fn build(&self, kind: &str, name: &str, lang: Lang, grant: &str) -> String {
        let (target, rights) =
            if lang == Lang::RustWasm { ("-target=wasm", grant) } else { ("", TRUSTED) };
        let built = self.projects.plugin(&format!("build {target} -format=json {name}")).exits(0);
        let built: Value = serde_json::from_str(&built.out).unwrap();
        plugin_stanza(kind, name, Path::new(built["path"].as_str().unwrap()), rights)
    }

    /// Builds the template of a seal, and returns its stanzas.
    fn seal(&self, lang: Lang) -> String {
        let name = self.create("seal", lang);
        let grant = format!("grant \"http\" \"kms\" {{ origins = [{:?}] }}", self.kms.address);
        let plugin = self.build("seal", &name, lang, &grant);

        let config = fs::read_to_string(self.projects.path(&name).join("test.hcl")).unwrap();
        let seal = &config[config.find("\nseal \"").unwrap()..];
        plugin + &seal.replace("http://127.0.0.1:8299", &self.kms.address)
    }

    /// Initializes a server, and checks that a secret can be written and read.
    async fn serve(&self, config: &str) -> (TestServer, String) {
        let (program, address) = (self.server.clone(), free_address());
        let server = TestServer::launch_program(program, address, config, "", Variables::new());
        server.ready().await;
        let token = server.client(None).init(&one_recovery_key()).await.unwrap().root_token;
        server.active().await;

        let root = server.client(Some(&token));
        mount_kv(&root).await;
        root.write("kv/a", &json!({"n": 1})).await.unwrap();
        assert_has_secret(&server, &token).await;
        (server, token)
    }

    /// Also checks that the server unseals after a restart, and still has the secret.
    async fn serve_and_restart(&self, config: &str) {
        let (mut server, token) = self.serve(config).await;
        server.restart().await;
        server.active().await;
        assert_has_secret(&server, &token).await;
    }

    /// The storage of the template is in memory, so only the seal serves a restart.
    async fn check_c(&self) {
        let name = self.create("storage", Lang::C);
        let storage = self.build("storage", &name, Lang::C, "");
        let seal = self.seal(Lang::C);

        self.serve(&format!("{storage}storage {name:?} {{}}\n{seal}")).await;
        self.serve_and_restart(&format!("{FILE}{seal}")).await;
    }

    /// The storage is `go/etcd.go`, with these further source files.
    async fn check_go(&self, more: &[(&str, &str)]) {
        let name = self.create("storage", Lang::Go);
        let project = self.projects.path(&name);
        fs::remove_file(project.join("storage.go")).unwrap();
        for (file, code) in more.iter().chain(&[("main.go", include_str!("go/etcd.go"))]) {
            fs::write(project.join(file), code).unwrap();
        }
        let (storage, seal) = (self.build("storage", &name, Lang::Go, ""), self.seal(Lang::Go));

        let etcd = Service::etcd();
        let stanza = format!("storage {name:?} {{ address = {:?} }}", etcd.address);
        self.serve_and_restart(&format!("{storage}{stanza}\n{seal}")).await;
    }

    /// The storage has the source of the component `ledger`.
    async fn check_rust(&self, lang: Lang) {
        if !lang.is_installed() {
            return;
        }
        let name = self.create("storage", lang);
        for file in ["src/lib.rs", "src/file.rs"] {
            let source = repository().join("tests/components/ledger").join(file);
            fs::copy(source, self.projects.path(&name).join(file)).unwrap();
        }

        let data = self.projects.path("data");
        fs::create_dir(&data).unwrap();
        let grant = format!("grant \"dir\" {data:?} {{ path = {data:?} writable = true }}");
        let (storage, seal) = (self.build("storage", &name, lang, &grant), self.seal(lang));

        let stanza = format!("storage {name:?} {{ path = {data:?} }}");
        self.serve_and_restart(&format!("{storage}{stanza}\n{seal}")).await;
    }
}

async fn assert_has_secret(server: &TestServer, token: &str) {
    let root = server.client(Some(token));
    assert_eq!(root.read("kv/a").await.unwrap().unwrap().data(), Some(&json!({"n": 1})));
    assert_eq!(root.list("kv").await.unwrap(), ["a"]);
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn plugins_in_c_serve_across_releases() {
    Exchange::old_plugins().check_c().await;
    Exchange::new_plugins().check_c().await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn plugins_in_go_serve_across_releases() {
    Exchange::old_plugins().check_go(&[("feed.go", GO_FEED)]).await;
    Exchange::new_plugins().check_go(&[]).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn libraries_in_rust_serve_across_releases() {
    Exchange::old_plugins().check_rust(Lang::Rust).await;
    Exchange::new_plugins().check_rust(Lang::Rust).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn components_in_rust_serve_across_releases() {
    Exchange::old_plugins().check_rust(Lang::RustWasm).await;
    Exchange::new_plugins().check_rust(Lang::RustWasm).await;
}
