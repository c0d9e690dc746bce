//! Checks that no cluster exists before a self-initialization creates one on a clustered storage.
//!
//! Nodes without data cannot vote, so the configuration chooses the founder. The founder still asks
//! the nodes of its `retry_join` blocks, because it may have lost its disk while they hold a cluster.

use futures_util::future::join_all;
use logical::{Code, Error, Result};
use plugin_api::Candidate;
use supervision::facts::Facts;
use tokio::time::timeout;

use crate::{ClusterContact, InitStatus, lifecycle::init::STATUS_TIMEOUT};

const REMEDY: &str = "if this lasts and no cluster exists, name one node in initialize_first_node";

/// What the founder requires of the nodes in its `retry_join` blocks. None of them may be initialized.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum FounderRule {
    /// The first block leads only to this node, and all other nodes answer.
    ListedFirst,
    /// Like `ListedFirst`, but the first block has another host than `cluster_addr`. No further block
    /// may lead to this node, because the first name could then belong to several nodes.
    ListedByAlias,
    /// The node only looks for an existing cluster, and creates none yet.
    Search,
    /// Addresses without a server are ignored, because their nodes may start only after this one is ready.
    Named,
}

impl FounderRule {
    /// Reports whether the order of the `retry_join` blocks has chosen this node.
    pub fn is_inferred(self) -> bool {
        matches!(self, Self::ListedFirst | Self::ListedByAlias)
    }
}

/// The answer of one address to `sys/init`.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Found {
    ThisNode,
    Empty,
    Initializing,
    Initialized,
}

/// The result of one question.
struct Answer {
    /// Empty if the addresses of the block could not be found.
    address: String,
    found: Result<Found>,
}

/// Reports whether this node must create the cluster. An error says what the node waits for. The
/// caller has marked the initialization as running, by which the node recognizes its own answer.
///
/// The error has the code `PreconditionFailed` if a cluster may exist that this node cannot ask.
pub(super) async fn is_founder(facts: &Facts, rule: FounderRule) -> Result<bool> {
    let join = &facts.settings.join;
    let Some(first) = join.targets.first() else { return Ok(true) };
    // A node with a ticket has enrolled in an existing cluster. A non-voter cannot lead a new one.
    if first.contact.ticket().is_some() || first.candidate == Candidate::NonVoter {
        return Ok(false);
    }

    let asked = join.targets.iter().map(|it| ask_all(facts, it.contact.as_ref(), join.tries()));
    // The reason why the order of the blocks does not choose this node yet.
    let mut obstacle = None;
    // The error of a server that may belong to a cluster.
    let mut doubt = None;
    for (index, answers) in join_all(asked).await.into_iter().enumerate() {
        for Answer { address, found } in answers {
            match (found, rule) {
                (Ok(Found::Initialized), _) => return Ok(false),
                (Ok(Found::Initializing), _) => {
                    obstacle = Some(wait_reason(&address, "is about to initialize itself, too"));
                }
                (Ok(Found::Empty), _) if index == 0 && rule.is_inferred() => {
                    obstacle = Some(wait_reason(&address, "also leads to another node"));
                }
                (Ok(Found::ThisNode), FounderRule::ListedByAlias) if index > 0 => {
                    obstacle = Some(wait_reason(&address, "lists this node a second time"));
                }
                (Err(error), _) if error.code == Code::PreconditionFailed => doubt = Some(error),
                (Err(error), _) if rule.is_inferred() => obstacle = Some(error),
                _ => {}
            }
        }
    }

    if let Some(error) = doubt {
        return Err(error);
    }
    if let Some(mut error) = obstacle {
        error.public = format!("{}; {REMEDY}", error.public).into();
        return Err(error);
    }
    if rule == FounderRule::Search {
        return Err(wait_reason("this node", "looks for an existing cluster"));
    }
    Ok(true)
}

/// Asks each node of a contact `tries` times, because a load balancer leads to several nodes.
async fn ask_all(facts: &Facts, contact: &dyn ClusterContact, tries: usize) -> Vec<Answer> {
    let addresses = match contact.nodes().await {
        Ok(addresses) => addresses,
        Err(error) => {
            let error = match error.code {
                Code::Internal => cluster_may_exist("the search of auto_join fails", error),
                _ => error,
            };
            return vec![Answer { address: String::new(), found: Err(error) }];
        }
    };

    let mut questions = Vec::new();
    for address in addresses.iter().cycle().take(addresses.len().saturating_mul(tries)) {
        questions.push(examine(facts, contact, address));
    }
    join_all(questions).await
}

/// Asks one address. If a server listens there but gives no status, a cluster may exist.
async fn examine(facts: &Facts, contact: &dyn ClusterContact, address: &str) -> Answer {
    let found = match ask(facts, contact, address).await {
        // A node never answers `sys/init` with status 503, but an empty load balancer does.
        Err(error) if matches!(error.code, Code::NotFound | Code::Sealed) => Err(error),
        Err(error) if contact.is_listening(address).await => {
            Err(cluster_may_exist(&format!("a server at {address} gives no status"), error))
        }
        found => found,
    };
    Answer { address: address.to_owned(), found }
}

async fn ask(facts: &Facts, contact: &dyn ClusterContact, address: &str) -> Result<Found> {
    let response = timeout(STATUS_TIMEOUT, contact.send(address, "sys/init", None)).await;
    let response = response.map_err(|_| wait_reason(address, "does not answer"))??;
    let status: InitStatus = serde_json::from_value(response)
        .map_err(|_| wait_reason(address, "does not answer like a node"))?;

    Ok(match status.initializing {
        _ if status.initialized => Found::Initialized,
        Some(id) if id == facts.id => Found::ThisNode,
        Some(_) => Found::Initializing,
        None => Found::Empty,
    })
}

fn cluster_may_exist(problem: &str, cause: Error) -> Error {
    let text = format!(
        "{problem}, so a cluster may exist; correct the cause that the log names, or remove this \
         retry_join block"
    );
    Error { code: Code::PreconditionFailed, ..Error::unavailable(text, cause) }
}

fn wait_reason(subject: &str, problem: &str) -> Error {
    Error::new(Code::Upstream, format!("{subject} {problem}"))
}
