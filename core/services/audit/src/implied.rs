//! Operations on other paths that a handler performs for its caller, such as the read of a copy.

use std::sync::Arc;

use logical::{Call, Memo, Namespace, Operation};
use parking_lot::Mutex;

/// An operation that the request pipeline audits as if the caller had requested it.
pub struct ImpliedOperation {
    /// Namespace of the path.
    pub namespace: Namespace,
    /// Operation of the equivalent request.
    pub operation: Operation,
    /// API path of that request. A final slash means everything in a folder or mount.
    pub path: String,
}

type Recorded = Arc<Mutex<Vec<ImpliedOperation>>>;

impl ImpliedOperation {
    /// Records an operation in the namespace of a request.
    pub fn record(call: &Call<'_>, operation: Operation, path: String) {
        Self { namespace: call.request.namespace.clone(), operation, path }.add_to(call.memo);
    }

    /// Records this operation in the memo of its request.
    pub fn add_to(self, memo: &Memo) {
        match memo.get::<_, Recorded>(&()) {
            Some(recorded) => recorded.lock().push(self),
            None => memo.insert((), Recorded::new(Mutex::new(vec![self]))),
        }
    }

    /// Removes and returns the recorded operations, so that the next attempt starts with none.
    pub fn take_all(memo: &Memo) -> Vec<Self> {
        let recorded = memo.get::<_, Recorded>(&());
        recorded.map(|it| std::mem::take(&mut *it.lock())).unwrap_or_default()
    }
}
