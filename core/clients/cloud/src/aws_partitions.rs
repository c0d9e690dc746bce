//! The partitions of AWS, and the endpoints in each.

/// A group of regions with its own accounts and domains.
struct Partition {
    /// Name in ARNs.
    name: &'static str,
    /// Prefix of the names of the regions.
    prefix: &'static str,
    /// Region for which IAM takes signatures.
    iam_region: &'static str,
    /// Domain of the IPv4 endpoints, and domain of the dual-stack endpoints.
    domains: [&'static str; 2],
}

const STANDARD: Partition = row("aws", "", "us-east-1", ["amazonaws.com", "api.aws"]);

/// The standard partition is last, because its prefix matches every region.
static PARTITIONS: [Partition; 8] = [
    row("aws-cn", "cn-", "cn-north-1", ["amazonaws.com.cn", "api.amazonwebservices.com.cn"]),
    row("aws-eusc", "eusc-", "eusc-de-east-1", ["amazonaws.eu", "api.amazonwebservices.eu"]),
    row("aws-iso", "us-iso-", "us-iso-east-1", ["c2s.ic.gov", "api.aws.ic.gov"]),
    row("aws-iso-b", "us-isob-", "us-isob-east-1", ["sc2s.sgov.gov", "api.aws.scloud"]),
    row("aws-iso-e", "eu-isoe-", "eu-isoe-west-1", ["cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"]),
    row("aws-iso-f", "us-isof-", "us-isof-south-1", ["csp.hci.ic.gov", "api.aws.hci.ic.gov"]),
    row("aws-us-gov", "us-gov-", "us-gov-west-1", STANDARD.domains),
    STANDARD,
];

const fn row(
    name: &'static str,
    prefix: &'static str,
    iam_region: &'static str,
    domains: [&'static str; 2],
) -> Partition {
    Partition { name, prefix, iam_region, domains }
}

fn of_region(region: &str) -> &'static Partition {
    PARTITIONS.iter().find(|it| region.starts_with(it.prefix)).unwrap_or(&STANDARD)
}

/// Returns the name of the partition that contains a region.
pub fn partition_of(region: &str) -> &'static str {
    of_region(region).name
}

/// Returns the domains of the endpoints in all partitions.
pub fn domains() -> impl Iterator<Item = &'static str> {
    PARTITIONS.iter().flat_map(|it| it.domains)
}

/// Returns the URL of a service in a region.
pub fn url(service: &str, region: &str, fips: bool, dual_stack: bool) -> String {
    let [ipv4, both] = of_region(region).domains;
    let domain = if dual_stack { both } else { ipv4 };
    // In GovCloud, the usual endpoint of EC2 is the one for FIPS.
    let has_one_endpoint = service == "ec2" && region.starts_with("us-gov-") && !dual_stack;
    let suffix = if fips && !has_one_endpoint { "-fips" } else { "" };
    format!("https://{service}{suffix}.{region}.{domain}")
}

/// Returns the region for which the IAM of a partition takes signatures, and its URL.
pub fn iam_endpoint(partition: &str) -> Option<(&'static str, String)> {
    let region = PARTITIONS.iter().find(|it| it.name == partition)?.iam_region;
    let endpoint = match partition {
        "aws" => "https://iam.amazonaws.com".to_owned(),
        "aws-us-gov" => "https://iam.us-gov.amazonaws.com".to_owned(),
        _ => url("iam", region, false, false),
    };
    Some((region, endpoint))
}

#[cfg(test)]
mod tests {
    use super::{iam_endpoint, partition_of, url};

    #[test]
    fn each_partition_has_its_domain() {
        for (region, domain, iam) in [
            ("eu-west-1", "amazonaws.com", "iam"),
            ("us-gov-east-1", "amazonaws.com", "iam.us-gov"),
            ("cn-northwest-1", "amazonaws.com.cn", "iam.cn-north-1"),
            ("eusc-de-east-1", "amazonaws.eu", "iam.eusc-de-east-1"),
            ("us-iso-west-1", "c2s.ic.gov", "iam.us-iso-east-1"),
            ("us-isob-east-1", "sc2s.sgov.gov", "iam.us-isob-east-1"),
            ("eu-isoe-west-1", "cloud.adc-e.uk", "iam.eu-isoe-west-1"),
            ("us-isof-east-1", "csp.hci.ic.gov", "iam.us-isof-south-1"),
        ] {
            assert_eq!(url("s3", region, false, false), format!("https://s3.{region}.{domain}"));
            let (_, endpoint) = iam_endpoint(partition_of(region)).unwrap();
            assert_eq!(endpoint, format!("https://{iam}.{domain}"));
        }
        assert_eq!(url("ec2", "us-east-1", true, true), "https://ec2-fips.us-east-1.api.aws");
        assert_eq!(
            url("ec2", "us-gov-east-1", true, false),
            "https://ec2.us-gov-east-1.amazonaws.com"
        );
    }
}
