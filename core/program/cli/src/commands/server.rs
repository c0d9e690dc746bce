//! `server`: starts a server, or a development server.

mod cluster;

use std::{
    io::{ErrorKind, IsTerminal, stderr},
    net::TcpListener,
    path::{Path, PathBuf},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use client::ClientSettings;
use config::{Address, Bind, Config, LogFileSettings, LogFormat, LogLevel};
use server::{DevKv, DevNode, DevOptions, DevServer, DevTls, ServerOptions};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out, pasted,
    stdout::{self, Content},
};

use crate::{commands::lacking, token_file};

pub(super) const COMMANDS: &[Command] = &[Command {
    name: "server",
    summary: "Start a server",
    usage: "[options]",
    about: "Starts a server with the given configuration and runs until SIGTERM or SIGINT. The \
            configuration says which storage backend holds the data, which seal protects it, and \
            where to listen.\n\n\
            A new server must be initialized and unsealed: see \"strongroom operator init\".\n\n\
            With -dev, the server keeps everything in memory, is initialized and unsealed, mounts \
            the KV secrets engine at secret/, and stores its root token where the CLI finds it. \
            Configuration files add to this. Never use a dev server for real secrets.\n\n\
            With -dev-nodes, several dev servers form a Raft cluster on this machine. Each node is \
            a process that unseals itself and keeps its data in a temporary directory. The command \
            prints how to stop a node and start it again, and reports each failover. When it \
            exits, all nodes stop and their data is removed.",
    examples: &[
        ("Start a dev server, in memory:", "strongroom server -dev"),
        ("Choose its root token:", "strongroom server -dev -dev-root-token-id=root"),
        ("Start a dev cluster:", "strongroom server -dev -dev-nodes=3"),
        ("Use TLS:", "strongroom server -dev-tls"),
        (
            "Start with a configuration file:",
            "strongroom server -config=/etc/strongroom/config.hcl",
        ),
    ],
    flags: &[FLAGS, lacking::SERVER],
    globals: Globals::None,
    arguments: Arguments::Exactly(0),
    run,
}];

const FLAGS: &[Flag] = &[
    Flag::list(
        "config",
        "A configuration file (HCL or JSON), or a directory of them. May be repeated.",
    )
    .or_variable("CONFIG_PATH"),
    Flag::boolean(
        "hold",
        "Make no changes to external systems, such as databases, until \"strongroom operator hold \
         release\".",
    ),
    Flag::text("log-level", "Log level: trace, debug, info, warn or error.")
        .or_variable("LOG_LEVEL"),
    Flag::text("log-format", "Log format: standard or json.").or_variable("LOG_FORMAT"),
    Flag::text("log-file", "Also write the log to this file, or to vault.log in this directory."),
    Flag::text(
        "log-rotate-duration",
        "The time after which the log file is rotated. The default is 24h.",
    ),
    Flag::text(
        "log-rotate-bytes",
        "The size at which the log file is rotated. The default is no limit.",
    ),
    Flag::text(
        "log-rotate-max-files",
        "The number of rotated log files to keep. The default, 0, keeps all; -1 keeps none.",
    ),
    Flag::boolean(
        "recovery",
        "Start in recovery mode: the server stays sealed and serves no clients. The key holders \
         create a recovery token, which repairs stored entries with sys/raw.",
    ),
    Flag::boolean(
        "dev",
        "Start a dev server: in memory, initialized and unsealed, with the KV secrets engine at \
         secret/. All data is lost when it stops.",
    ),
    Flag::text("dev-root-token-id", "The root token of a dev server. The default is random.")
        .or_variable("DEV_ROOT_TOKEN_ID"),
    Flag::text(
        "dev-listen-address",
        "The address on which a dev server listens. The default is 127.0.0.1:8200.",
    )
    .or_variable("DEV_LISTEN_ADDRESS"),
    Flag::boolean("dev-no-store-token", "Do not store the root token in the CLI's token file."),
    Flag::boolean(
        "dev-tls",
        "Start a dev server with TLS. It issues a new certificate at each start, and prints which \
         CA certificate clients must trust.",
    ),
    Flag::text(
        "dev-tls-cert-dir",
        "The directory for the -dev-tls certificate. The default is a temporary directory.",
    ),
    Flag::list(
        "dev-tls-san",
        "An additional SAN (hostname or IP address) for the -dev-tls certificate. May be repeated.",
    ),
    Flag::boolean("dev-kv-v1", "Mount KV version 1 at secret/ instead of version 2."),
    Flag::boolean("dev-no-kv", "Mount nothing at secret/."),
    Flag::text(
        "dev-plugin-dir",
        "A directory of Vault plugins, which a dev server registers under their file names. They \
         run confined, with access to the network.",
    ),
    Flag::number(
        "dev-nodes",
        "Start a dev cluster of 3 to 9 Raft nodes. The first node listens on -dev-listen-address, \
         which must be a loopback address, and each additional node 10 ports higher. Each node \
         also uses the port after its own.",
    ),
    Flag::text(
        "dev-node-dir",
        "Restart a stopped node of a running dev cluster from its directory.",
    ),
];

/// Flags that start a development server.
const DEV_FLAGS: [&str; 3] = ["dev", "dev-tls", "dev-ha"];

fn run(args: &Args) -> Outcome {
    lacking::warn(args, lacking::SERVER);
    let is_dev = |flag: &Flag| flag.name.starts_with("dev") && args.flags.has(flag.name);
    if args.flags.is("recovery") && FLAGS.iter().chain(lacking::SERVER).any(is_dev) {
        return Err(Failure::local("-recovery cannot be used with a development server"));
    }

    if let Some(folder) = args.flags.text("dev-node-dir") {
        return run_dev_node(args, Path::new(folder));
    }
    if let Some(nodes) = args.flags.number("dev-nodes") {
        return cluster::run(args, nodes);
    }

    let options = options(args)?;
    // With a configuration, a dev server may have durable storage, so its printed key must not be
    // lost.
    if options.dev.is_some() && args.flags.has("config") {
        stdout::check(args, Content::Secret)?;
    }

    serve(&options, &|server| announce(args, server))
}

/// Stores the root token of a development server that is ready, and prints how to use the server.
fn announce(args: &Args, server: &DevServer) {
    if !args.flags.is("dev-no-store-token") {
        store_token(&server.url, server.root_token.expose());
    }
    if !server.is_in_memory {
        stdout::declare(Content::OnlyCopy);
    }

    out::line(&welcome(server));
    drop(stdout::finish());
}

/// Runs a server. After a failure, the process must end even if nobody reads its log.
fn serve(options: &ServerOptions, on_dev_ready: &dyn Fn(&DevServer)) -> Outcome {
    server::run(options, on_dev_ready).map_err(|error| {
        if stderr().is_terminal() {
            return Failure::from(error);
        }
        server::logging::print_fatal(&error.to_string());
        Failure::Exit(1)
    })
}

/// Runs a node of a development cluster.
fn run_dev_node(args: &Args, folder: &Path) -> Outcome {
    let is_allowed =
        |name: &str| name.starts_with("log-") || ["dev", "dev-node-dir"].contains(&name);
    let mut names = FLAGS.iter().map(|flag| flag.name);
    if let Some(name) = names.find(|name| args.flags.has(name) && !is_allowed(name)) {
        return Err(Failure::Local(format!(
            "-dev-node-dir cannot be used with -{name}, because the node has its configuration in \
             this folder; remove -{name}"
        )));
    }

    let config = vec![folder.join(DevNode::CONFIG_FILE)];
    let options = ServerOptions { config, dev_node: Some(folder.to_owned()), ..log_flags(args)? };
    serve(&options, &|_| ())
}

fn options(args: &Args) -> Outcome<ServerOptions> {
    let mut config: Vec<PathBuf> =
        args.flags.list("config").into_iter().map(PathBuf::from).collect();
    let mut dev = None;
    if DEV_FLAGS.iter().any(|flag| args.flags.is(flag)) {
        // Files that add to the generated configuration move to `dev.config`. Files that replace it
        // stay in `config`.
        let dev = dev.insert(dev_options(args));
        match address_without_generated_config(&config, dev) {
            Some(address) => dev.listen_address = address,
            None => dev.config = std::mem::take(&mut config),
        }
    }

    let has_variable =
        client::settings::variable("CONFIG_PATH").is_some_and(|path| !path.is_empty());
    if dev.is_none() && config.is_empty() && !has_variable {
        return Err(Failure::local(
            "A configuration is needed: -config=FILE, or -dev for a development server",
        ));
    }
    if dev.as_ref().is_some_and(|dev| dev.plugin_dir.is_some()) && !config.is_empty() {
        return Err(Failure::local(
            "-dev-plugin-dir cannot be used if -config has a listener on the same port: declare the \
             plugins in that configuration, or remove its listener",
        ));
    }
    if dev.as_ref().is_some_and(|dev| dev.tls != DevTls::Off) && !config.is_empty() {
        return Err(Failure::local(
            "-dev-tls cannot change a listener of -config on the same port: set tls_cert_file and \
             tls_key_file in its stanza, or remove the stanza",
        ));
    }

    Ok(ServerOptions { config, dev, holds_work: args.flags.is("hold"), ..log_flags(args)? })
}

/// Returns server options with the log settings and the providers, but without a configuration. The
/// offline commands use them too.
pub(super) fn log_flags(args: &Args) -> Outcome<ServerOptions> {
    Ok(ServerOptions {
        commit: crate::COMMIT,
        providers: args.providers.clone(),
        config: Vec::new(),
        holds_work: false,
        log_level: parse_flag(args, "log-level", LogLevel::parse)?,
        log_format: parse_flag(args, "log-format", LogFormat::parse)?,
        log_file: LogFileSettings {
            path: parse_flag(args, "log-file", |path| Ok(PathBuf::from(path)))?,
            rotate_duration: parse_flag(
                args,
                "log-rotate-duration",
                LogFileSettings::parse_duration,
            )?,
            rotate_bytes: parse_flag(args, "log-rotate-bytes", LogFileSettings::parse_bytes)?,
            rotate_max_files: parse_flag(
                args,
                "log-rotate-max-files",
                LogFileSettings::parse_max_files,
            )?,
        },
        log_colours: stderr().is_terminal() && !out::colours_disabled(),
        is_recovery: args.flags.is("recovery"),
        dev: None,
        dev_node: None,
    })
}

/// Decides whether the files of `-config` replace the generated configuration of a dev server,
/// instead of adding to it. If so, returns the server's address.
///
/// The files replace it if they are a complete configuration, and the generated listener could not
/// open its port. Either one of their listeners has that port, or another process has it.
fn address_without_generated_config(paths: &[PathBuf], dev: &DevOptions) -> Option<String> {
    let env = plugin_api::variables::get;
    let config =
        Config::load_for(paths, &env, address_template::expand, &config::OnlyRaft).ok()?.config;
    let mut addresses = config
        .listeners
        .iter()
        .filter_map(|it| if let Bind::Tcp(address) = &it.bind { Some(address) } else { None });

    let wanted = dev.listen_address.as_str();
    let port = wanted.rsplit(':').next().and_then(|port| port.parse::<u16>().ok());
    if addresses.clone().any(|it| Some(it.port) == port) {
        return Some(wanted.to_owned());
    }

    // These flags need the generated configuration.
    if dev.tls != DevTls::Off || dev.plugin_dir.is_some() {
        return None;
    }

    let own = addresses.next()?;
    let socket = *Address::parse(wanted).ok()?.resolve().ok()?.first()?;
    if !TcpListener::bind(socket).is_err_and(|error| error.kind() == ErrorKind::AddrInUse) {
        return None;
    }

    out::warning(&format!(
        "WARNING! Another process uses {wanted}, so the server has only the listeners of -config."
    ));
    Some(own.to_string())
}

/// Parses the value of a `server` flag. The configuration loader, not this function, reads the
/// environment variable of the same name.
fn parse_flag<T>(
    args: &Args,
    flag: &str,
    parse: fn(&str) -> Result<T, String>,
) -> Outcome<Option<T>> {
    let text = args.flags.non_empty(flag);
    text.map(parse).transpose().map_err(|problem| Failure::Local(format!("-{flag}: {problem}")))
}

fn dev_options(args: &Args) -> DevOptions {
    let folder = args.flags.non_empty("dev-tls-cert-dir");
    DevOptions {
        root_token: text(args, "dev-root-token-id", "DEV_ROOT_TOKEN_ID"),
        listen_address: text(args, "dev-listen-address", "DEV_LISTEN_ADDRESS")
            .unwrap_or_else(|| "127.0.0.1:8200".to_owned()),
        kv: match (args.flags.is("dev-no-kv"), args.flags.is("dev-kv-v1")) {
            (true, _) => DevKv::None,
            (false, true) => DevKv::Version1,
            (false, false) => DevKv::Version2,
        },
        tls: match (args.flags.is("dev-tls"), folder) {
            (false, _) => DevTls::Off,
            (true, None) => DevTls::Temporary,
            (true, Some(folder)) => DevTls::Folder(PathBuf::from(folder)),
        },
        plugin_dir: args.flags.non_empty("dev-plugin-dir").map(PathBuf::from),
        tls_names: args.flags.list("dev-tls-san").into_iter().map(str::to_owned).collect(),
        config: Vec::new(),
    }
}

/// Returns the value of a flag, else of its environment variable.
fn text(args: &Args, flag: &str, variable: &str) -> Option<String> {
    let given = args.flags.text(flag).map(str::to_owned);
    given.or_else(|| pasted::variable(variable)).filter(|text| !text.is_empty())
}

fn store_token(url: &str, root_token: &str) {
    if let Some(token) = client::Token::parse(root_token)
        && let Err(failure) = token_file::store(&ClientSettings::at(url), &token)
    {
        out::warning(failure.text().unwrap_or_default());
    }
}

/// Returns the shell commands that point the CLI at a dev server.
fn export_hint(url: &str, ca_file: Option<&Path>) -> String {
    // Scripts cut the value out at the quotes, so even a simple value has them.
    let quoted = |value: &str| format!("'{}'", value.replace('\'', r"'\''"));
    let mut settings = vec![("ADDR", quoted(url))];
    settings.extend(ca_file.map(|path| ("CACERT", quoted(&path.to_string_lossy()))));

    terminal::exports::commands("    $ ", &settings)
}

/// Returns the paragraph with the address of the web UI; empty if this build lacks the UI.
fn ui_paragraph(url: &str) -> String {
    if cfg!(feature = "ui") { format!("Web UI: {url}/ui/\n\n") } else { String::new() }
}

fn welcome(server: &DevServer) -> String {
    let data = if server.is_in_memory {
        "all data is in memory and is lost when this process ends"
    } else {
        "the data is in the configured storage, which only starts again without -dev"
    };
    let label = if server.has_auto_unseal { "Recovery Key" } else { "Unseal Key" };
    let key = label.to_lowercase();

    format!(
        "\n\
         Strongroom in dev mode: {data}.\n\
         The server is initialized with a single {key}, and unsealed.\n\
         \n\
         In another terminal:\n\
         \n{}\n\
         \n\
         {}\
         {label}: {}\n\
         Root Token: {}\n\
         \n\
         Never use a development server for real secrets.\n",
        export_hint(&server.url, server.ca_file.as_deref()),
        ui_paragraph(&server.url),
        STANDARD.encode(server.unseal_key.expose()),
        server.root_token.expose(),
    )
}
