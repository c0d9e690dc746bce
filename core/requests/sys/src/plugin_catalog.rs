//! `sys/plugins/catalog`: the external plugins that mounts can use, and the built-in types.

use std::sync::Arc;

use logical::{BUILT_IN_DATABASES, Program, ProgramKind, Programs};
use mount::{BUILTIN_VERSION, MountClass, programs};
use sdk::{
    Code, Context, Error, Implied, JsonSchema, Keys, Nothing, PathAuth, Reply, Result, Routes, View,
};
use serde::{Deserialize, Serialize};

use crate::{Services, plugin_mounts::try_out};

/// Maximum number of registered versions of one plugin.
const VERSIONS_MAX: usize = 32;
/// Maximum size of the arguments and variables of a registered program.
const SETTINGS_BYTES_MAX: usize = 8 << 10;

#[derive(Deserialize, JsonSchema)]
struct OfType {
    /// "auth", "database" or "secret".
    #[serde(rename = "type")]
    kind: String,
}

#[derive(Deserialize, JsonSchema)]
struct Selector {
    /// "auth", "database" or "secret".
    #[serde(rename = "type")]
    kind: String,
    /// Name of the plugin, which is the type of its mounts or connections.
    name: String,
    /// Version of the plugin, such as "v1.2.3".
    #[serde(default)]
    version: String,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Registration {
    /// "auth", "database" or "secret".
    #[serde(rename = "type")]
    kind: String,
    /// Name of the plugin, which is the type of its mounts or connections.
    name: String,
    /// Version of the plugin. The default is the one that the plugin reports.
    version: String,
    /// Name of the plugin binary in the plugin directory.
    command: String,
    /// SHA-256 digest of the file, in hexadecimal.
    #[schemars(extend("x-aliases" = ["sha_256"]))]
    sha256: String,
    /// Arguments to pass to the plugin.
    args: Vec<String>,
    /// Environment variables for the plugin, as NAME=VALUE.
    env: Vec<String>,
}

#[derive(JsonSchema, Serialize)]
struct Entry {
    /// "auth", "database" or "secret".
    #[serde(rename = "type")]
    kind: &'static str,
    /// Name of the plugin.
    name: String,
    /// Version of the plugin, or empty.
    version: String,
    /// Whether the plugin is built in.
    builtin: bool,
    /// "supported" for a built-in type, and otherwise omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    deprecation_status: Option<&'static str>,
    /// Whether the configuration declares the plugin.
    declarative: bool,
    /// Name of the plugin binary.
    command: String,
    /// SHA-256 digest of the file.
    sha256: String,
}

#[derive(JsonSchema, Serialize)]
struct Details {
    #[serde(flatten)]
    entry: Entry,
    /// Arguments to pass to the plugin.
    args: Vec<String>,
}

#[derive(JsonSchema, Serialize)]
struct Catalog {
    /// Types of auth methods.
    auth: Vec<String>,
    /// Types of databases.
    database: Vec<String>,
    /// Types of secrets engines.
    secret: Vec<String>,
    /// Each version of each type.
    detailed: Vec<Entry>,
}

/// Proof that the configuration lets clients register or remove a plugin.
struct Permit {
    programs: Arc<dyn Programs>,
    kind: ProgramKind,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes.at("plugins/catalog", "Lists the external plugins and the built-in types.").read(all);
    let help = "Lists the plugins and built-in types of one kind.";
    routes.at("plugins/catalog/:type", help).auth(PathAuth::Sudo).list(list);
    routes
        .at("plugins/catalog/:type/:name", "Registers, reads or removes an external plugin.")
        .auth(PathAuth::Sudo)
        .splitting(&[("command", |command| split_command(command.as_str()?))])
        .read(read)
        .write(register)
        .lacks(&["download", "oci", "oci_image", "runtime"])
        // Vault's Go client repeats the type as a number.
        .tolerates(&["type"])
        .delete(deregister)
        .changing_dependencies();
}

impl From<&Program> for Entry {
    fn from(program: &Program) -> Self {
        Self {
            kind: program.kind.name(),
            name: program.name.clone(),
            version: program.version.clone(),
            builtin: false,
            deprecation_status: None,
            declarative: program.is_declared,
            command: program.command.clone(),
            sha256: program.sha256.clone(),
        }
    }
}

impl Entry {
    fn built_in(kind: ProgramKind, name: &str) -> Self {
        Self {
            kind: kind.name(),
            name: name.to_owned(),
            version: BUILTIN_VERSION.to_owned(),
            builtin: true,
            deprecation_status: Some("supported"),
            declarative: false,
            command: String::new(),
            sha256: String::new(),
        }
    }

    /// Reports whether a read of this version finds the entry. An empty version also finds a
    /// built-in type.
    fn has_version(&self, version: &str) -> bool {
        self.version == version || (self.builtin && version.is_empty())
    }
}

/// Returns the external plugins, and then the built-in types.
async fn entries(sys: &Services, cx: &Context<'_>) -> Result<Vec<Details>> {
    let mut all = Vec::new();
    if let Some(programs) = sys.control.programs() {
        let external = programs::all(&*cx.view.in_namespace("")?, &*programs).await?;
        all.extend(external.into_iter().map(|it| Details { entry: (&it).into(), args: it.args }));
    }

    let catalog = sys.mounts()?.catalog()?;
    let engines = catalog.mountable(MountClass::Secret);
    let databases = if engines.contains(&"database") { &BUILT_IN_DATABASES[..] } else { &[] };
    for (kind, names) in [
        (ProgramKind::Auth, catalog.mountable(MountClass::Auth)),
        (ProgramKind::Database, databases.to_vec()),
        (ProgramKind::Secret, engines),
    ] {
        for name in names {
            all.push(Details { entry: Entry::built_in(kind, name), args: Vec::new() });
        }
    }
    Ok(all)
}

/// Returns the sorted types of one kind that clients can mount.
pub(crate) async fn names(sys: &Services, cx: &Context<'_>, kind: &str) -> Result<Vec<String>> {
    let all = entries(sys, cx).await?.into_iter().map(|it| it.entry);
    let mut names: Vec<String> = all.filter(|it| it.kind == kind).map(|it| it.name).collect();
    names.sort();
    names.dedup();
    Ok(names)
}

async fn all(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<Catalog>> {
    Reply::new(&Catalog {
        auth: names(sys, &cx, "auth").await?,
        database: names(sys, &cx, "database").await?,
        secret: names(sys, &cx, "secret").await?,
        detailed: entries(sys, &cx).await?.into_iter().map(|it| it.entry).collect(),
    })
}

async fn list(sys: &Services, cx: Context<'_>, input: OfType) -> Result<Reply<Keys>> {
    Ok(Reply::keys(names(sys, &cx, &input.kind).await?))
}

async fn read(sys: &Services, cx: Context<'_>, input: Selector) -> Result<Reply<Details>> {
    let version = match input.version.as_str() {
        BUILTIN_VERSION => input.version.clone(),
        version => Program::parse_version(version)?,
    };

    let found = entries(sys, &cx).await?.into_iter().find(|Details { entry, .. }| {
        entry.kind == input.kind && entry.name == input.name && entry.has_version(&version)
    });
    Reply::new(&found.ok_or_else(|| Error::new(Code::NotFound, ""))?)
}

/// Checks that the configuration lets clients change one version of a plugin.
fn check_may_change(sys: &Services, kind: &str, name: &str, version: &str) -> Result<Permit> {
    let refuse = |text: String| Error::new(Code::UnsupportedOperation, text);
    let kind = ProgramKind::from_name(kind).filter(|kind| *kind != ProgramKind::Kms);
    let (Some(programs), Some(kind)) = (sys.control.programs(), kind) else {
        return Err(refuse("the type of a plugin must be auth, database or secret".to_owned()));
    };

    let is_same = |it: &Program| it.kind == kind && it.name == name && it.version == version;
    if programs.declared().iter().any(is_same) {
        return Err(Error::invalid("the configuration declares this plugin; change it there"));
    }

    if !programs.registrable().contains(&(kind, name.to_owned())) {
        return Err(refuse(format!(
            "the configuration does not let clients register this plugin; add a stanza plugin {:?} \
             {name:?} with its path and sha256, or with api_registration = true",
            kind.name()
        )));
    }
    Ok(Permit { programs, kind })
}

/// Returns the arguments in `command` as the parameter `args`, so that policies for `args` apply to
/// them. The list is cut off only at a length that the registration rejects anyway.
fn split_command(command: &str) -> Option<Implied> {
    let args: Vec<_> = command.split_whitespace().skip(1).take(SETTINGS_BYTES_MAX).collect();
    (!args.is_empty()).then(|| vec![("args", args.into())])
}

async fn register(sys: &Services, cx: Context<'_>, input: Registration) -> Result<Reply> {
    let version = Program::parse_version(&input.version)?;
    let Permit { programs, kind } = check_may_change(sys, &input.kind, &input.name, &version)?;

    // As in Vault, the command may contain the arguments.
    let mut words = input.command.split_whitespace().map(str::to_owned);
    let command = words.next().unwrap_or_default();
    let mut program = Program {
        kind,
        name: input.name,
        version,
        command,
        sha256: input.sha256.to_ascii_lowercase(),
        args: words.chain(input.args).collect(),
        env: input.env,
        is_declared: false,
    };
    check_settings_size(&program)?;
    program.check()?;

    let reported = try_out(&cx, &*programs, &program, Default::default()).await?;
    let reported = Program::parse_version(&reported).unwrap_or_default();
    if !reported.is_empty() && reported != program.version {
        if !program.version.is_empty() {
            let text = format!("the program has the version {reported}, not {}", program.version);
            return Err(Error::invalid(text));
        }
        // The configuration may declare the version that the program reports.
        check_may_change(sys, &input.kind, &program.name, &reported)?;
        program.version = reported;
    }

    store_version(cx.view, &program).await?;
    cx.view.on_commit(Box::new(move || programs.outdate()));
    Ok(Reply::none())
}

fn check_settings_size(program: &Program) -> Result<()> {
    // Each entry counts with three more bytes, as in a JSON list: two quotes and a comma.
    let bytes: usize = program.args.iter().chain(&program.env).map(|it| it.len() + 3).sum();
    if bytes > SETTINGS_BYTES_MAX {
        let text = format!("args and env have more than {SETTINGS_BYTES_MAX} bytes");
        return Err(Error::invalid(text));
    }
    Ok(())
}

/// Adds one version of a plugin to the catalog, or replaces it.
async fn store_version(view: &dyn View, program: &Program) -> Result<()> {
    let mut versions = programs::registered(view, program.kind, &program.name).await?;
    versions.retain(|it| it.version != program.version);
    if versions.len() >= VERSIONS_MAX {
        let text = format!("a plugin has at most {VERSIONS_MAX} versions; remove one");
        return Err(Error::invalid(text));
    }

    versions.push(program.clone());
    programs::store(view, program.kind, &program.name, &versions)
}

async fn deregister(sys: &Services, cx: Context<'_>, input: Selector) -> Result<Reply> {
    let version = Program::parse_version(&input.version)?;
    let Permit { programs, kind } = check_may_change(sys, &input.kind, &input.name, &version)?;

    let mut all = programs::registered(cx.view, kind, &input.name).await?;
    all.retain(|it| it.version != version);
    programs::store(cx.view, kind, &input.name, &all)?;
    cx.view.on_commit(Box::new(move || programs.outdate()));
    Ok(Reply::none())
}
