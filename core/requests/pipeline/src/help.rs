//! Requests for help. The node answers them from the description of the backend, so they never
//! reach a handler.

use logical::{Response, Result, budget};

use crate::stages::Target;

/// Returns the help for a path, or for the whole mount if the path is its root.
pub(crate) async fn answer(target: &Target<'_>) -> Result<Response> {
    if target.path.is_empty() {
        // This help has the schemas of all endpoints of the backend.
        budget::spend(budget::LARGE).await;
    }
    sys::help(&target.mount, target.path)
}
