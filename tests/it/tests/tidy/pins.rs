//! Checks that the versions of packages from registries are pinned, so that a new release does not
//! break a build.

use serde_json::{Map, Value};

use super::{assert_none, files, read};
use crate::support::repository;

#[test]
fn python_packages_have_one_version() {
    let mut complaints = Vec::new();
    for file in files("requirements.txt") {
        let packages = file.text.lines().filter(|line| !line.starts_with('#') && !line.is_empty());
        let loose = packages.filter(|line| !line.contains("==") || line.contains(['*', ',']));
        complaints.extend(loose.map(|line| format!("{}: {line}: write ==VERSION", file.path)));
    }
    assert_none(complaints);
}

#[test]
fn go_modules_have_checksums() {
    let lacks_sums = |path: &str| !repository().join(path).with_extension("sum").is_file();
    let modules = files("go.mod").into_iter().filter(|file| file.text.contains("// indirect"));
    let loose = modules.filter(|file| lacks_sums(&file.path));
    assert_none(loose.map(|file| format!("{}: run go mod tidy", file.path)).collect());
    let script = read("tests/tools/programs.sh");
    for command in ["mod init", "-mod=mod", " go get", " go install"] {
        assert!(!script.contains(command), "declare the module in a go.mod, without: {command}");
    }
}

#[test]
fn node_packages_have_a_lock_file() {
    let mut complaints = Vec::new();
    for file in files("package.json") {
        let package: Map<String, Value> = serde_json::from_str(&file.text).unwrap();
        for part in ["dependencies", "devDependencies"] {
            let versions = package.get(part).and_then(Value::as_object).into_iter().flatten();
            let is_exact = |version: &Value| {
                version.as_str().is_some_and(|text| text.starts_with(|c: char| c.is_ascii_digit()))
            };
            let loose = versions.filter(|(_, version)| !is_exact(version));
            complaints
                .extend(loose.map(|(name, _)| format!("{}: {name}: write one version", file.path)));
        }
        let lock = file.path.replace("package.json", "package-lock.json");
        if !repository().join(&lock).is_file() {
            complaints.push(format!("{lock} is missing: npm install --package-lock-only"));
        } else if read(&lock).contains("\"resolved\"") {
            complaints.push(format!(
                "{lock} names a registry: npm install --package-lock-only \
                 --omit-lockfile-registry-resolved"
            ));
        }
    }
    assert_none(complaints);
}
