//! Reads the files with AWS profiles.
//!
//! If a profile is broken, the SDK goes on to the role of the machine, which may have more rights.
//! This module prevents that. A profile is *complete* if it leads to credentials, directly or
//! through its `source_profile`.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::ErrorKind,
    iter::successors,
    path::{Path, PathBuf},
    pin::pin,
    task::{Context, Poll, Waker},
};

use aws_config::profile::{Profile, ProfileSet};
use aws_runtime::env_config::file::{EnvConfigFileKind, EnvConfigFiles};
use parking_lot::Mutex;
use plugin_api::{Error, Result};
use tracing::{instrument::WithSubscriber, subscriber::NoSubscriber};
use watched::{Files, Watched};

use crate::Variables;

const CONFIG_FILE: ProfileFile =
    ProfileFile { variable: "AWS_CONFIG_FILE", in_home: ".aws/config" };
const CREDENTIALS_FILE: ProfileFile =
    ProfileFile { variable: "AWS_SHARED_CREDENTIALS_FILE", in_home: ".aws/credentials" };
/// Maximum size of a file with profiles. Tools for SSO write a profile for each account and role.
const FILE_BYTES_MAX: u64 = 4 << 20;
/// Maximum number of profiles that name each other as their source. They may form a circle.
const SOURCE_PROFILES_MAX: usize = 32;

/// Keys with which a profile names a source of credentials.
const SOURCE_KEYS: [&str; 5] =
    ["aws_access_key_id", "role_arn", "credential_process", "sso_session", "sso_start_url"];
/// Keys with which a profile gets credentials without an access key or another profile.
const EXTERNAL_KEYS: [&str; 5] = [
    "credential_process",
    "credential_source",
    "sso_session",
    "sso_start_url",
    "web_identity_token_file",
];

/// One of the two files with profiles.
#[derive(Clone, Copy, Eq, PartialEq)]
struct ProfileFile {
    /// Variable with the path of the file.
    variable: &'static str,
    /// Default path, relative to the home folder.
    in_home: &'static str,
}

/// The paths of the two files with profiles, and the name of the selected profile.
#[derive(Eq, Ord, PartialEq, PartialOrd)]
struct ProfileSource {
    config_file: Option<PathBuf>,
    credentials_file: Option<PathBuf>,
    profile: Option<String>,
}

/// The last content of the files in which the selected profile was complete. It is static, because
/// clients are created again after errors, reloads and failovers.
static LAST_COMPLETE: Mutex<BTreeMap<ProfileSource, EnvConfigFiles>> = Mutex::new(BTreeMap::new());

/// The files about which a warning was logged. Each search for credentials reads the files again,
/// and would repeat the warning.
static REPORTED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// Reports whether the selected profile names a source of credentials. If so, changes the variables
/// so that the SDK cannot fall back to the role of the pod, the container or the machine. Fails if
/// the profile names no source and a file is unreadable, because that file may have the source.
pub(super) fn restrict_to_profile(variables: &mut Variables) -> Result<bool> {
    let unreadable = check_files(variables)?;
    let profiles = current_profiles(variables, &mut Files::default()).ok_or_else(|| {
        Error::config(
            "a file with the profiles of AWS, such as ~/.aws/config, is malformed; correct it",
        )
    })?;

    if !SOURCE_KEYS.iter().any(|key| profiles.get(key).is_some()) {
        return unreadable.map_or(Ok(false), |problem| Err(Error::config(problem)));
    }

    // A profile with `credential_source` needs the later sources itself.
    if !selected_chain(&profiles).any(|profile| profile.get("credential_source").is_some()) {
        variables
            .retain(|name, _| !name.contains("_CONTAINER_") && !name.contains("_WEB_IDENTITY_"));
        variables.insert("AWS_EC2_METADATA_DISABLED".to_owned(), "true".to_owned());
    }
    Ok(true)
}

/// Fails if the credentials file is unreadable, or if a file is too large. Returns the problem of a
/// configuration file that exists but is unreadable.
fn check_files(variables: &Variables) -> Result<Option<String>> {
    let mut unreadable = None;

    for file in [CONFIG_FILE, CREDENTIALS_FILE] {
        let variable = file.variable;
        let is_named = variables.contains_key(variable);
        let Some(path) = path(variables, file).filter(|path| is_named || path.exists()) else {
            continue;
        };
        let Err(error) = Files::default().text_up_to(&path, FILE_BYTES_MAX) else { continue };

        let problem = format!("the variable {variable} or HOME names {}: {error}", path.display());
        // The SDK would read a larger file without a limit.
        if file == CREDENTIALS_FILE || error.kind() == ErrorKind::FileTooLarge {
            return Err(Error::config(problem));
        }

        warn_once(&path, &format!("{problem}; correct the file or the variable"));
        unreadable = (error.kind() != ErrorKind::NotFound).then_some(problem);
    }
    Ok(unreadable)
}

/// Watches the files with profiles. A change counts only if the selected profile is complete.
pub fn profile_changes(variables: Variables) -> Watched<()> {
    Watched::changes(move |files| match current_profiles(&variables, files) {
        Some(profiles) if is_complete(&profiles) => Ok(()),
        _ => Err("the AWS profile is malformed or has no credentials"),
    })
}

/// Reads the files with profiles. Returns their earlier content if the selected profile is no longer
/// complete, because the SDK would take the role of the machine.
pub(super) fn last_complete_files(variables: &Variables) -> EnvConfigFiles {
    let source = ProfileSource {
        config_file: path(variables, CONFIG_FILE),
        credentials_file: path(variables, CREDENTIALS_FILE),
        profile: variables.get("AWS_PROFILE").cloned(),
    };

    let present = profile_files(variables, &mut Files::default());
    if parse(variables, &present).is_some_and(|profiles| is_complete(&profiles)) {
        LAST_COMPLETE.lock().insert(source, present.clone());
        return present;
    }

    LAST_COMPLETE.lock().get(&source).cloned().unwrap_or(present)
}

/// Returns the profiles in [`last_complete_files`], or `None` if a file is malformed.
pub(super) fn last_complete_profiles(variables: &Variables) -> Option<ProfileSet> {
    parse(variables, &last_complete_files(variables))
}

/// Reports whether the selected profile leads to credentials.
fn is_complete(profiles: &ProfileSet) -> bool {
    let has = |profile: &Profile, key: &str| profile.get(key).is_some_and(|it| !it.is_empty());
    selected_chain(profiles)
        .take_while(|profile| SOURCE_KEYS.iter().any(|key| has(profile, key)))
        .any(|profile| {
            has(profile, "aws_access_key_id") && has(profile, "aws_secret_access_key")
                || EXTERNAL_KEYS.iter().any(|key| has(profile, key))
        })
}

/// Returns the selected profile, and then each `source_profile`.
pub(super) fn selected_chain(profiles: &ProfileSet) -> impl Iterator<Item = &Profile> {
    let first = profiles.get_profile(profiles.selected_profile());
    let chain = successors(first, |profile| profiles.get_profile(profile.get("source_profile")?));
    chain.take(SOURCE_PROFILES_MAX)
}

/// Returns the path of a file with profiles: that of its variable, or its place in the home folder.
fn path(variables: &Variables, file: ProfileFile) -> Option<PathBuf> {
    let in_home = |path: &str| Some(PathBuf::from(variables.get("HOME")?).join(path));
    match variables.get(file.variable) {
        Some(path) => path.strip_prefix("~/").and_then(in_home).or_else(|| Some(path.into())),
        None => in_home(file.in_home),
    }
}

/// Reads the profiles. Returns `None` for a malformed file, which the SDK reports when it needs
/// credentials.
pub(super) fn current_profiles(variables: &Variables, files: &mut Files) -> Option<ProfileSet> {
    parse(variables, &profile_files(variables, files))
}

fn parse(variables: &Variables, files: &EnvConfigFiles) -> Option<ProfileSet> {
    // `fs` is the SDK's handle of the real file system.
    let fs = Default::default();
    let variables = variables.clone().into();
    let loading = aws_config::profile::load(&fs, &variables, files, None);
    let loading = pin!(loading.with_subscriber(NoSubscriber::new()));

    // The SDK reads files with blocking calls, so its future never waits.
    match loading.poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(profiles) => profiles.ok(),
        Poll::Pending => None,
    }
}

/// Reads the two files with profiles for the SDK, which cannot read UTF-16 or a byte order mark. A
/// file that is missing or unreadable is left to the SDK.
fn profile_files(variables: &Variables, files: &mut Files) -> EnvConfigFiles {
    let builder = EnvConfigFiles::builder();
    let builder = match read_file(variables, CONFIG_FILE, files) {
        Some(text) => builder.with_contents(EnvConfigFileKind::Config, text),
        None => builder.include_default_config_file(true),
    };
    let builder = match read_file(variables, CREDENTIALS_FILE, files) {
        Some(text) => builder.with_contents(EnvConfigFileKind::Credentials, text),
        None => builder.include_default_credentials_file(true),
    };
    builder.build()
}

/// Returns the usable sections of a file, or `None` if the file cannot be read.
fn read_file(variables: &Variables, file: ProfileFile, files: &mut Files) -> Option<String> {
    let path = path(variables, file)?;
    let text = files.text_up_to(&path, FILE_BYTES_MAX).ok()?;

    let selected = variables.get("AWS_PROFILE").map_or("default", String::as_str);
    let usable = without_malformed_sections(text.expose(), selected);
    if usable.len() < text.expose().len() {
        let name = path.display();
        warn_once(&path, &format!("ignoring malformed AWS profiles in {name}; correct them"));
    }
    Some(usable)
}

/// Removes malformed sections, for which the SDK would reject all profiles. Keeps a section that may
/// have the credentials of the `selected` profile, so that no other identity replaces them.
fn without_malformed_sections(text: &str, selected: &str) -> String {
    if is_well_formed(text) {
        return text.to_owned();
    }

    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let sections = lines.chunk_by(|_, next| !is_heading(next)).map(|lines| lines.concat());
    sections
        .filter(|it: &String| is_well_formed(it) || may_have_credentials(it, selected))
        .collect()
}

/// Reports whether the SDK can parse a text as a file with profiles.
fn is_well_formed(text: &str) -> bool {
    let files = EnvConfigFiles::builder().with_contents(EnvConfigFileKind::Config, text);
    parse(&Variables::new(), &files.build()).is_some()
}

fn is_heading(line: &str) -> bool {
    line.trim_start().starts_with('[')
}

/// Reports whether a section names a source of credentials, and may belong to the `selected`
/// profile. A section without a heading may belong to any profile.
fn may_have_credentials(section: &str, selected: &str) -> bool {
    let first = section.lines().next().unwrap_or_default();
    let name = first.split(']').next().unwrap_or_default().trim_end();
    let is_selected = name.strip_suffix(selected).is_some_and(|it| it.ends_with(['[', ' ', '\t']));

    let section = section.to_ascii_lowercase();
    (is_selected || !is_heading(first)) && SOURCE_KEYS.iter().any(|key| section.contains(*key))
}

fn warn_once(file: &Path, text: &str) {
    if REPORTED.lock().insert(file.to_owned()) {
        tracing::warn!("{text}");
    }
}
