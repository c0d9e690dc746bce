//! The settings that all simulated nodes start from.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use logical::Raw;
use node::{JoinSettings, NodeAddresses, NodeSettings, SystemTtls};
use plugin_api::Placement;
use simulation::Machine;

pub(crate) fn settings(machine: Machine) -> NodeSettings {
    let month = Duration::from_hours(32 * 24);
    let name = machine.to_string();
    NodeSettings {
        cluster_name: None,
        identity: NodeAddresses {
            hostname: name.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            api_addr: name.clone(),
            cluster_addr: name,
        },
        commit: "",
        waits: node::Waits::default(),
        backend_types: catalog::backend_types,
        programs: None,
        ttls: SystemTtls { default: month, max: month },
        lockout: Arc::default(),
        disable_server_identity_in_namespaces: false,
        ignored_request_parameters: Arc::default(),
        storage_kind: "simulated".to_owned(),
        storage_placement: Placement::Shared,
        is_witness: false,
        unseal_from_peers: false,
        join: JoinSettings::default(),
        audit_devices: Vec::new(),
        audit_restrictions: node::DeviceRestrictions::default(),
        rotation_guard: None,
        sys: node::SysSettings::default(),
        compared: Arc::default(),
        sanitized_config: logical::Data::new(),
        metrics: Arc::new(|_| Raw { status: 200, content_type: String::new(), body: Bytes::new() }),
        usage_gauge_period: None,
        maximum_gauge_cardinality: 500,
        plugins: Arc::new(Vec::new),
        log: None,
    }
}
