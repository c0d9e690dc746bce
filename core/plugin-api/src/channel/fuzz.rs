//! Entry point for the fuzzer in `tests/fuzz`: the frames of a channel, sent through its real port.
//!
//! The server and a plugin run the same code, so one channel has the objects and the proxies of both.
//! The input is a script for the other side. The channel catches panics, but the fuzzer's panic hook
//! ends the process before that.
//!
//! - `script.rs`: the format of an input, and the seeds. `ledger.rs`: the checks.
//! - `proxies.rs`: the calls that the channel makes. `stub.rs`: the objects that it serves.

use std::{
    collections::VecDeque,
    sync::{Arc, LazyLock, Mutex},
};

use tokio::{
    runtime::{Builder, Handle, Runtime},
    task::{self, JoinHandle},
};

use self::{
    ledger::Ledger,
    script::{Line, Step},
    stub::Stub,
};
use super::{
    Channel, Exported, Frame, PROVIDER, PluginRuntime, State, provider::ProviderObject,
    remote::Remote,
};

mod ledger;
mod proxies;
mod script;
mod stub;

pub use self::script::seeds;

/// Number of rounds in which all calls must end. A proxy may start a further call in each round.
const CLOSING_ROUNDS: usize = 16;

/// All inputs share these channels, because a channel is never freed.
static SESSION: LazyLock<Session> = LazyLock::new(Session::new);

/// The tested channel, and the state of its other side.
struct Session {
    tested: &'static Channel,
    /// This channel only writes frames to the port of the tested channel.
    peer: &'static Channel,
    provider: Arc<ProviderObject>,
    /// The lines of the input that have not run yet.
    lines: Mutex<VecDeque<Line>>,
    ledger: Mutex<Ledger>,
}

/// Runs the input as a script. Checks that each call is answered exactly once, that each object is
/// released exactly once, and that the channel keeps nothing afterwards.
pub fn frames(input: &[u8]) {
    runtime().block_on(async {
        SESSION.start(input);
        SESSION.run_script().await;
        SESSION.finish().await;
    });
}

/// Returns a runtime without threads, so that an input always has the same result.
fn runtime() -> Runtime {
    Builder::new_current_thread().enable_time().build().unwrap()
}

/// Lets the tasks run, including those that other tasks start or wake.
async fn run_tasks() {
    for _ in 0..3 {
        task::yield_now().await;
    }
}

impl Session {
    fn new() -> Self {
        let read_error = |text: &[u8]| String::from_utf8_lossy(text).into_owned();
        let tested = Channel::of_server(read_error);
        let peer = Channel::of_server(read_error);

        // The first function stays, so the frames of the tested channel do not reach `peer`.
        tested.send_through(|frame| SESSION.observe(&frame));
        peer.pair_with(tested);

        let unused_runtime = Arc::new(PluginRuntime::new(runtime()));
        let provider = Arc::new(ProviderObject { provider: &Stub, _runtime: unused_runtime });
        Self { tested, peer, provider, lines: Mutex::default(), ledger: Mutex::default() }
    }

    /// Resets the session for a new input. The tested channel then has only its provider object.
    fn start(&self, input: &[u8]) {
        *self.lines.lock().unwrap() = script::lines(input);
        *self.ledger.lock().unwrap() = Ledger::default();

        let provider = Exported { object: self.provider.clone(), runtime: Some(Handle::current()) };
        *self.tested.state() = State { objects: [(PROVIDER, provider)].into(), ..State::default() };
    }

    /// Runs the steps of the script in their order.
    async fn run_script(&self) {
        let mut callers: Vec<JoinHandle<()>> = Vec::new();

        while let Some(step) = self.next_step(|_| true) {
            match step {
                Step::Send(frame) => self.send(frame),
                Step::Use { object, method } => {
                    self.ledger.lock().unwrap().lend(&[object]);
                    let object = Remote::new(self.tested, object);
                    callers.push(task::spawn(proxies::call(self.tested, object, method)));
                }
                Step::Abandon => callers.pop().iter().for_each(JoinHandle::abort),
                Step::RunTasks => run_tasks().await,
            }
        }
    }

    /// Takes the next line of the script, if it meets the condition.
    fn next_step(&self, condition: fn(&Line) -> bool) -> Option<Step> {
        let line = self.lines.lock().unwrap().pop_front_if(|line| condition(line))?;
        Some(line.step(&self.ledger.lock().unwrap()))
    }

    fn send(&self, frame: Frame) {
        self.ledger.lock().unwrap().note_sent(&frame);
        self.peer.send(frame);
    }

    /// Handles a frame of the tested channel. An immediate method needs its answer during this call.
    fn observe(&self, frame: &Frame) {
        self.ledger.lock().unwrap().check_received(frame);

        if matches!(frame, Frame::Call { .. })
            && let Some(Step::Send(reply)) = self.next_step(Line::is_immediate)
        {
            self.send(reply);
        }
    }

    /// Ends all calls and releases all objects. Panics if anything remains on either side.
    async fn finish(&self) {
        self.send(Frame::Release { object: PROVIDER });

        for _ in 0..CLOSING_ROUNDS {
            run_tasks().await;
            let frames = self.ledger.lock().unwrap().closing_frames();
            if frames.is_empty() && Handle::current().metrics().num_alive_tasks() == 0 {
                break;
            }
            frames.into_iter().for_each(|frame| self.send(frame));
        }

        self.ledger.lock().unwrap().check_settled();

        let state = self.tested.state();
        assert!(state.objects.is_empty(), "the channel keeps a released object");
        assert!(state.waiting.is_empty(), "the channel waits for a call that has ended");
        assert!(state.running.is_empty(), "the channel keeps a call that it has answered");
    }
}
