//! Tests of `plugin update`, and of the warning about a project with another SDK.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

use crate::{
    plugin::projects::{CommandOutput, Lang, Projects},
    support::{last_release, repository},
};

/// Each language, the folder with the records of its SDK, and a file of the SDK in that folder.
const LAYOUTS: [(&str, &str, &str); 5] = [
    ("rust", "sdk", "core/plugin-api/src/lib.rs"),
    ("go", "sdk", "call.go"),
    ("c", "src", "strongroom_plugin.h"),
    ("python", "wit", "types.wit"),
    ("js", "wit", "types.wit"),
];

/// Returns the content of all files below a folder, and an empty text for each folder.
fn tree(folder: &Path) -> BTreeMap<PathBuf, String> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(folder).unwrap() {
        let (name, path) = entry.map(|it| (PathBuf::from(it.file_name()), it.path())).unwrap();
        if path.is_dir() {
            found.extend(tree(&path).into_iter().map(|(below, text)| (name.join(below), text)));
        }
        found.insert(name, fs::read_to_string(&path).unwrap_or_default());
    }
    found
}

/// Makes a project look as if an older SDK had written `file` in the folder `records`.
fn make_outdated(project: &Path, records: &str, file: &str) {
    let path = format!("{records}/{file}");
    fs::create_dir_all(project.join(&path).parent().unwrap()).unwrap();
    fs::write(project.join(&path), "old\n").unwrap();

    let folder = project.join(records);
    let digests = fs::read_to_string(folder.join("SDK_FILES")).unwrap();
    let own = format!("{}  {path}", hex::encode(crypto::sha256(b"old\n")));
    let others = digests.lines().filter(|line| !line.ends_with(&format!("  {path}")));
    let lines: Vec<_> = others.chain([own.as_str()]).collect();
    fs::write(folder.join("SDK_FILES"), lines.join("\r\n")).unwrap();
    fs::write(folder.join("SDK_VERSION"), "0.1.0+00000000\n").unwrap();
}

/// Creates the project `mine` in Python, whose `wit/types.wit` is outdated.
fn outdated_project() -> (Projects, PathBuf) {
    let projects = Projects::new();
    projects.plugin("new -lang=python mine").exits(0);
    let project = projects.path("mine");
    make_outdated(&project, "wit", "types.wit");
    (projects, project)
}

/// Checks that an update of the project `mine` fails with these words, and changes nothing.
#[track_caller]
fn assert_refused(projects: &Projects, words: &[&str]) {
    let before = tree(&projects.path(""));
    projects.plugin("update mine").exits(1).prints(words);
    assert_eq!(tree(&projects.path("")), before);
}

#[test]
fn a_build_reports_another_sdk_and_the_command_that_updates_it() {
    for (lang, records, file) in LAYOUTS {
        let projects = Projects::new();
        projects.plugin(&format!("new -lang={lang} -kind=seal a;b/mine")).exits(0);
        let project = projects.path("a;b/mine");
        let (created, record) = (tree(&project), project.join(records).join("SDK_VERSION"));
        let version = fs::read_to_string(&record).unwrap();
        let (release, digest) = version.trim().split_once('+').unwrap();
        assert_eq!(release, env!("CARGO_PKG_VERSION"));

        // Without its tools, a build ends right after the check.
        let build = || projects.run("build a;b/mine", |it| _ = it.env("PATH", "/nowhere"));
        fs::write(&record, format!("\u{feff}0.1.0+{digest}\r\n")).unwrap();
        assert!(!build().prints(&["is not installed"]).err.contains("SDK"), "{lang}");
        fs::remove_file(&record).unwrap();
        build().prints(&["SDK of an unknown version"]);

        make_outdated(&project, records, file);
        if lang != "c" {
            make_outdated(&project, records, "gone/file");
        }
        let warned = build().prints(&["SDK 0.1.0+00000000", version.trim(), "is not installed"]);
        let command = warned.err.lines().find(|line| line.contains("plugin update")).unwrap();
        let updated = projects.shell(".", &format!("export STRONGROOM_SDK=/nowhere; {command}"));
        let replaced = format!("replaced  {records}/{file}");
        let updated = updated.exits(0).prints(&[&replaced, "from 0.1.0+00000000 to"]);
        assert_eq!(updated.out.contains(&format!("removed   {records}/gone/file")), lang != "c");
        // A build may create its output folder.
        drop(fs::remove_dir(project.join("build")));
        assert_eq!(tree(&project), created, "{lang}");

        let again = projects.shell("a;b/mine", "strongroom plugin update").exits(0);
        assert_eq!(again.out, format!("The project's SDK {} is up to date.\n", version.trim()));
    }
}

#[test]
fn an_update_keeps_the_work_of_the_author() {
    let (projects, project) = outdated_project();
    let wit = project.join("wit");
    make_outdated(&project, "wit", "gone.wit");
    let own = ["wit/world.wit", "wit/gone.wit", "wit/deps/mine.wit", "http_client.py", "../linked"];
    for file in own {
        fs::write(project.join(file), "mine").unwrap();
    }
    fs::remove_file(wit.join("seal.wit")).unwrap();
    symlink("../../linked", wit.join("seal.wit")).unwrap();
    // Git and editors make such changes.
    fs::write(wit.join("types.wit"), "\u{feff}old\r\n").unwrap();
    fs::remove_file(wit.join("host.wit")).unwrap();

    projects.plugin("update mine").exits(0).prints(&[
        "replaced  wit/types.wit",
        "added     wit/host.wit",
        "kept      wit/world.wit",
        "kept      wit/seal.wit",
        "kept      wit/gone.wit, which you have changed and the SDK no longer has",
    ]);
    projects.plugin("update mine").exits(0).prints(&["kept      wit/world.wit", "is up to date"]);

    for file in own {
        assert_eq!(fs::read_to_string(project.join(file)).unwrap(), "mine", "{file}");
    }
    assert!(wit.join("seal.wit").is_symlink());
}

#[test]
fn a_file_that_both_have_changed_stops_the_update() {
    let (projects, project) = outdated_project();
    make_outdated(&project, "wit", "world.wit");
    fs::write(project.join("wit/world.wit"), "mine").unwrap();
    assert_refused(&projects, &["nothing was updated", ": wit/world.wit; move them"]);

    // Without the digests, each file that differs may be the author's.
    fs::remove_file(project.join("wit/SDK_FILES")).unwrap();
    assert_refused(&projects, &[": wit/types.wit, wit/world.wit; move them, or all of wit,"]);

    fs::rename(project.join("wit"), projects.path("saved")).unwrap();
    projects.plugin("update mine").exits(0).prints(&["added     wit/world.wit"]);
}

#[test]
fn a_copy_that_was_moved_away_is_restored() {
    for (lang, records, file) in LAYOUTS {
        let projects = Projects::new();
        projects.plugin(&format!("new -lang={lang} mine")).exits(0);
        let project = projects.path("mine");
        fs::write(project.join("Makefile"), "all:\n").unwrap();
        let before = tree(&project);

        let copy = project.join(records);
        let copy = if lang == "c" { copy.join(file) } else { copy };
        fs::rename(copy, projects.path("saved")).unwrap();
        projects.plugin("update mine").exits(0).prints(&[&format!("added     {records}/{file}")]);

        assert!(tree(&project) == before, "{lang}");
    }
}

#[test]
fn an_update_changes_nothing_outside_the_copy() {
    let (projects, project) = outdated_project();
    let digests = fs::read_to_string(project.join("wit/SDK_FILES")).unwrap();
    for path in ["app.py", "wit/../app.py"] {
        let digest = hex::encode(crypto::sha256(&fs::read(project.join("app.py")).unwrap()));
        fs::write(project.join("wit/SDK_FILES"), format!("{digest}  {path}\n")).unwrap();
        assert_refused(&projects, &["line 1 does not name a file of the SDK"]);
    }

    fs::write(project.join("wit/SDK_FILES"), digests).unwrap();
    fs::rename(project.join("wit"), projects.path("shared")).unwrap();
    symlink("../shared", project.join("wit")).unwrap();
    assert_refused(&projects, &["symbolic link: wit/types.wit"]);
}

#[test]
fn a_newer_sdk_is_not_replaced() {
    let (projects, project) = outdated_project();
    fs::write(project.join("wit/SDK_VERSION"), "0.100.0+00000000\n").unwrap();
    assert_refused(&projects, &["the SDK 0.100.0+00000000, which is newer"]);

    let built = projects.run("build mine", |it| _ = it.env("PATH", "/nowhere"));
    assert!(!built.prints(&["Use a later release"]).err.contains("plugin update"));
}

#[test]
fn only_a_project_with_a_copy_is_updated() {
    let projects = Projects::new();
    assert_refused(&projects, &["mine is no project"]);

    projects.plugin(&format!("new -sdk={} mine", repository().display())).exits(0);
    assert_refused(&projects, &["mine has no copy of the plugin SDK in sdk"]);

    fs::remove_file(projects.path("mine/Cargo.toml")).unwrap();
    fs::write(projects.path("mine/Makefile"), "all:\n").unwrap();
    assert_refused(&projects, &["mine has no copy of the plugin SDK in src/"]);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn projects_of_the_last_release_build_after_an_update() {
    let projects = Projects::optimised();
    for lang in [Lang::C, Lang::Go, Lang::Python, Lang::Js, Lang::Rust] {
        for kind in ["storage", "ha-lock", "seal"] {
            let (word, name) = (lang.word(), format!("{}-{kind}", lang.word()));
            let mut old = Command::new(last_release());
            old.args([
                "plugin",
                "new",
                "-sdk=",
                &format!("-lang={word}"),
                &format!("-kind={kind}"),
            ]);
            CommandOutput::of(old.arg(projects.path(&name))).exits(0);

            let updated = projects.plugin(&format!("update {name}")).exits(0);
            assert!(!updated.out.contains("kept"), "{}", updated.out);
            projects.plugin(&format!("new -lang={word} -kind={kind} new/{name}")).exits(0);
            if let Some((_, records, _)) = LAYOUTS.iter().find(|it| it.0 == word && word != "c") {
                let sdk = |project: &str| tree(&projects.path(project).join(records));
                assert!(sdk(&name) == sdk(&format!("new/{name}")), "{name}");
            }

            if lang.is_installed() {
                projects.link_tools(&name, lang);
                let built = projects.with_tools(&format!("build {name}"), lang).exits(0);
                assert!(!built.err.contains("has the SDK"), "{}", built.err);
            }
        }
    }
}
