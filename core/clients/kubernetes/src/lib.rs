//! A small client of the Kubernetes API, which lists pods, sets their labels, and changes Leases.
//!
//! [`Client::in_cluster`] uses the service account of the pod in which the process runs, and
//! [`Client::from_kubeconfig`] uses a file of `kubectl`. The client sends each request once; the
//! caller decides about retries. Start reading in `client`.
//!
//! The crate `kube` is not used, because it needs `k8s-openapi` with the types of the whole API. It
//! also has its own HTTP client and TLS setup, and our connections must use `outbound` and `tls`.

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
