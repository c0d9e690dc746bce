//! One running program: its start, its handshake, and the connection to it.

use std::{
    fs::Permissions,
    io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::{
        Arc, Once,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD_NO_PAD};
use bytes::Bytes;
use h2::{SendStream, client::ResponseFuture};
use logical::{ProcessHost, ProgramKind};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, BufReader},
    net::{UnixListener, UnixStream},
    sync::Semaphore,
    time::timeout,
};
use tokio_rustls::TlsAcceptor;

use crate::{
    VAULT_VERSION,
    child::{Child, Lifecycle},
    granted::GrantedPaths,
    grpc::{CallError, Channel, UNIMPLEMENTED, WINDOW_BYTES, frame},
    launch_spec::LaunchSpec,
    launcher::{Confinement, LaunchOrder, confinement_gaps},
    log::Log,
    messages::{Empty, Flag, Output, Socket},
    mutual_tls::{HOST, Identity},
    start_error::StartError,
};

/// Maximum length of the handshake.
const HANDSHAKE_BYTES_MAX: u64 = 8 << 10;
/// Time for a program to start and to accept the connection.
const START_TIME_MAX: Duration = Duration::from_secs(30);
/// Time in which a working process answers a check of its health.
const HEALTH_TIME_MAX: Duration = Duration::from_secs(5);
/// Maximum number of the calls of a process that continue after their timeout.
const LATE_CALLS_MAX: usize = 1024;

const OLD_SDK: &str = "its SDK is too old for automatic mutual TLS; install a later release, or \
                       build it again with current versions of vault/sdk and vault/api";

/// A program that runs. Dropping this value ends it.
pub(crate) struct Process {
    child: Child,
    pub(crate) channel: Channel,
    /// The TLS settings for the plugin's connections to the server's services.
    pub(crate) acceptor: TlsAcceptor,
    /// Whether the process can serve several mounts.
    pub(crate) is_multiplexed: bool,
    /// Whether a mount has reloaded the plugin, so that the process takes no further mounts.
    pub(crate) is_retired: AtomicBool,
    /// Limits the calls that continue after their timeout.
    pub(crate) late_calls: Semaphore,
    name: String,
    granted: GrantedPaths,
    /// Whether a granted path was replaced, so that only a new process can use it.
    is_outdated: AtomicBool,
    folder: PathBuf,
    /// The open call to the plugin's *broker*, which tells the plugin about new sockets. The call
    /// ends if both halves are dropped.
    broker: Mutex<(ResponseFuture, SendStream<Bytes>)>,
    next_socket: AtomicU32,
}

/// The socket on which the server offers its services to the plugin of one mount.
pub(crate) struct ServiceSocket {
    /// The number by which the plugin knows the socket.
    pub(crate) id: u32,
    pub(crate) path: PathBuf,
    pub(crate) listener: UnixListener,
}

/// What the first line of a plugin's output names.
struct Handshake {
    socket: PathBuf,
    /// The certificate of the plugin, in DER.
    certificate: Vec<u8>,
}

/// What a server and a kind of plugin agree on before they connect.
struct Protocol {
    /// The variable by which a program knows that it runs as such a plugin, and its value.
    cookie: (&'static str, &'static str),
    /// The versions that this server speaks, with commas.
    versions: &'static str,
}

impl Protocol {
    const fn of(kind: ProgramKind) -> Self {
        let (cookie, versions) = match kind {
            ProgramKind::Auth | ProgramKind::Secret => {
                (("VAULT_BACKEND_PLUGIN", "6669da05-b1c8-4f49-97d9-c8e5bed98e20"), "5")
            }
            ProgramKind::Database => {
                (("VAULT_DATABASE_PLUGIN", "926a0820-aea2-be28-51d6-83cdf00e8edb"), "5,6")
            }
            ProgramKind::Kms => {
                (("OPENBAO_KMS_PLUGIN", "39704a18-7da7-4bda-9a2d-f7c488d70328"), "1")
            }
        };
        Self { cookie, versions }
    }
}

impl Process {
    /// Starts a program, reads its handshake, and connects to it. `permit` is dropped after the
    /// process has ended.
    pub(crate) async fn start(
        launch: &LaunchSpec,
        host: &Arc<dyn ProcessHost>,
        permit: impl Send + 'static,
    ) -> Result<Self, StartError> {
        let identity = Identity::generate().map_err(|error| error.to_string())?;
        let folder = tempfile::Builder::new()
            .prefix("strongroom-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir();
        let folder =
            folder.map_err(|error| format!("cannot create a folder in TMPDIR: {error}"))?;

        let order = launch_order(launch, folder.path(), identity.pem());
        let name = launch.program.name.clone();
        let granted = timeout(START_TIME_MAX, GrantedPaths::read(order.confinement.as_ref())).await;
        let granted = granted.map_err(|_| "a granted path hangs; check its file system")??;

        let log = Arc::new(Log::new(name.clone(), &launch.rights));
        let started = Child::start(
            &order,
            name.clone(),
            Arc::clone(&log),
            Arc::clone(host),
            (folder, permit),
        );
        let (child, output) =
            started.map_err(|error| format!("cannot start a process: {error}"))?;

        let connecting = async {
            let mut output = BufReader::new(output);
            let mut line = Vec::new();
            let read = (&mut output).take(HANDSHAKE_BYTES_MAX).read_until(b'\n', &mut line).await;
            if !read.is_ok_and(|count| count > 0) {
                return Err(cause_of_early_end(&child, launch.program.kind).await);
            }
            let handshake = parse_handshake(
                &String::from_utf8_lossy(&line),
                &order.folder,
                launch.program.kind,
            )?;

            let log = Arc::clone(&child.log);
            tokio::spawn(async move { log.copy(output).await });
            Self::connect(child, &identity, handshake, order.folder, name, granted)
                .await
                .map_err(StartError::Failed)
        };
        let connected = timeout(START_TIME_MAX, connecting).await.unwrap_or_else(|_| {
            let seconds = START_TIME_MAX.as_secs();
            Err(format!("it has not answered within {seconds} s; check that it is a plugin").into())
        });

        connected
            .map_err(|error| error.with_remedy(&log))
            .inspect(|it| it.warn_of_confinement(launch))
    }

    /// Logs where the confinement differs from what the stanza asks for.
    fn warn_of_confinement(&self, launch: &LaunchSpec) {
        static GAPS: Once = Once::new();
        if launch.rights.is_trusted {
            return;
        }

        GAPS.call_once(|| {
            if let Some(gaps) = confinement_gaps() {
                tracing::warn!("{gaps}");
            }
        });
        for (path, _) in launch.rights.folders.iter().filter(|it| self.granted.was_missing(&it.0)) {
            tracing::warn!(
                plugin = self.name,
                path = %path.display(),
                "a granted path does not exist; the plugin gets access when it appears"
            );
        }
    }

    /// Opens the gRPC connection to the socket that the handshake names. The process ends when this
    /// connection does.
    async fn connect(
        child: Child,
        identity: &Identity,
        handshake: Handshake,
        folder: PathBuf,
        name: String,
        granted: GrantedPaths,
    ) -> Result<Self, String> {
        let failed = |error: &dyn std::fmt::Display| format!("cannot connect to it: {error}");
        let Handshake { socket, certificate } = handshake;

        let (connector, acceptor) = identity.trusting(certificate).map_err(|it| failed(&it))?;
        let stream = UnixStream::connect(socket).await.map_err(|it| failed(&it))?;
        let host = rustls::pki_types::ServerName::try_from(HOST).map_err(|it| failed(&it))?;
        let stream = connector.connect(host, stream).await.map_err(|it| failed(&it))?;

        let mut builder = h2::client::Builder::new();
        builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(4 * WINDOW_BYTES);
        builder.enable_push(false).max_header_list_size(16 << 10);
        let (sender, connection) = builder.handshake(stream).await.map_err(|it| failed(&it))?;
        let channel = Channel(sender);

        let life = child.life.clone();
        tokio::spawn(async move {
            match connection.await {
                Err(error) if error.is_go_away() && error.is_library() => {
                    life.end(&format!("it has broken the rules of HTTP/2: {error}"));
                }
                _ => life.end(""),
            }
        });

        let broker = channel.open("plugin.GRPCBroker/StartStream", None).await;
        let broker = Mutex::new(broker.map_err(|it| failed(&it))?);
        tokio::spawn(copy_output(channel.clone(), Arc::clone(&child.log)));

        let method = "pluginutil.multiplexing.PluginMultiplexing/MultiplexingSupport";
        let is_multiplexed = match channel.call::<Flag>(method, None, &Empty {}).await {
            Ok(flag) => flag.is_set,
            Err(CallError::Status(UNIMPLEMENTED, _)) => false,
            Err(error) => return Err(failed(&error)),
        };

        Ok(Self {
            child,
            channel,
            acceptor,
            is_multiplexed,
            is_retired: AtomicBool::new(false),
            late_calls: Semaphore::new(LATE_CALLS_MAX),
            name,
            granted,
            is_outdated: AtomicBool::new(false),
            folder,
            broker,
            next_socket: AtomicU32::new(1),
        })
    }

    pub(crate) fn life(&self) -> &Lifecycle {
        &self.child.life
    }

    pub(crate) fn log(&self) -> &Log {
        &self.child.log
    }

    /// Marks the process as outdated if a granted path was replaced. Its running calls continue.
    pub(crate) async fn check_grants(&self) {
        if let Some(path) = self.granted.replaced().await
            && !self.is_outdated.swap(true, Ordering::Relaxed)
        {
            let plugin = &self.name;
            let path = path.display();
            tracing::info!(plugin, %path, "restarting a plugin, because a granted path was replaced");
        }
    }

    /// Reports whether the process runs, and has passed each [`check_grants`](Self::check_grants).
    pub(crate) fn takes_calls(&self) -> bool {
        self.life().is_running() && !self.is_outdated.load(Ordering::Relaxed)
    }

    /// Reports whether another mount may use this process.
    pub(crate) fn takes_mounts(&self) -> bool {
        self.is_multiplexed && self.takes_calls() && !self.is_retired.load(Ordering::Relaxed)
    }

    /// Opens a socket for the services of a mount, and tells the plugin its number and its path.
    pub(crate) fn listen(&self) -> io::Result<ServiceSocket> {
        let service_id = self.next_socket.fetch_add(1, Ordering::Relaxed);
        let path = self.folder.join(format!("host{service_id}"));
        let listener = UnixListener::bind(&path)?;

        let message = frame(&Socket {
            service_id,
            network: "unix".to_owned(),
            address: path.display().to_string(),
        });
        self.broker.lock().1.send_data(message, false).map_err(io::Error::other)?;
        Ok(ServiceSocket { id: service_id, path, listener })
    }

    /// Ends the process if it does not answer a trivial call in time.
    ///
    /// In secrets engines and auth methods, that call needs the lock of the process's mounts. Other
    /// kinds of plugins reject the call, which also counts as an answer.
    pub(crate) async fn end_if_frozen(self: Arc<Self>, instance: Option<String>) {
        let check = self.channel.call::<Empty>("pb.Backend/Type", instance.as_deref(), &Empty {});
        if timeout(HEALTH_TIME_MAX, check).await.is_err() {
            self.life().end("it has stopped answering");
        }
    }
}

/// Returns the cause why a program has closed its output before the handshake.
async fn cause_of_early_end(child: &Child, kind: ProgramKind) -> StartError {
    let cause = child.life.ended().await.cause;
    // No secret has reached the program yet, except those of its own stanza.
    match child.log.quote() {
        text if text.is_empty() => cause.into(),
        // Such a plugin wants to fetch its certificate from the API, with a wrapping token.
        text if text.contains("plugin tls init") => OLD_SDK.into(),
        text if text.starts_with("This binary is a plugin") => StartError::OtherKind(format!(
            "it is not of the kind {:?}; correct the label of its stanza",
            kind.name()
        )),
        text => format!("{cause} after the words {text:?}").into(),
    }
}

/// Logs what the plugin's code prints. The plugin would block if nobody read it.
async fn copy_output(channel: Channel, log: Arc<Log>) {
    let method = "plugin.GRPCStdio/StreamStdio";
    let Ok(mut messages) = channel.ask(method, None, &Empty {}).await else { return };
    while let Ok(Some(Output { data })) = messages.next().await {
        // A pause here would delay the answers, which share the connection.
        String::from_utf8_lossy(&data).lines().for_each(|line| log.add(line));
        tokio::task::yield_now().await;
    }
}

/// Returns the socket and the certificate that the first line of a plugin names.
///
/// The line has the form `1|<protocol version>|unix|<socket>|grpc|<certificate in base64>`. The
/// socket must be in `folder`.
fn parse_handshake(line: &str, folder: &Path, kind: ProgramKind) -> Result<Handshake, String> {
    let versions = Protocol::of(kind).versions;
    let is_known = |version| versions.split(',').any(|known| known == version);

    let fields: Vec<&str> = line.trim_end().split('|').collect();
    match fields[..] {
        ["1", version, "unix", socket, "grpc", certificate, ..]
            if is_known(version) && !certificate.is_empty() =>
        {
            let socket = PathBuf::from(socket);
            match STANDARD_NO_PAD.decode(certificate) {
                Ok(certificate) if socket.parent() == Some(folder) => {
                    Ok(Handshake { socket, certificate })
                }
                _ => Err("its handshake is invalid".to_owned()),
            }
        }
        ["1", version, ..] if !is_known(version) && version.parse::<u8>().is_ok() => Err(format!(
            "it speaks version {version} of the protocol, not {versions}; build it again with a \
             current SDK"
        )),
        ["1", _, "unix", _, "grpc"] | ["1", _, "unix", _, "grpc", "", ..] => {
            Err(OLD_SDK.to_owned())
        }
        _ => {
            let start: String = line.trim_end().chars().take(100).collect();
            Err(format!(
                "it has printed {start:?} instead of a handshake; check that it is a plugin"
            ))
        }
    }
}

/// Returns what the launcher needs to run a program. `certificate` is that of the server, in PEM.
fn launch_order(launch: &LaunchSpec, folder: &Path, certificate: String) -> LaunchOrder {
    let LaunchSpec { program, path, rights, .. } = launch;
    let ports = (!rights.has_all_ports).then(|| rights.ports.iter().copied().collect());

    LaunchOrder {
        path: path.clone(),
        sha256: program.sha256.clone(),
        args: program.args.clone(),
        env: environment(launch, folder, &certificate),
        folder: folder.to_owned(),
        memory_bytes: rights.memory_bytes,
        confinement: (!rights.is_trusted)
            .then(|| Confinement { ports, folders: rights.folders.clone() }),
    }
}

/// Returns the variables of a plugin. Those of the protocol come last, so no stanza replaces them.
fn environment(launch: &LaunchSpec, folder: &Path, certificate: &str) -> Vec<(String, String)> {
    let LaunchSpec { program, rights, .. } = launch;
    let granted =
        rights.variables.iter().filter_map(|it| Some((it.clone(), std::env::var(it).ok()?)));
    let own = program.env.iter().filter_map(|it| it.split_once('='));
    let own = own.map(|(name, value)| (name.to_owned(), value.to_owned()));

    let temporary = folder.display().to_string();
    let Protocol { cookie, versions } = Protocol::of(program.kind);
    let protocol = [
        cookie,
        ("PLUGIN_PROTOCOL_VERSIONS", versions),
        ("PLUGIN_CLIENT_CERT", certificate),
        ("PLUGIN_UNIX_SOCKET_DIR", &temporary),
        ("TMPDIR", &temporary),
        ("VAULT_VERSION", VAULT_VERSION),
        ("BAO_VERSION", VAULT_VERSION),
        ("VAULT_PLUGIN_AUTOMTLS_ENABLED", "true"),
        ("BAO_PLUGIN_AUTOMTLS_ENABLED", "true"),
    ];
    let protocol = protocol.map(|(name, value)| (name.to_owned(), value.to_owned()));

    granted.chain(own).chain(protocol).collect()
}
