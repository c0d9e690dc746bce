//! Asks an etcd member for its cluster, version and alarms, as far as the user may know them.
//!
//! The request `Maintenance.Status` needs the role root in etcd 3.4.42 to 3.4.45, 3.5.28 to 3.5.31
//! and 3.6.0 to 3.6.11. The storage needs only the permission for its keys.

use etcd_client::{AlarmAction, AlarmType, Client, Error as ClientError, GetOptions};

use crate::{cluster::kv, error::is_permission_denied};

/// The cluster and the version of an etcd member.
pub(crate) struct MemberStatus {
    pub(crate) cluster_id: u64,
    /// The version of etcd, or `None` if the user may not read it.
    pub(crate) version: Option<String>,
}

/// Asks a member for its cluster and its version. `key` is an etcd key that the user may read.
pub(crate) async fn identify(client: &Client, key: &str) -> Result<MemberStatus, ClientError> {
    match client.maintenance_client().status().await {
        Ok(status) => Ok(MemberStatus {
            cluster_id: status.header().map_or(0, |header| header.cluster_id()),
            version: Some(status.version().to_owned()),
        }),
        Err(error) if is_permission_denied(&error) => {
            // The header of each response has the cluster ID.
            let options = GetOptions::new().with_count_only().with_serializable();
            let response = kv(client).get(key, Some(options)).await?;
            let cluster_id = response.header().map_or(0, |header| header.cluster_id());
            Ok(MemberStatus { cluster_id, version: None })
        }
        Err(error) => Err(error),
    }
}

/// Returns the name of an alarm that etcd has raised, such as `NOSPACE`.
pub(crate) async fn alarm(client: &Client) -> Result<Option<String>, ClientError> {
    match client.maintenance_client().status().await {
        Ok(status) => {
            let alarm = status.errors().iter().find_map(|error| error.split_once("alarm:"));
            return Ok(alarm.map(|(_, alarm)| alarm.trim().to_owned()));
        }
        Err(error) if is_permission_denied(&error) => (),
        Err(error) => return Err(error),
    }

    // This request is the second choice, because etcd writes it to its Raft log.
    match client.maintenance_client().alarm(AlarmAction::Get, AlarmType::None, None).await {
        Ok(raised) => Ok(raised.alarms().iter().find_map(|member| match member.alarm() {
            AlarmType::None => None,
            alarm => Some(alarm.as_str_name().to_owned()),
        })),
        // Some versions refuse this request too. Writes still report a full etcd.
        Err(error) if is_permission_denied(&error) => Ok(None),
        Err(error) => Err(error),
    }
}
