//! A server process on a simulated machine: a thread with a tokio runtime, and the threads that it starts.

use std::{
    sync::{Arc, mpsc},
    thread,
};

use tokio::{
    runtime::{Builder, Handle},
    sync::SetOnce,
};

use crate::Machine;

/// A process that runs until it is killed. A clone is the same process.
#[derive(Clone)]
pub struct Process {
    machine: Machine,
    runtime: Handle,
    killed: Arc<SetOnce<()>>,
}

impl Process {
    /// Starts a process without tasks. The machine must not be paused.
    pub fn start(machine: Machine) -> Self {
        let (sender, receiver) = mpsc::channel();
        thread::spawn(move || {
            machine.enter();
            let runtime = Builder::new_current_thread().enable_time().build().unwrap();
            sender.send(runtime.handle().clone()).unwrap();
            runtime.block_on(std::future::pending::<()>());
        });
        Self { machine, runtime: receiver.recv().unwrap(), killed: Arc::default() }
    }

    /// Returns the machine of the process.
    pub fn machine(&self) -> Machine {
        self.machine
    }

    /// Starts a task in the process.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(task);
    }

    /// Runs a task in the process, and returns its result, or `None` if the process is killed first.
    /// The task continues if the caller stops waiting.
    pub async fn run<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        tokio::select! {
            biased;
            done = self.runtime.spawn(task) => done.ok(),
            () = self.killed() => None,
        }
    }

    /// Ends the process at once. No destructor runs.
    pub fn kill(&self) {
        if self.killed.set(()).is_ok() {
            self.machine.kill();
        }
    }

    /// Waits until the process is killed.
    pub async fn killed(&self) {
        self.killed.wait().await;
    }
}
