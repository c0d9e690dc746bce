//! A plugin as it is set up for one mount.

use std::sync::Arc;

use logical::{Data, PluginHost, PluginMount, ProgramKind, Result};
use prost::Message;
use tokio::{
    sync::{OnceCell, oneshot},
    time::timeout,
};

use crate::{
    denial,
    grpc::{CallError, UNIMPLEMENTED},
    launch_spec::LaunchSpec,
    link::{CLEANUP_TIME_MAX, Link, Unanswered},
    messages::{Empty, Initialized, Number, Paths, Setup, SpecialPaths, Text},
    process::ServiceSocket,
    services,
    shared_state::SharedState,
    start_error::StartError,
};

/// The numbers with which a plugin reports its type.
const SECRETS_ENGINE: i64 = 1;
const AUTH_METHOD: i64 = 2;

/// The plugin of one mount. After this value is dropped, the plugin cleans up and loses its storage.
pub(crate) struct Instance {
    pub(crate) link: Link,
    /// The plugin's OpenAPI document, which is fetched at its first use.
    pub(crate) openapi: OnceCell<Arc<Data>>,
    pub(crate) paths: Arc<Paths>,
    /// Dropping this sender starts the cleanup in [`serve_while_used`].
    _in_use: oneshot::Sender<()>,
}

impl Instance {
    /// Sets a plugin up, after the earlier instance of the mount has ended.
    pub(crate) async fn set_up(
        shared: &SharedState,
        launch: LaunchSpec,
        mount: &PluginMount,
        host: &Arc<dyn PluginHost>,
    ) -> Result<Self, StartError> {
        let facts = host.facts().map_err(|error| error.to_string())?;
        launch.check_identity(facts.mount.denies_server_identity)?;

        // The earlier instance holds this lock until its last call and its cleanup have finished.
        let locking = shared.mounts.lock(&mount.uuid);
        let locked = timeout(launch.rights.call_time + 2 * CLEANUP_TIME_MAX, locking).await;
        let mount_lock = locked.map_err(|_| "its earlier instance is still in use")?;

        let link = Link::open(shared, launch, host.clone()).await?;
        let socket = link
            .process
            .listen()
            .map_err(|error| format!("cannot open a socket for it: {error}"))?;
        // The plugin may use its storage during `Setup`, so the services must run before that call.
        let broker_id = socket.id;
        let in_use = serve_while_used(link.clone(), socket, Arc::clone(host), mount_lock);

        let mut instance =
            Self { link, openapi: OnceCell::new(), paths: Arc::default(), _in_use: in_use };
        let paths = instance.configure(broker_id, mount).await;
        instance.paths = Arc::new(paths.map_err(|it| it.with_remedy(instance.link.process.log()))?);
        Ok(instance)
    }

    /// Sends the mount's settings, checks the plugin's type, and returns its special paths.
    /// `broker_id` names the socket of the server's services.
    async fn configure(&self, broker_id: u32, mount: &PluginMount) -> Result<Paths, StartError> {
        let program = &self.link.launch.program;
        let mut config = mount.options.clone();
        let own = [
            ("plugin_name", &*program.name),
            ("plugin_type", program.kind.name()),
            ("plugin_version", &*program.version),
        ];
        config.extend(own.map(|(name, value)| (name.to_owned(), value.to_owned())));

        let setup = Setup { broker_id, config, backend_uuid: mount.uuid.clone() };
        let refusal: Text = self.link.ask("pb.Backend/Setup", &setup).await?;
        if !refusal.text.is_empty() {
            return Err(format!("it refuses the mount: {}", refusal.text).into());
        }

        let reported: Number = self.link.ask("pb.Backend/Type", &Empty {}).await?;
        check_type(reported.number, program.kind)?;

        let special = self.link.ask::<SpecialPaths>("pb.Backend/SpecialPaths", &Empty {}).await;
        Ok(special?.paths.unwrap_or_default())
    }

    /// Lets the plugin begin its own work. The error is the cause.
    pub(crate) async fn initialize(&self) -> Result<(), String> {
        let is_confined = !self.link.launch.rights.is_trusted;
        match self.link.ask("pb.Backend/Initialize", &Empty {}).await {
            Ok(Initialized { error: None })
            | Err(Unanswered { error: Some(CallError::Status(UNIMPLEMENTED, _)), .. }) => {}
            // As in Vault, the mount stays usable, so that an operator can correct its settings.
            Ok(Initialized { error: Some(failure) }) => tracing::error!(
                plugin = self.link.launch.program.name,
                error = failure.message,
                remedy = denial::remedy(&failure.message).filter(|_| is_confined),
                "a plugin cannot initialize a mount; correct its settings, and reload it"
            ),
            Err(unanswered) => return Err(unanswered.cause),
        }
        Ok(())
    }

    /// Calls the plugin. An error has the code `Unconfirmed` if the plugin may have got the call.
    pub(crate) async fn call<A: Message + Default>(
        &self,
        method: &str,
        message: &impl Message,
    ) -> Result<A> {
        let answer = self.link.ask(method, message).await;
        answer.map_err(|it| it.into_error(&self.link.launch.program.name))
    }
}

/// Answers the plugin's calls until the returned sender is dropped and the plugin has cleaned up, or
/// until its process ends. Then releases `mount_lock`.
fn serve_while_used(
    link: Link,
    socket: ServiceSocket,
    host: Arc<dyn PluginHost>,
    mount_lock: impl Send + 'static,
) -> oneshot::Sender<()> {
    let ServiceSocket { path, listener, .. } = socket;
    let (in_use, unused) = oneshot::channel();

    tokio::spawn(async move {
        let life = link.process.life();
        let cleanup = async {
            let _ = unused.await;
            // During a cleanup, the plugin serves none of its other mounts. So a process whose
            // cleanup hangs must end.
            if !link.clean_up("pb.Backend/Cleanup", &Empty {}).await {
                life.end("it has not finished cleaning up after a mount");
            }
        };
        tokio::select! {
            () = services::serve(listener, link.process.acceptor.clone(), host) => {}
            () = cleanup => {}
            () = life.ending() => {}
        }

        // The folder may be gone with the process.
        let _ = std::fs::remove_file(path);
        drop(link);
        drop(mount_lock);
    });
    in_use
}

/// Fails if the type that a plugin reports contradicts its declared kind.
fn check_type(reported: i64, declared: ProgramKind) -> Result<(), StartError> {
    match (reported, declared) {
        (SECRETS_ENGINE, ProgramKind::Auth) => {
            Err("it is a secrets engine; declare it as \"secret\"".into())
        }
        // `try_undeclared` starts a program as a secrets engine first. After `OtherKind`, it goes
        // on to start the program as an auth method.
        (AUTH_METHOD, ProgramKind::Secret) => {
            let cause = "it is an auth method; declare it as \"auth\"";
            Err(StartError::OtherKind(cause.to_owned()))
        }
        _ => Ok(()),
    }
}
