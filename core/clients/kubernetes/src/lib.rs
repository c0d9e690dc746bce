//! A small client of the Kubernetes API, which lists pods, sets their labels, and changes Leases.
//!
//! [`Client::in_cluster`] uses the service account of the pod in which the process runs, and
//! [`Client::from_kubeconfig`] uses a file of `kubectl`. The client sends each request once; the
//! caller decides about retries. Start reading in `client`.

mod client;
mod in_cluster;
mod kubeconfig;
mod leases;
mod pods;
mod settings;

pub use outbound::Resolver;

pub use crate::{
    client::Client,
    in_cluster::service_account_directory,
    leases::Lease,
    pods::{Pod, PodPort, Selectors},
    settings::Environment,
};
