//! The regular request of an enrolled node for its present certificate.

use std::time::Duration;

use peering::{CHECK_IN, CheckIn};

use crate::{
    Enrollment, Error, Failure, PeerFolder,
    contact::{exchange, first_answer},
    folder::PUBLIC,
    join::with_first,
};

/// Result of a successful request for a node's certificate.
pub struct Renewal {
    /// The certificate that the folder contains now. `None` if the cluster issues no certificates.
    pub certificate: Option<String>,
    /// Time after which the node should ask again.
    pub interval: Duration,
}

/// Asks the cluster for the node's certificate, and writes it and the cluster's addresses to the
/// folder. The cluster decides when a certificate is renewed, so the node's clock does not matter.
pub async fn check_in(folder: &PeerFolder, enrollment: &Enrollment) -> Result<Renewal, Failure> {
    let local = |error: Error| Failure::Temporary(error.to_string());
    let ticket = folder.ticket(enrollment).map_err(local)?;
    let attempt = |address| exchange::<CheckIn>(address, None, &ticket, CHECK_IN, &());
    let (address, response) = first_answer(&enrollment.addresses, &attempt).await?;

    // The setup may have enrolled the node again in the meantime.
    if folder.enrollment().map_err(local)?.as_ref() != Some(enrollment) {
        return Err(Failure::Temporary("the enrollment has changed".to_owned()));
    }

    if let Some(certificate) = &response.certificate {
        folder.write(&folder.cert_file(), certificate, PUBLIC).map_err(local)?;
    }
    // The file is rewritten only for a new address, and not for a change of the order.
    let addresses = with_first(address, response.addresses);
    if addresses.iter().any(|address| !enrollment.addresses.contains(address)) {
        folder.store_enrollment(&Enrollment { addresses, ..enrollment.clone() }).map_err(local)?;
    }

    let interval = Duration::from_secs(response.interval.max(1));
    Ok(Renewal { certificate: response.certificate, interval })
}

/// The status of a node's enrollment, as its cluster reports it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Standing {
    /// The enrollment is valid, and a clustered storage has a member with the node's ID.
    Member,
    /// The enrollment is valid.
    Enrolled,
    /// The cluster refuses the node, or another cluster answers at its addresses.
    Refused,
    /// No active node answers.
    Unknown,
}

/// Asks the cluster whether it accepts an enrollment, and which URL it has for the node. Writes no file.
pub async fn standing(folder: &PeerFolder, enrollment: &Enrollment) -> (Standing, Option<String>) {
    let Ok(ticket) = folder.ticket(enrollment) else { return (Standing::Refused, None) };
    let attempt = |address| exchange::<CheckIn>(address, None, &ticket, CHECK_IN, &());
    match first_answer(&enrollment.addresses, &attempt).await {
        Ok((_, found)) => {
            let is_member = found.members.iter().any(|it| it.id == ticket.id);
            (if is_member { Standing::Member } else { Standing::Enrolled }, found.api_addr)
        }
        Err(Failure::Refused(_) | Failure::Foreign(_)) => (Standing::Refused, None),
        Err(Failure::Temporary(_)) => (Standing::Unknown, None),
    }
}
