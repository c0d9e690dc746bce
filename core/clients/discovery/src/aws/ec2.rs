//! Finds instances with the call `DescribeInstances` of EC2.

use bytes::Bytes;
use cloud::aws::{FORM, xml::texts};
use plugin_api::{Error, Result};

use super::{Tag, client::Client};
use crate::{
    calls::{PAGES_MAX, refused, too_many_pages, unexpected},
    provider::Peer,
};

const CALL: &str = "DescribeInstances";

/// The kind of an instance's address, as the path of its XML element below the instance.
#[derive(Clone, Copy)]
pub(super) struct AddressType(&'static str);

impl AddressType {
    pub(super) fn parse(name: Option<&str>) -> Result<Self> {
        Ok(Self(match name {
            None | Some("private_v4") => "privateIpAddress",
            Some("public_v4") => "ipAddress",
            Some("public_v6") => "networkInterfaceSet/item/ipv6AddressesSet/item/ipv6Address",
            Some(_) => {
                return Err(Error::config("addr_type must be private_v4, public_v4 or public_v6"));
            }
        }))
    }
}

/// Returns the addresses of the running instances that have the tag.
pub(super) async fn peers(client: &Client, tag: &Tag, kind: AddressType) -> Result<Vec<Peer>> {
    let path =
        format!("DescribeInstancesResponse/reservationSet/item/instancesSet/item/{}", kind.0);
    let mut peers = Vec::new();
    let mut token = None;

    for _ in 0..PAGES_MAX {
        let page = page(client, tag, token.as_deref()).await?;
        let addresses = texts(&page, &path).ok_or_else(|| unexpected(CALL))?;
        peers.extend(addresses.iter().filter_map(|address| Peer::parse(address)));

        token = texts(&page, "DescribeInstancesResponse/nextToken").and_then(|mut all| all.pop());
        if token.as_deref().is_none_or(str::is_empty) {
            return Ok(peers);
        }
    }
    Err(too_many_pages(CALL))
}

/// Requests one page of instances. `token` is the `nextToken` of the previous page.
async fn page(client: &Client, tag: &Tag, token: Option<&str>) -> Result<Bytes> {
    let form = form_urlencoded::Serializer::new(String::new())
        .extend_pairs([("Action", CALL), ("Version", "2016-11-15"), ("MaxResults", "500")])
        .append_pair("Filter.1.Name", &format!("tag:{}", tag.key))
        .append_pair("Filter.1.Value.1", &tag.value)
        .append_pair("Filter.2.Name", "instance-state-name")
        .append_pair("Filter.2.Value.1", "running")
        .extend_pairs(token.map(|token| ("NextToken", token)))
        .finish();

    let response = client.post(&[FORM], form).await?;
    if response.status().is_success() {
        return Ok(response.into_body());
    }

    let [code, message] = ["Code", "Message"].map(|name| {
        texts(response.body(), &format!("Response/Errors/Error/{name}"))
            .unwrap_or_default()
            .concat()
    });
    let status = response.status().as_u16();
    Err(refused(CALL, status, &format!("{code}: {message}"), "ec2:DescribeInstances"))
}
