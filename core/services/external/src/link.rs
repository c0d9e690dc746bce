//! The calls of one mount, connection or seal to a process, which may serve several of them.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use logical::{Code, Error, Late, ProcessHost};
use prost::Message;
use tokio::time::timeout;

use crate::{
    grpc::CallError,
    launch_spec::LaunchSpec,
    messages::{Empty, Text},
    process::Process,
    shared_state::{ProcessSlot, SharedState},
    start_error::StartError,
};

/// Time that a plugin gets to clean up after a mount, a connection or a seal.
pub(crate) const CLEANUP_TIME_MAX: Duration = Duration::from_secs(5);
/// Time after a broken call in which the end of its process counts as the cause.
const CAUSE_TIME_MAX: Duration = Duration::from_secs(2);
/// Time after its timeout at which a call that may create a secret is cancelled.
const LATE_TIME_MAX: Duration = Duration::from_secs(300);

/// The use of a process by one mount, connection or seal. The process ends with its last link.
#[derive(Clone)]
pub(crate) struct Link {
    pub(crate) launch: LaunchSpec,
    pub(crate) process: Arc<Process>,
    pub(crate) started: Instant,
    /// Name of the link in a process that serves several.
    id: Option<String>,
    /// Keeps the slot alive, so that other links can find and share the process.
    _slot: Arc<ProcessSlot>,
}

/// A call without an answer.
pub(crate) struct Unanswered {
    /// `None` if the call has timed out.
    pub(crate) error: Option<CallError>,
    /// A sentence about the failure, for error messages.
    pub(crate) cause: String,
}

impl Link {
    /// Joins a process, or starts one.
    pub(crate) async fn open(
        shared: &SharedState,
        launch: LaunchSpec,
        host: Arc<dyn ProcessHost>,
    ) -> Result<Self, StartError> {
        let (process, slot) = shared.process(&launch, &host).await?;
        let id = process.is_multiplexed.then(|| crypto::random::base62(10));
        Ok(Self { launch, process, started: Instant::now(), id, _slot: slot })
    }

    /// Calls the plugin, for at most its `call_time`.
    pub(crate) async fn ask<A: Message + Default>(
        &self,
        method: &str,
        message: &impl Message,
    ) -> Result<A, Unanswered> {
        self.wait_for(self.process.channel.call(method, self.id.as_deref(), message)).await
    }

    /// Works like [`ask`](Self::ask), for a call that may create a secret. The timeout does not
    /// cancel the call, because nobody could then revoke the secret. Instead, `on_timeout` gets a
    /// future of the late answer.
    pub(crate) async fn ask_for_secret<A: Message + Default + 'static>(
        &self,
        method: &'static str,
        message: impl Message + 'static,
        on_timeout: impl FnOnce(Late<A>),
    ) -> Result<A, Unanswered> {
        let channel = self.process.channel.clone();
        let id = self.id.clone();
        let mut call =
            Box::pin(async move { channel.call::<A>(method, id.as_deref(), &message).await });

        let answer = self.wait_for(&mut call).await;
        if matches!(answer, Err(Unanswered { error: None, .. })) {
            let process = Arc::clone(&self.process);
            let name = self.launch.program.name.clone();
            on_timeout(Box::pin(wait_after_timeout(process, name, call)));
        }
        answer
    }

    /// Awaits a call for at most `call_time`, and finds the most useful cause of a failure.
    async fn wait_for<A>(
        &self,
        call: impl Future<Output = Result<A, CallError>>,
    ) -> Result<A, Unanswered> {
        let process = &self.process;
        let time = self.launch.rights.call_time;

        match timeout(time, call).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(error @ (CallError::NotSent | CallError::Broken(_)))) => {
                // The process has probably crashed, and the cause of its end says more than the
                // error.
                let end = timeout(CAUSE_TIME_MAX, process.life().ended()).await;
                let cause = end.map_or_else(|_| error.to_string(), |end| end.cause);
                Err(Unanswered { error: Some(error), cause })
            }
            Ok(Err(mut error)) => {
                let cause = error.to_string();
                if let CallError::Status(_, text) = &mut error
                    && let Some(remedy) = process.log().note_denial(text)
                {
                    *text = format!("{text}; {remedy}");
                }
                Err(Unanswered { cause, error: Some(error) })
            }
            Err(_) => {
                tokio::spawn(Arc::clone(process).end_if_frozen(self.id.clone()));
                let cause = format!("it has not answered within {time:?} (limit call_time)");
                Err(Unanswered { error: None, cause })
            }
        }
    }

    /// Returns the version that the plugin reports, or an empty text.
    pub(crate) async fn version(&self) -> String {
        let reported = self.ask::<Text>("logical.PluginVersion/Version", &Empty {}).await;
        reported.map(|version| version.text).unwrap_or_default()
    }

    /// Calls the method that ends this link. Reports whether the plugin has finished in time.
    pub(crate) async fn clean_up(&self, method: &str, message: &impl Message) -> bool {
        let call = self.process.channel.call::<Empty>(method, self.id.as_deref(), message);
        timeout(CLEANUP_TIME_MAX, call).await.is_ok()
    }
}

impl Unanswered {
    /// Returns the text of an error that the plugin itself has reported.
    pub(crate) fn refusal(&self) -> Option<&str> {
        match &self.error {
            Some(CallError::Status(_, text)) => Some(text),
            _ => None,
        }
    }

    /// Returns the error for a client. Its code is `Unconfirmed` if the plugin may have got the call.
    pub(crate) fn into_error(self, name: &str) -> Error {
        match self.error {
            Some(CallError::NotSent) => not_running(name, &self.cause),
            _ => unusable(name, &self.cause),
        }
    }
}

impl From<Unanswered> for String {
    fn from(unanswered: Unanswered) -> Self {
        unanswered.cause
    }
}

/// Waits for the answer to a call whose `call_time` is over. `name` is that of the plugin.
async fn wait_after_timeout<A>(
    process: Arc<Process>,
    name: String,
    call: impl Future<Output = Result<A, CallError>>,
) -> Result<A, Error> {
    let failed = |cause: &str| unusable(&name, cause);
    let permit = process.late_calls.try_acquire();
    let _permit = permit.map_err(|_| failed("too many of its calls are overdue"))?;

    let answer = timeout(LATE_TIME_MAX, call).await;
    let answer = answer.map_err(|_| failed("it has never answered"))?;
    answer.map_err(|error| match error {
        // The text of a database plugin may contain a password.
        CallError::Status(..) => failed("it has reported an error after the timeout"),
        other => failed(&other.to_string()),
    })
}

/// Returns the error of a call that has not reached its plugin.
pub(crate) fn not_running(name: &str, cause: &str) -> Error {
    Error::new(Code::Unavailable, format!("the plugin {name} does not run: {cause}"))
}

/// Returns the error of a call that has reached its plugin, but has no usable answer.
pub(crate) fn unusable(name: &str, cause: &str) -> Error {
    let text =
        format!("the request may have taken effect, but the plugin {name} has failed: {cause}");
    Error::new(Code::Unconfirmed, text)
}
