//! Support for servers that run older releases.
//!
//! | module | servers |
//! |---|---|
//! | `connectivity` | releases up to 0.4.0, whose connectivity report has no list of findings |
//! | `snapshots` | releases up to 0.3.0, which may replace data without saving it first |

pub(crate) mod connectivity;
pub(crate) mod snapshots;
