//! The `service_registration` stanza.
//!
//! No mistake in this stanza is an error, because earlier versions start with any content.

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

/// Reads the last stanza `service_registration "kubernetes"`, and warns of unknown types.
pub(crate) fn read(
    root: &mut Section<'_>,
    env: Environment<'_>,
    warnings: &mut Vec<String>,
) -> Option<PodRegistration> {
    read_kubernetes(root, env, warnings).unwrap_or_else(|error| {
        warnings.push(format!("{error}; {KEY} has no effect, and the server labels no pod"));
        None
    })
}

/// Reads the last stanza `service_registration "consul"`.
pub(crate) fn read_consul(root: &mut Section<'_>, warnings: &mut Vec<String>) -> Option<Stanza> {
    // An error is dropped here, because the function `read` already warns of a stanza without a
    // label.
    let section = last_of_type(root.sections(KEY, 1).ok()?, "consul", warnings)?;
    let warn = |error| warnings.push(format!("{error}; {KEY} \"consul\" has no effect"));
    Stanza::rest_of(&section).map_err(warn).ok()
}

/// Returns the last stanza with this label, and warns of earlier ones.
fn last_of_type<'a>(
    mut sections: Vec<Section<'a>>,
    label: &str,
    warnings: &mut Vec<String>,
) -> Option<Section<'a>> {
    sections.retain(|section| section.label(0) == label);
    let last = sections.pop();
    warnings.extend(sections.iter().map(|earlier| {
        format!("{}: {KEY} has no effect, because a later stanza replaces it", earlier.location())
    }));
    last
}

fn read_kubernetes(
    root: &mut Section<'_>,
    env: Environment<'_>,
    warnings: &mut Vec<String>,
) -> Result<Option<PodRegistration>> {
    let sections = root.sections(KEY, 1)?;
    let others = sections.iter().filter(|it| !matches!(&*it.label(0), "kubernetes" | "consul"));
    warnings.extend(others.map(|other| {
        format!(
            "{}: {KEY} {:?} has no effect on this version of the server: only \"kubernetes\" and \
             \"consul\" exist; find the active node with sys/health",
            other.location(),
            other.label(0)
        )
    }));

    let Some(mut section) = last_of_type(sections, "kubernetes", warnings) else { return Ok(None) };
    let namespace = env.get("K8S_NAMESPACE").or(section.text("namespace")?);
    let pod_name = env.get("K8S_POD_NAME").or(section.text("pod_name")?);
    section.warn_unknown(warnings);
    let pod_name = pod_name.ok_or_else(|| {
        section.error("pod_name", "is missing: set it, or the variable STRONGROOM_K8S_POD_NAME")
    })?;
    Ok(Some(PodRegistration { namespace, pod_name }))
}

#[cfg(test)]
mod tests;
