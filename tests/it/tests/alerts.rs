//! Tests of the alert rules and the dashboard in `config/monitoring`. They need `promtool`.

mod queries;
mod scrapes;

use std::{fs, process::Command};

use serde_json::Value;

use crate::support::repository;

const RULES: &str = "config/monitoring/alerts.yml";
const SCENARIOS: [&str; 2] =
    ["tests/it/tests/alerts/scenarios.yml", "tests/it/tests/alerts/error_rate.yml"];

/// An alert rule.
struct Alert {
    name: String,
    query: String,
    /// The lines of the rule after its query.
    settings: String,
}

impl Alert {
    /// Returns the rest of the line that has this key.
    fn setting(&self, key: &str) -> &str {
        let value = self.settings.lines().find_map(|line| line.trim().strip_prefix(key));
        value.unwrap_or_else(|| panic!("{} lacks {key}", self.name))
    }
}

fn read(path: &str) -> String {
    fs::read_to_string(repository().join(path)).unwrap()
}

fn alerts() -> Vec<Alert> {
    let parse = |text: &str| {
        let (name, rest) = text.split_once("expr: |").unwrap();
        let (query, settings) = rest.split_at(rest.find(" for: ").unwrap());
        Alert { name: name.trim().into(), query: query.into(), settings: settings.into() }
    };
    let alerts: Vec<Alert> = read(RULES).split("- alert: ").skip(1).map(parse).collect();
    assert!(!alerts.is_empty());
    alerts
}

fn dashboard() -> Value {
    serde_json::from_str(&read("config/monitoring/dashboard.json")).unwrap()
}

/// Runs `promtool` in the repository, and fails the test if it reports a problem.
fn promtool(arguments: &[&str]) {
    let output = Command::new("promtool").args(arguments).current_dir(repository()).output();
    let output = output.expect("promtool is needed; tests/run puts it into target/tools/bin");
    let text = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&text));
}

#[test]
fn prometheus_accepts_the_configuration_and_the_rules() {
    promtool(&["check", "config", "config/monitoring/prometheus.yml"]);
    promtool(&["check", "rules", RULES]);
}

#[test]
fn each_alert_fires_in_its_scenario_and_in_no_other() {
    promtool(&[["test", "rules"], SCENARIOS].concat());
    let scenarios = SCENARIOS.map(read).concat();
    for alert in alerts() {
        let name = format!("alertname=\"{}\"", alert.name);
        let fired = scenarios.lines().find(|line| line.contains(&name));
        let fired = fired.unwrap_or_else(|| panic!("{} has no scenario", alert.name));
        for rest in alert.settings.split("$labels.").skip(1) {
            let label = rest.split(' ').next().unwrap();
            assert!(fired.contains(&format!(" {label}=")), "{} lacks {label}", alert.name);
        }
    }
}

#[test]
fn each_alert_has_a_severity_and_its_texts() {
    for alert in alerts() {
        assert!(!alert.setting("summary: ").is_empty() && !alert.setting("remedy: ").is_empty());
        assert!(["warning", "critical"].contains(&alert.setting("severity: ")), "{}", alert.name);
    }
}

#[test]
fn the_guide_pages_for_exactly_the_critical_alerts() {
    let guide = read("docs/operate/monitoring.md");
    let table: String = guide.lines().filter(|line| line.starts_with('|')).collect();
    for alert in alerts() {
        let pages = table.contains(&format!("`{}`", alert.name));
        assert_eq!(pages, alert.setting("severity: ") == "critical", "{}", alert.name);
    }
}

#[test]
fn each_panel_uses_the_variables() {
    let dashboard = dashboard();
    let variables = dashboard["templating"]["list"].as_array().unwrap();
    assert_eq!(variables.iter().map(|it| &it["name"]).collect::<Vec<_>>(), ["datasource", "job"]);
    for panel in dashboard["panels"].as_array().unwrap().iter().filter(|it| it["type"] != "row") {
        assert_eq!(panel["datasource"]["uid"], "${datasource}", "{panel}");
        for target in panel["targets"].as_array().unwrap() {
            let selectors = queries::names(target["expr"].as_str().unwrap()).selectors;
            assert!(selectors.iter().all(|it| it.contains("job=\"$job\"")), "{target}");
        }
    }
}
