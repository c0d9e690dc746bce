//! The partitions of AWS, and the endpoints in each.

use plugin_api::units;

/// The kind of AWS's own endpoints that a client uses. It never applies to an explicit endpoint.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct EndpointVariant {
    /// Whether the endpoints must be validated for FIPS 140.
    pub fips: bool,
    /// Whether the endpoints must have IPv6 addresses, too.
    pub dual_stack: bool,
}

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

impl EndpointVariant {
    /// Returns the variant that the variables of an environment select.
    pub fn of(environment: &dyn Fn(&str) -> Option<String>) -> Self {
        let is_true = |name| environment(name).and_then(|it| units::boolean(&it)) == Some(true);
        Self {
            fips: is_true("AWS_USE_FIPS_ENDPOINT"),
            dual_stack: is_true("AWS_USE_DUALSTACK_ENDPOINT"),
        }
    }

    /// Returns the URL of a service in a region.
    pub fn url(self, service: &str, region: &str) -> String {
        let [ipv4_domain, dual_stack_domain] = of_region(region).domains;
        let name = format!("{service}{}", if self.fips { "-fips" } else { "" });

        match service {
            // S3 ignores `fips`: a server may select FIPS for its seal, but few regions have such
            // an endpoint for S3.
            "s3" => {
                let infix = if self.dual_stack { ".dualstack" } else { "" };
                format!("https://s3{infix}.{region}.{ipv4_domain}")
            }
            _ if self.dual_stack => format!("https://{name}.{region}.{dual_stack_domain}"),
            // In GovCloud, the usual endpoints of these services are those for FIPS.
            "dynamodb" | "ec2" if region.starts_with("us-gov-") => {
                format!("https://{service}.{region}.{ipv4_domain}")
            }
            _ => format!("https://{name}.{region}.{ipv4_domain}"),
        }
    }
}

/// Returns the standard URL of a service in a region.
pub fn url(service: &str, region: &str) -> String {
    EndpointVariant::default().url(service, region)
}

/// Returns the region for which the IAM of a partition takes signatures, and its URL.
pub fn iam_endpoint(partition: &str) -> Option<(&'static str, String)> {
    let region = PARTITIONS.iter().find(|it| it.name == partition)?.iam_region;
    let endpoint = match partition {
        "aws" => "https://iam.amazonaws.com".to_owned(),
        "aws-us-gov" => "https://iam.us-gov.amazonaws.com".to_owned(),
        _ => url("iam", region),
    };
    Some((region, endpoint))
}

#[cfg(test)]
mod tests {
    use super::{EndpointVariant, iam_endpoint, partition_of, url};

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
            assert_eq!(url("s3", region), format!("https://s3.{region}.{domain}"));
            let (_, endpoint) = iam_endpoint(partition_of(region)).unwrap();
            assert_eq!(endpoint, format!("https://{iam}.{domain}"));
        }
    }

    /// The hosts are the results of the endpoint rule sets in botocore, except that S3 ignores FIPS.
    #[test]
    fn the_variables_select_the_hosts_of_aws() {
        const FIPS: &[&str] = &["AWS_USE_FIPS_ENDPOINT"];
        const DUAL: &[&str] = &["AWS_USE_DUALSTACK_ENDPOINT"];
        const BOTH: &[&str] = &[FIPS[0], DUAL[0]];

        for (region, variables, host) in [
            ("us-west-2", FIPS, "dynamodb-fips.us-west-2.amazonaws.com"),
            ("us-west-2", DUAL, "dynamodb.us-west-2.api.aws"),
            ("us-west-2", BOTH, "ec2-fips.us-west-2.api.aws"),
            ("eu-west-1", FIPS, "s3.eu-west-1.amazonaws.com"),
            ("us-west-2", BOTH, "s3.dualstack.us-west-2.amazonaws.com"),
            ("us-gov-east-1", FIPS, "dynamodb.us-gov-east-1.amazonaws.com"),
            ("us-gov-east-1", FIPS, "ec2.us-gov-east-1.amazonaws.com"),
            ("us-gov-east-1", FIPS, "ecs-fips.us-gov-east-1.amazonaws.com"),
            ("cn-northwest-1", DUAL, "s3.dualstack.cn-northwest-1.amazonaws.com.cn"),
        ] {
            let variant = EndpointVariant::of(&|name| Some(variables.contains(&name).to_string()));
            let service = host.split(['.', '-']).next().unwrap();
            assert_eq!(variant.url(service, region), format!("https://{host}"));
        }
    }
}
