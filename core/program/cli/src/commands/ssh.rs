//! `ssh`: gets a certificate or a one-time password, and starts the client of OpenSSH with it.

mod child;
mod target;

use std::{env, io::Write, process};

use client::{ApiRequest, Reason, Reply};
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, api_path, out, pairs, pasted,
    show::{self, text},
    stdout::{self, Content},
    warnings,
};

use self::target::Target;
use crate::session::Session;

const FLAGS: &[Flag] = &[
    Flag::text("mode", "ca for a certificate, or otp for a one-time password. The default is otp."),
    Flag::text(
        "role",
        "The role. With otp, the default is the only role that matches the host's address.",
    ),
    Flag::text("mount-point", "The mount path of the SSH secrets engine. The default is ssh."),
    Flag::boolean("no-exec", "Print the credential instead of connecting."),
    Flag::text("ssh-executable", "The ssh binary to run. The default is ssh.")
        .or_variable("SSH_EXECUTABLE"),
    Flag::text("strict-host-key-checking", "The value for ssh's StrictHostKeyChecking option.")
        .or_variable("SSH_STRICT_HOST_KEY_CHECKING"),
    Flag::text("user-known-hosts-file", "The value for ssh's UserKnownHostsFile option.")
        .or_variable("SSH_USER_KNOWN_HOSTS_FILE"),
    Flag::text("private-key-path", "With ca: your private key file. The default is ~/.ssh/id_rsa."),
    Flag::text(
        "public-key-path",
        "With ca: the public key file to sign. The default is the private key's path with .pub.",
    ),
    Flag::text(
        "valid-principals",
        "With ca: the principals in the certificate, separated by commas. The default is the \
         username.",
    ),
    Flag::text(
        "host-key-mount-point",
        "The mount path of the secrets engine that signs host keys. Its issuer replaces your known \
         hosts, and other hosts are rejected.",
    )
    .or_variable("SSH_HOST_KEY_MOUNT_POINT"),
    Flag::text(
        "host-key-hostnames",
        "The hosts for which this issuer is trusted, separated by commas. The default is *.",
    )
    .or_variable("SSH_HOST_KEY_HOSTNAMES"),
];

pub(super) const COMMANDS: &[Command] = &[Command {
    name: "ssh",
    summary: "Log in to a host with a certificate or a one-time password",
    usage: "[options] [USER@]HOST [ARGS OF SSH...]",
    about: "Gets a credential from the SSH secrets engine, and runs ssh with it. The host and all \
            later arguments are passed to ssh; to start with an ssh option, write -- first. The \
            exit code is that of ssh.\n\n\
            If sshpass is installed, it enters a one-time password. Otherwise the password is \
            printed.",
    examples: &[
        (
            "Log in with a certificate:",
            "strongroom ssh -mode=ca -role=deploy -private-key-path=~/.ssh/id_ed25519 deploy@web",
        ),
        ("Log in with a one-time password:", "strongroom ssh -mode=otp -role=web deploy@10.1.2.3"),
    ],
    flags: &[FLAGS],
    globals: Globals::Field,
    arguments: Arguments::AtLeast(1),
    run,
}];

fn run(args: &Args) -> Outcome {
    let target = Target::parse(&args.arguments)?;
    let session = Session::open(args)?;
    if !args.flags.is("no-exec") && setting(args, "host-key-mount-point").is_some() {
        session.refuse_printing("ssh with -host-key-mount-point")?;
    }

    // To connect, the command must read the credential itself, so the response cannot be wrapped.
    let session = if args.flags.is("no-exec") { session } else { session.without_wrapping() };
    match args.flags.non_empty("mode").unwrap_or("otp").to_ascii_lowercase().as_str() {
        "ca" => connect_with_certificate(args, &session, &target),
        "otp" => connect_with_password(args, &session, &target),
        other => Err(Failure::Local(format!("Unknown SSH mode: {other}; use ca or otp"))),
    }
}

/// Returns the value of a flag, else of its environment variable.
fn setting(args: &Args, name: &str) -> Option<String> {
    let flag = FLAGS.iter().find(|flag| flag.name == name)?;
    let given = args.flags.non_empty(name).map(str::to_owned);
    given.or_else(|| pasted::variable(flag.variable)).filter(|text| !text.is_empty())
}

fn mount(args: &Args) -> &str {
    api_path::trim(args.flags.non_empty("mount-point").unwrap_or("ssh"))
}

fn program(args: &Args) -> String {
    setting(args, "ssh-executable").unwrap_or_else(|| "ssh".to_owned())
}

/// Replaces `~/`, which a shell leaves unchanged after `-flag=`.
pub(super) fn with_home(path: &str) -> String {
    match (path.strip_prefix("~/"), env::var("HOME")) {
        (Some(rest), Ok(home)) => format!("{home}/{rest}"),
        _ => path.to_owned(),
    }
}

fn member(reply: &Reply, name: &str) -> Outcome<String> {
    let value = reply.data().and_then(|data| data.get(name)).map(text::of);
    value.ok_or_else(|| {
        Failure::Remote(format!("The response has no {name}; check the path of the ssh engine"))
    })
}

fn connect_with_certificate(args: &Args, session: &Session, target: &Target) -> Outcome {
    let key = with_home(args.flags.non_empty("private-key-path").unwrap_or("~/.ssh/id_rsa"));
    let public = args.flags.non_empty("public-key-path").map(with_home);
    let reply = sign(args, session, target, &public.unwrap_or_else(|| format!("{key}.pub")))?;
    if args.flags.is("no-exec") {
        stdout::declare(Content::Secret);
        return show::reply(args, &reply);
    }

    warnings::print();
    let certificate = temporary_file(&member(&reply, "signed_key")?)?;
    let mut command = process::Command::new(program(args));
    command.args(["-i", &key, "-i"]).arg(certificate.path());
    connect(args, session, command)
}

/// Requests a user certificate for the public key in `key_file`.
fn sign(args: &Args, session: &Session, target: &Target, key_file: &str) -> Outcome<Reply> {
    let Some(role) = args.flags.non_empty("role") else {
        return Err(Failure::local("-mode=ca needs the name of a role in -role"));
    };

    let key = pairs::read_file(key_file).map_err(|cause| {
        Failure::Local(format!("Cannot read the public key: {cause}; set -private-key-path"))
    })?;
    if key.contains("PRIVATE KEY") || key.contains("PuTTY-User-Key-File") {
        return Err(Failure::Local(format!(
            "{key_file} has a private key, which is not sent; give its .pub file in -public-key-path"
        )));
    }

    let principals = match args.flags.non_empty("valid-principals") {
        Some(names) => names.to_owned(),
        None => target.user()?,
    };
    let send = |extensions: Value| {
        let body = json!({
            "public_key": key, "valid_principals": principals, "cert_type": "user",
            "extensions": extensions,
        });
        let request = ApiRequest::put(format!("{}/sign/{role}", mount(args)), body);
        session.send(&request).map(|reply| reply.and_then(Reply::check))
    };

    // These are the defaults of ssh-keygen. A role that refuses them applies its own defaults.
    let usual = json!({
        "permit-X11-forwarding": "", "permit-agent-forwarding": "", "permit-port-forwarding": "",
        "permit-pty": "", "permit-user-rc": "",
    });
    let reply = match send(usual)? {
        Err(error) if error.reason() == Reason::ExtensionsNotAllowed => send(json!({}))?,
        reply => reply,
    };
    reply.map_err(|error| Failure::request(&format!("Error signing {key_file}"), &error))
}

/// Gets a one-time password, and runs `ssh`. `sshpass` enters the password if it is installed.
fn connect_with_password(args: &Args, session: &Session, target: &Target) -> Outcome {
    let user = target.user()?;
    let address = target.address()?.to_string();
    let role = match args.flags.non_empty("role") {
        Some(role) => role.to_owned(),
        None => only_role(args, session, &address)?,
    };

    let body = json!({"username": user, "ip": address});
    let request = ApiRequest::put(format!("{}/creds/{role}", mount(args)), body);
    let reply = session.request("Error creating a one-time password", &request)?;
    if args.flags.is("no-exec") {
        stdout::declare(Content::Secret);
        return show::reply(args, &reply);
    }

    let password = member(&reply, "key")?;
    let path = env::var_os("PATH").unwrap_or_default();
    let sshpass = env::split_paths(&path).map(|it| it.join("sshpass")).find(|it| it.is_file());
    let mut command = process::Command::new(program(args));
    if let Some(sshpass) = sshpass {
        // Other users can read the arguments of a process, but not its environment.
        command = process::Command::new(sshpass);
        command.env("SSHPASS", password).arg("-e").arg(program(args));
    } else {
        out::note("Enter this password when ssh asks for it, or install sshpass.");
        out::note(&format!("OTP for the session is: {password}"));
    }

    if !target.has_port {
        command.args(["-p", &member(&reply, "port")?]);
    }
    connect(args, session, command)
}

/// Returns the role for passwords that covers an address, if there is exactly one.
fn only_role(args: &Args, session: &Session, address: &str) -> Outcome<String> {
    let request = ApiRequest::put(format!("{}/lookup", mount(args)), json!({"ip": address}));
    let reply = session.prepare("Error looking up the role", &request)?;
    let roles = reply.data().and_then(|data| data.get("roles")?.as_array());
    match roles.map(Vec::as_slice).unwrap_or_default() {
        [role] => Ok(text::of(role)),
        roles => Err(Failure::Local(format!(
            "{} roles have passwords for {address}; name a role with -role",
            roles.len()
        ))),
    }
}

/// Adds the options for host keys and the user's arguments to the command, and runs it.
fn connect(args: &Args, session: &Session, mut command: process::Command) -> Outcome {
    let mount = setting(args, "host-key-mount-point");
    let known_hosts = mount.map(|mount| known_hosts(args, session, &mount)).transpose()?;

    let mut checking = setting(args, "strict-host-key-checking");
    let mut file = setting(args, "user-known-hosts-file");
    if let Some(known_hosts) = &known_hosts {
        checking = Some("yes".to_owned());
        file = Some(format!("\"{}\"", known_hosts.path().display()));
    }

    for (option, value) in [("StrictHostKeyChecking", checking), ("UserKnownHostsFile", file)] {
        if let Some(value) = value {
            command.args(["-o", &format!("{option}={value}")]);
        }
    }

    if known_hosts.is_some() {
        // Otherwise `ssh` also trusts the hosts in /etc/ssh/ssh_known_hosts.
        command.args(["-o", "GlobalKnownHostsFile=/dev/null"]);
    }

    session.block_on(child::run(command.args(&args.arguments)))
}

/// Returns a file that makes `ssh` trust the issuer of a mount.
fn known_hosts(args: &Args, session: &Session, mount: &str) -> Outcome<NamedTempFile> {
    let hosts = setting(args, "host-key-hostnames").unwrap_or_else(|| "*".to_owned());
    let hosts = hosts.split(',').map(str::trim).collect::<Vec<_>>().join(",");
    if hosts.contains(char::is_whitespace) {
        return Err(Failure::local("Separate the names in -host-key-hostnames with commas"));
    }

    let request = ApiRequest::get(format!("{}/config/ca", api_path::trim(mount)));
    let reply = session.request("Error reading the issuer of host keys", &request)?;
    let key = member(&reply, "public_key")?;
    temporary_file(&format!("@cert-authority {hosts} {}\n", key.lines().next().unwrap_or_default()))
}

fn temporary_file(text: &str) -> Outcome<NamedTempFile> {
    let file = NamedTempFile::with_prefix("strongroom-ssh-");
    file.and_then(|mut file| file.write_all(text.as_bytes()).map(|()| file)).map_err(|error| {
        let cause = pairs::cause(&error);
        let folder = std::env::temp_dir();
        Failure::Local(format!(
            "Cannot write a temporary file for ssh in {}: {cause}; check TMPDIR",
            folder.display()
        ))
    })
}
