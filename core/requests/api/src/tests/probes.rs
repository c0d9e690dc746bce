//! Checks each state of a node against each probe of `sys/health` in the manual, the charts and the
//! modules, and against all combinations of the parameters.

use std::{collections::BTreeSet, fs, path::Path};

use node::{Fault, Health, HealthState, ReplicationMode, Roles, WitnessState};

use super::exchanges::{health_of, node_in};
use crate::{BuildInfo, decode::Method, health::NodeHealth, query::Query};

/// A probe that accepts only the active node, once the cluster is initialized and unsealed.
const ACTIVE_ONLY: &str = "activecode=200&standbycode=429&sealedcode=200&uninitcode=200";

/// The first status that fails a probe: on Azure, for a matcher such as `200-299`, and in Kubernetes.
const FIRST_FAILURES: [u16; 3] = [201, 300, 400];

/// A node whose status a test requests.
#[derive(Clone, Copy, Debug)]
struct Probed {
    state: HealthState,
    is_witness: bool,
    is_dr_secondary: bool,
    answers_reads: bool,
    is_disconnected: bool,
    has_outage: bool,
}

impl Probed {
    const fn new(state: HealthState) -> Self {
        Self {
            state,
            is_witness: false,
            is_dr_secondary: false,
            answers_reads: false,
            is_disconnected: false,
            has_outage: false,
        }
    }

    fn healthy_standbys() -> [Self; 3] {
        let standby = Self::new(HealthState::Standby);
        [
            standby,
            Self { answers_reads: true, ..standby },
            Self { is_dr_secondary: true, ..standby },
        ]
    }

    /// Returns the states of this standby in an outage, which may end its reads and its connection.
    fn outages(self) -> [Self; 4] {
        let reading = Self { has_outage: true, ..self };
        let forwarding = Self { answers_reads: false, ..reading };
        let disconnect = |node| Self { is_disconnected: true, ..node };
        [reading, forwarding, disconnect(reading), disconnect(forwarding)]
    }

    fn status(self, probe: &str) -> u16 {
        let dr_secondary = Roles { dr: ReplicationMode::Secondary, ..Roles::default() };
        let node = Health {
            roles: self.is_dr_secondary.then_some(dr_secondary),
            witness: self.is_witness.then_some(WitnessState::Member),
            faults: self.has_outage.then_some(Fault::NO_ACTIVE_NODE).into_iter().collect(),
            ..node_in(self.state)
        };
        let build = BuildInfo::default();
        let health = NodeHealth {
            answers_reads: self.answers_reads,
            is_disconnected: self.is_disconnected,
            ..health_of(&node, &build)
        };

        let query = Query::parse(Some(probe)).unwrap();
        let status = |method| health.response(&query, method).unwrap().status.as_u16();
        assert_eq!(status(Method::Head), status(Method::Get));
        status(Method::Get)
    }
}

/// Adds the query of each `/v1/sys/health` in the text files below a path.
fn collect_probes(path: &Path, probes: &mut BTreeSet<String>) {
    if let Ok(entries) = fs::read_dir(path) {
        return entries.for_each(|entry| collect_probes(&entry.unwrap().path(), probes));
    }

    let text = fs::read_to_string(path).unwrap_or_default();
    for rest in text.split("/v1/sys/health").skip(1) {
        let query = rest.strip_prefix('?').unwrap_or_default();
        let mut parts = query.split(|it: char| !it.is_ascii_alphanumeric() && !"=&".contains(it));
        probes.insert(parts.next().unwrap_or_default().to_owned());
    }
}

fn assert_outage_passes_no_more(probe: &str) {
    for healthy in Probed::healthy_standbys() {
        for broken in healthy.outages() {
            for failure in FIRST_FAILURES {
                let is_right = broken.status(probe) >= failure || healthy.status(probe) < failure;
                assert!(is_right, "{broken:?} passes {probe:?}, which {healthy:?} fails");
            }
        }
    }
}

#[test]
fn the_shipped_probes_pass_only_nodes_that_serve() {
    let mut probes = BTreeSet::new();
    for folder in ["docs", "config"] {
        collect_probes(&testkit::repository().join(folder), &mut probes);
    }
    for known in ["", "standbyok=true", "standbyok=true&contact=true"] {
        assert!(probes.contains(known), "{known:?} is missing in {probes:?}");
    }

    let active = Probed::new(HealthState::Active);
    let mut useless = vec![
        Probed::new(HealthState::Uninitialized),
        Probed::new(HealthState::Sealed),
        Probed::new(HealthState::Removed),
        Probed { is_witness: true, ..Probed::new(HealthState::Sealed) },
        Probed { is_disconnected: true, ..Probed::new(HealthState::Standby) },
        Probed { is_dr_secondary: true, ..Probed::new(HealthState::Standby) },
        Probed { is_dr_secondary: true, ..active },
        Probed { has_outage: true, ..active },
    ];
    useless.extend(Probed::healthy_standbys().into_iter().flat_map(Probed::outages));

    for probe in &probes {
        assert_eq!(active.status(probe), 200, "{probe}");
        for node in &useless {
            assert!(node.status(probe) >= 400, "{node:?} passes {probe:?}");
        }
        assert_outage_passes_no_more(probe);
    }
}

#[test]
fn no_parameters_let_a_standby_pass_because_of_an_outage() {
    let choices: [&[&str]; 7] = [
        &["standbyok=true"],
        &["perfstandbyok=true"],
        &["sealedcode=200", "sealedcode=204"],
        &["standbycode=200", "standbycode=204", "standbycode=429"],
        &["performancestandbycode=200", "performancestandbycode=473"],
        &["drsecondarycode=200"],
        &["haunhealthycode=200"],
    ];

    let mut probes = vec![String::new()];
    for parameters in choices {
        let extend = |probe| parameters.iter().map(move |it| format!("{probe}&{it}"));
        let extended: Vec<String> = probes.iter().flat_map(extend).collect();
        probes.extend(extended);
    }
    for probe in &probes {
        assert_outage_passes_no_more(probe);
    }
}

#[test]
fn statuses_in_an_outage() {
    let standby = Probed { has_outage: true, ..Probed::new(HealthState::Standby) };
    let reading = Probed { answers_reads: true, ..standby };
    let disconnected = Probed { is_disconnected: true, ..standby };
    let secondary = Probed { is_dr_secondary: true, ..standby };

    for (node, probe, status) in [
        (standby, ACTIVE_ONLY, 429),
        (disconnected, ACTIVE_ONLY, 429),
        (secondary, "standbyok=true&sealedcode=200", 472),
        // A probe that removes the standby keeps doing so.
        (standby, "", 503),
        (standby, "standbyok=true", 503),
        (disconnected, "standbycode=200", 503),
        (disconnected, "standbyok=true&sealedcode=200", 474),
        // A liveness probe that accepts standbys and sealed nodes does not restart the standby.
        (standby, "standbyok=true&sealedcode=204&uninitcode=204", 204),
        (reading, "perfstandbyok=true&sealedcode=204", 204),
        (disconnected, "standbycode=200&sealedcode=200", 200),
        // The rule applies only to standbys, and only without `unhealthycode`.
        (standby, "unhealthycode=200", 200),
        (Probed { state: HealthState::Active, ..standby }, ACTIVE_ONLY, 200),
        (Probed::new(HealthState::Sealed), ACTIVE_ONLY, 200),
        (Probed::new(HealthState::Uninitialized), ACTIVE_ONLY, 200),
        (Probed::new(HealthState::Removed), ACTIVE_ONLY, 530),
    ] {
        assert_eq!(node.status(probe), status, "{node:?} with {probe:?}");
    }
}
