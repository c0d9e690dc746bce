//! Reads what older releases have stored, and keeps them away from data that they would misread.
//!
//! | module | releases |
//! |---|---|
//! | `fence` | stops 0.1.0 (`0404d27e`) from data format 2 on |
//! | `record_prefix` | stops releases before 0.3.0 from data format 3 on, and builds of 0.1.0 without replication on a secondary |
//! | `exemptions` | keeps the meaning of the rate limit exemptions of releases before 0.3.0 |

pub(crate) mod exemptions;
pub(crate) mod fence;
pub(crate) mod record_prefix;
