//! Tests of `provider=aws`.

use std::fs;

use discovery::{ADDRESSES_MAX, Search, Variables};
use serde_json::{Value, json};

use crate::double::{Double, Request, Response, found};

const KEYS: &str = "provider=aws region=eu-west-1 access_key_id=ID secret_access_key=SECRET";

fn page(instances: &str, token: &str) -> Response {
    let body = format!(
        "<?xml version=\"1.0\"?><DescribeInstancesResponse xmlns=\"urn:a\"><reservationSet><item>\
         <instancesSet>{instances}</instancesSet></item></reservationSet>{token}\
         </DescribeInstancesResponse>"
    );
    ("200 OK", body)
}

fn instance(ip: &str) -> String {
    format!("<item><privateIpAddress>{ip}</privateIpAddress></item>")
}

fn two_pages(request: &Request) -> Response {
    let complete = "<item><privateIpAddress>10.0.0.2</privateIpAddress><ipAddress>192.0.2.2</ipAddress>\
        <networkInterfaceSet><item><privateIpAddress>10.9.9.9</privateIpAddress><ipv6AddressesSet>\
        <item><ipv6Address>2001:db8::2</ipv6Address></item></ipv6AddressesSet></item>\
        </networkInterfaceSet></item>";
    match request.field("NextToken").as_deref() {
        Some("a&b") => page(&format!("{complete}{}", instance("10.0.0.1")), ""),
        _ => page(&instance("10.0.0.1"), "<nextToken>a&amp;b</nextToken>"),
    }
}

#[tokio::test]
async fn instances_of_all_pages_are_found() {
    let aws = Double::start(two_pages).await;
    let keys = format!(r#"{KEYS} session_token=T tag_key="a b" tag_value="x&Action=\"é\\""#);
    let search = aws.search(&keys, &[]);
    assert_eq!(found(&search).await, "10.0.0.1:8200 10.0.0.2:8200");
    let request = &aws.requests()[0];
    assert_eq!(request.field("Filter.1.Name").unwrap(), "tag:a b");
    assert_eq!(request.field("Filter.1.Value.1").unwrap(), "x&Action=\"é\\");
    assert_eq!(request.field("Filter.2.Value.1").unwrap(), "running");
    assert_eq!(request.headers["x-amz-security-token"], "T");
    assert!(request.headers["authorization"].contains("/eu-west-1/ec2/aws4_request"));
    for (kind, want) in [("public_v4", "192.0.2.2:8200"), ("public_v6", "[2001:db8::2]:8200")] {
        assert_eq!(found(&aws.search(&format!("{keys} addr_type={kind}"), &[])).await, want);
    }
}

#[tokio::test]
async fn the_sdk_finds_the_region_and_the_credentials() {
    let aws = Double::start(|request| {
        let role = json!({"Code": "Success", "AccessKeyId": "OF_INSTANCE", "SecretAccessKey": "s",
            "Token": "t", "Expiration": "2100-01-01T00:00:00Z"});
        let body = match request.target.trim_start_matches("/latest/") {
            "api/token" => {
                return ("200 OK\r\nx-aws-ec2-metadata-token-ttl-seconds: 600", "t".into());
            }
            "meta-data/placement/region" => "ap-south-1".to_owned(),
            "meta-data/iam/security-credentials/" => "role".to_owned(),
            "meta-data/iam/security-credentials/role" => role.to_string(),
            _ => return page(&instance("10.0.0.1"), ""),
        };
        ("200 OK", body)
    })
    .await;
    let file = aws.folder.path().join("config");
    let profile = "[default]\nregion=us-west-2\naws_access_key_id=OF_FILE\naws_secret_access_key=s";
    fs::write(&file, profile).unwrap();
    let key =
        [("AWS_ACCESS_KEY_ID", "OF_ENV"), ("AWS_SECRET_ACCESS_KEY", "s"), ("AWS_REGION", "a-1")];
    for (variables, id, region) in [
        (key.as_slice(), "OF_ENV", "a-1"),
        (&[("AWS_ACCESS_KEY", "OF_OLD"), ("AWS_SECRET_KEY", "s"), key[2]], "OF_OLD", "a-1"),
        (&[("AWS_CONFIG_FILE", file.to_str().unwrap())], "OF_FILE", "us-west-2"),
        (&[], "OF_INSTANCE", "ap-south-1"),
    ] {
        assert_eq!(found(&aws.search("provider=aws tag_key=a", variables)).await, "10.0.0.1:8200");
        let signature = aws.requests().pop().unwrap().headers["authorization"].clone();
        assert!(signature.contains(id) && signature.contains(region), "{signature}");
    }
}

#[tokio::test]
async fn tasks_of_all_clusters_are_found() {
    let aws = Double::start(|request| {
        let input: Value = serde_json::from_str(&request.body).unwrap();
        let task = |value: &str, ip: &str| {
            json!({"desiredStatus": "RUNNING", "tags": [{"key": "a", "value": value}],
                "attachments": [{"details": [{"name": "privateIPv4Address", "value": ip}]}]})
        };
        let output = match request.headers["x-amz-target"].split_once('.').unwrap().1 {
            "ListClusters" if input["nextToken"] == "n" => json!({"clusterArns": ["two"]}),
            "ListClusters" => json!({"clusterArns": ["one"], "nextToken": "n"}),
            "ListTasks" if input["cluster"] == "two" && input["family"] == "f" => {
                json!({"taskArns": vec!["task"; 101]})
            }
            "ListTasks" => json!({"taskArns": []}),
            _ => {
                let ip = format!("10.0.0.{}", input["tasks"].as_array().unwrap().len());
                json!({"tasks": [task("b", &ip), task("other", "10.9.9.9")]})
            }
        };
        ("200 OK", output.to_string())
    })
    .await;
    let search = aws.search(&format!("{KEYS} service=ecs ecs_family=f tag_key=a tag_value=b"), &[]);
    assert_eq!(found(&search).await, "10.0.0.100:8200 10.0.0.1:8200");
}

#[tokio::test]
async fn faults_of_the_service_are_explained() {
    let refusal = "<Response><Errors><Error><Code>AuthFailure</Code><Message>No.\ntoken: SECRET\
                   </Message></Error></Errors></Response>";
    for (response, want) in [
        (("403 No", refusal.to_owned()), "status 403 (AuthFailure: No); check the keys"),
        (("200 OK", "<html></html>".to_owned()), "has an unknown form"),
        (("200 OK", " ".repeat(17 << 20)), "more than 16777216 bytes"),
        (page(&instance("localhost/a"), ""), "found no running node"),
        (page(&instance("10.0.0.1").repeat(ADDRESSES_MAX + 1), ""), "more than 256 addresses"),
        (page("", "<nextToken>a</nextToken>"), "more than 200 pages"),
    ] {
        let aws = Double::start(move |_| response.clone()).await;
        let error = found(&aws.search(&format!("{KEYS} tag_key=a"), &[])).await;
        assert!(error.contains(want) && !error.contains("SECRET"), "{error}");
    }
}

#[tokio::test]
async fn throttling_is_not_reported_as_a_missing_permission() {
    let ec2 =
        "<Response><Errors><Error><Code>RequestLimitExceeded</Code></Error></Errors></Response>";
    let ecs = r#"{"__type": "ThrottlingException", "message": "Rate exceeded"}"#;
    for (service, status, body) in [("ec2", "503 Busy", ec2), ("ecs", "400 Busy", ecs)] {
        let aws = Double::start(move |_| (status, body.to_owned())).await;
        let error = found(&aws.search(&format!("{KEYS} service={service} tag_key=a"), &[])).await;
        assert!(error.contains("the service is busy"), "{service}: {error}");
    }
}

#[tokio::test]
async fn a_private_authority_must_be_named() {
    let aws = Double::start(two_pages).await;
    let text = format!("{KEYS} tag_key=a endpoint={}", aws.url);
    let folder = aws.folder.path().display();
    let mut variables = Variables::from([("HOME".to_owned(), folder.to_string())]);
    let error = found(&Search::parse(&text, variables.clone()).unwrap()).await;
    assert!(error.contains("certificate") && aws.requests().is_empty(), "{error}");
    variables.insert("AWS_CA_BUNDLE".to_owned(), format!("{folder}/ca.pem"));
    assert_eq!(
        found(&Search::parse(&text, variables).unwrap()).await,
        "10.0.0.1:8200 10.0.0.2:8200"
    );
}
