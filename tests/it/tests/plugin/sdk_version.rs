//! Tests that projects record the version of their SDK, and that the printed command updates it.

use std::fs;

use crate::plugin::projects::Projects;

#[test]
fn a_build_reports_another_sdk_and_the_command_that_updates_it() {
    for (lang, folder, file) in [
        ("rust", "sdk", "core/plugin-api/src/lib.rs"),
        ("go", "sdk", "call.go"),
        ("c", "src", "strongroom_plugin.h"),
        ("python", "wit", "types.wit"),
        ("js", "wit", "types.wit"),
    ] {
        let projects = Projects::new();
        projects.plugin(&format!("new -lang={lang} -kind=seal a;b/mine")).exits(0);
        let folder = projects.path("a;b/mine").join(folder);
        let (record, file) = (folder.join("SDK_VERSION"), folder.join(file));
        let read = || [&record, &file].map(|path| fs::read_to_string(path).unwrap());
        let (created, count) = (read(), fs::read_dir(&folder).unwrap().count());
        let (release, digest) = created[0].trim().split_once('+').unwrap();
        assert_eq!(release, env!("CARGO_PKG_VERSION"));
        // Without its tools, a build ends right after the check.
        let build = || projects.run("build a;b/mine", |it| _ = it.env("PATH", "/nowhere"));
        fs::write(&record, format!("\u{feff}0.1.0+{digest}\r\n")).unwrap();
        assert!(!build().prints(&["is not installed"]).err.contains("SDK"), "{lang}");

        fs::remove_file(&record).unwrap();
        build().prints(&["SDK of an unknown version"]);
        fs::write(&record, "0.1.0+00000000\n").unwrap();
        fs::write(&file, "old").unwrap();
        let warned = build().prints(&["SDK 0.1.0+00000000", created[0].trim(), "is not installed"]);
        let command = warned.err.lines().find(|line| line.contains("plugin new")).unwrap();
        projects.shell(".", &format!("export STRONGROOM_SDK=/nowhere; {command}")).exits(0);
        assert_eq!((read(), fs::read_dir(&folder).unwrap().count()), (created, count), "{lang}");
    }
}
