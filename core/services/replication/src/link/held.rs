//! Keeps all links closed on a cluster that is a copy of another one. The copy has the same IDs and
//! secrets as the original.

use crate::link::{ConnectionState, Kind, Links};

impl Links {
    /// Closes each connection of another cluster, and shows `problem` in the status. Never returns.
    /// Use it instead of [`Links::run`].
    pub async fn stay_closed(&self, problem: &str) {
        tokio::join!(
            self.close_each_connection(),
            self.keep_showing(Kind::Dr, problem),
            self.keep_showing(Kind::Performance, problem),
        );
    }

    async fn close_each_connection(&self) {
        let mut accepted = self.state.accepted.lock().await;
        while accepted.recv().await.is_some() {}
    }

    /// Keeps a problem in the status of a secondary.
    async fn keep_showing(&self, kind: Kind, problem: &str) {
        let state = self.state.of(kind);
        // A change of the link clears the status.
        let mut restart = state.restart.subscribe();

        while self.host.roles().is_secondary(kind) {
            state.upstream.send_modify(|upstream| {
                upstream.state = ConnectionState::TransientFailure;
                upstream.problem = Some(problem.to_owned());
            });
            // The sender lives as long as `self`.
            let _ = restart.changed().await;
        }
    }
}
