//! Audit log: who did what and with which result, as JSON lines on one or more devices.
//!
//! The request pipeline calls [`Broker::open`] before the engine, which writes the request entry,
//! and [`Trail::close`] after the engine, which writes the response entry. The server refuses a
//! request, or withholds its response, if no device accepts the entry. Secrets in entries are
//! replaced by HMACs, with a different key for each device.
//!
//! Start reading at [`trail`]. The format of entries is in `entry`, the devices are in [`device`],
//! [`file`](mod@file) and `remote`.

mod confined;
mod declared;
mod delivery;
pub mod device;
mod entry;
pub mod file;
pub mod headers;
mod health;
mod implied;
pub mod import;
pub mod info;
mod json;
mod open_device;
pub mod record;
mod refresh;
mod remote;
mod restrictions;
pub mod store;
pub mod trail;
mod trial;

pub use crate::{
    device::Device,
    health::AuditHealth,
    implied::ImpliedOperation,
    info::{AuditedMount, AuditedRequest, AuditedResult, FORM_MARKER, Permission},
    record::{DeclaredDevice, DeviceOptions, DeviceRecord},
    restrictions::DeviceRestrictions,
    trail::{Broker, Trail},
    trial::DeviceTrial,
};
