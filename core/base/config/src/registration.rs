//! The `service_registration` stanza.

use crate::{env::Environment, error::Result, section::Section, stanza::Stanza};

const KEY: &str = "service_registration";

/// The Kubernetes pod whose labels show the state of this node.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct PodRegistration {
    /// Namespace of the pod. Default: that of its service account.
    pub namespace: Option<String>,
    /// Name of the pod.
    pub pod_name: String,
}

/// Reads the stanza `service_registration "kubernetes"`.
pub(crate) fn read_kubernetes(
    root: &mut Section<'_>,
    env: Environment<'_>,
    warnings: &mut Vec<String>,
) -> Result<Option<PodRegistration>> {
    let Some(mut section) = of_type(root, "kubernetes", warnings)? else { return Ok(None) };
    let namespace = env.get("K8S_NAMESPACE").or(section.text("namespace")?);
    let pod_name = env.get("K8S_POD_NAME").or(section.text("pod_name")?);
    section.refuse_unknown()?;

    let pod_name = pod_name.ok_or_else(|| {
        section.error("pod_name", "is missing: set it, or the variable STRONGROOM_K8S_POD_NAME")
    })?;
    Ok(Some(PodRegistration { namespace, pod_name }))
}

/// Reads the stanza `service_registration "consul"`. The client of Consul checks its settings.
pub(crate) fn read_consul(
    root: &mut Section<'_>,
    warnings: &mut Vec<String>,
) -> Result<Option<Stanza>> {
    of_type(root, "consul", warnings)?.as_ref().map(Stanza::with_known_keys).transpose()
}

/// Returns the stanza with this label. Fails if any stanza has an unknown label.
fn of_type<'a>(
    root: &mut Section<'a>,
    label: &str,
    warnings: &mut Vec<String>,
) -> Result<Option<Section<'a>>> {
    let mut sections = root.sections(KEY, 1)?;
    let label_of = |section: &Section<'_>| section.label(0).to_ascii_lowercase();
    let is_known = |section: &Section<'_>| matches!(&*label_of(section), "kubernetes" | "consul");
    if let Some(other) = sections.iter().find(|section| !is_known(section)) {
        let problem = format!("must be \"kubernetes\" or \"consul\", not {:?}", other.label(0));
        return Err(other.error(KEY, problem));
    }

    sections.retain(|section| label_of(section) == label);
    Section::last_of(sections, KEY, warnings)
}

#[cfg(test)]
mod tests;
