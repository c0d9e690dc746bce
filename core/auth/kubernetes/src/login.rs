//! Logins, and the renewal of their tokens.

use std::{collections::BTreeMap, time::Duration};

use jose::{Algorithm, Claims, Jwt};
use sdk::{
    Alias, AuthMethod, Context, Error, JsonSchema, LoginTerms, MountInfo, Renewal, Result,
    Sensitive, Subject, Verdict,
};
use serde::{Deserialize, Serialize};

use crate::{
    Kubernetes,
    account::Account,
    api::{Api, Failure},
    cluster::Cluster,
    config::Config,
    error::denied,
    roles::{AliasSource, ROLES, Settings},
    selector::Selector,
};

/// Clock skew that the server tolerates. The API server tolerates the same.
const LEEWAY: Duration = Duration::from_secs(60);
/// Time for which a renewal waits for the API server.
const RENEWAL_TIME_MAX: Duration = Duration::from_secs(5);
/// Start of the annotations that become metadata of the alias.
const ANNOTATION: &str = "vault.hashicorp.com/alias-metadata-";

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct Credentials {
    /// Name of the role.
    role: String,
    /// Service account token.
    jwt: Sensitive,
}

/// The data that is stored with a token. A renewal asks the API server about `jwt` again.
#[derive(Deserialize, Serialize)]
pub(crate) struct Session {
    pub(crate) role: String,
    pub(crate) jwt: Sensitive,
    /// The account of an imported token, which has no `jwt`. A renewal compares only its names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) imported: Option<Account>,
}

/// A token that has passed the local checks. The API server has not reviewed it yet.
struct Candidate<'a> {
    jwt: &'a Sensitive,
    claims: Claims,
    account: Account,
    role: &'a Settings,
    /// The label selector that the account's namespace must meet, unless the role lists the
    /// namespace.
    selector: Option<&'a str>,
}

/// Whether the token of a service account has expired at the time of a renewal.
#[derive(Clone, Copy)]
enum Validity {
    Current,
    Expired,
}

impl<'a> Candidate<'a> {
    /// Checks a token's issuer, audience and account, but not its times. Checks the signature only
    /// if `pem_keys` is set; otherwise the review does that.
    fn new(cluster: &Cluster, role: &'a Settings, jwt: &'a Sensitive) -> Result<Self> {
        let parsed = Jwt::parse(jwt.expose()).map_err(|_| Error::no_token())?;
        let claims = match cluster.keys.as_slice() {
            [] => parsed.unverified_claims().clone(),
            keys => parsed.verify(keys, &Algorithm::ALL).map_err(|_| Error::no_token())?,
        };

        if cluster.issuer().is_some_and(|issuer| claims.text("iss") != Some(issuer)) {
            return Err(denied("invalid issuer (iss) claim"));
        }
        if !role.audience.is_empty() && !claims.audiences().contains(&role.audience.as_str()) {
            return Err(denied(
                "invalid audience (aud) claim: audience claim does not match any expected audience",
            ));
        }

        let account = Account::of(&claims).ok_or_else(Error::no_token)?;
        Ok(Self { selector: role.admit(&account)?, jwt, claims, account, role })
    }

    /// Asks the API server whether the token is valid, with a `TokenReview`.
    async fn review(&self, api: &Api) -> Result<(), Failure> {
        let audiences = match self.role.audience.as_str() {
            "" => self.claims.audiences(),
            audience => vec![audience],
        };
        api.review(self.jwt, &self.account, &audiences).await
    }

    async fn check_namespace(&self, api: &Api) -> Result<(), Failure> {
        let Some(selector) = self.selector else { return Ok(()) };
        let labels = api.namespace(self.jwt, &self.account).await?.labels;
        if Selector::parse(selector).map_err(Failure::Refused)?.matches(&labels) {
            return Ok(());
        }
        Err(Failure::Refused(denied("namespace not authorized")))
    }

    /// Asks the API server about a login. Returns the metadata from the account's annotations.
    async fn confirm_login(
        &self,
        cluster: &Cluster,
        mount: &MountInfo,
    ) -> Result<BTreeMap<String, String>> {
        let api = cluster.api(mount).await?;
        self.review(&api).await?;
        self.check_namespace(&api).await?;
        if !cluster.config.use_annotations_as_alias_metadata {
            return Ok(BTreeMap::new());
        }

        let mut metadata = BTreeMap::new();
        for (key, value) in api.account(self.jwt, &self.account).await?.annotations {
            if let Some(name) = key.strip_prefix(ANNOTATION) {
                metadata.insert(name.to_owned(), value);
            }
        }
        Ok(metadata)
    }

    /// Asks the API server whether the account and its namespace are still acceptable. An expired
    /// token cannot be reviewed, so the server then reads the account instead.
    async fn check_account_and_namespace(
        &self,
        api: &Api,
        validity: Validity,
    ) -> Result<(), Failure> {
        let account = match validity {
            Validity::Current => self.review(api).await,
            // No valid token is left with which the server could ask.
            Validity::Expired if !api.has_reviewer() => return Ok(()),
            Validity::Expired => match api.account(self.jwt, &self.account).await {
                // Most reviewers may not read accounts. A warning for each renewal would fill the
                // log.
                Err(Failure::Forbidden(_)) => Ok(()),
                account => account.map(drop),
            },
        };

        // If the check of the account got no answer, the namespace can still refuse the renewal.
        match account {
            Err(Failure::Refused(_)) => account,
            _ => self.check_namespace(api).await.and(account),
        }
    }

    /// Checks a renewal. Fails only if the cluster refuses the account, and logs other failures. An
    /// outage of the cluster must not end the leases of running pods. Also, Vault makes no such
    /// check, so a reviewer that was set up for Vault may lack the permission.
    async fn confirm_renewal(
        &self,
        cluster: &Cluster,
        mount: &MountInfo,
        validity: Validity,
    ) -> Result<()> {
        let asking = async {
            let api = cluster.api(mount).await.map_err(Failure::Unanswered)?;
            self.check_account_and_namespace(&api, validity).await
        };

        let cause = match tokio::time::timeout(RENEWAL_TIME_MAX, asking).await {
            Ok(Err(Failure::Refused(error))) => return Err(error),
            Ok(Err(Failure::Unanswered(error) | Failure::Forbidden(error))) => error.public,
            Ok(Ok(())) => return Ok(()),
            Err(_) => "the Kubernetes API did not answer in time".into(),
        };
        tracing::warn!("{} renews a token without a check of its account: {cause}", mount.path);
        Ok(())
    }

    /// Returns the settings on which the API server's answers depend. [`Context::once`] reuses the
    /// answers in a rerun of the handler while these are unchanged.
    fn memo_key(&self, cluster: &Cluster) -> (Config, String, Option<String>) {
        (cluster.config.clone(), self.role.audience.clone(), self.selector.map(str::to_owned))
    }
}

pub(crate) async fn login(
    _: &Kubernetes,
    cx: Context<'_>,
    given: Credentials,
) -> Result<Verdict<Session>> {
    let jwt = Sensitive::from(sdk::trim(given.jwt.expose()).to_owned());
    if given.role.is_empty() {
        return Err(Error::invalid("missing role"));
    }
    if jwt.expose().is_empty() {
        return Err(Error::invalid("missing jwt"));
    }

    let name = given.role.to_lowercase();
    let role = ROLES.get(cx.view, &name).await?;
    let role = role.ok_or_else(|| Error::invalid(format!("invalid role name {:?}", given.role)))?;

    let cluster = Cluster::of(cx.view).await?;
    let candidate = Candidate::new(&cluster, &role.settings, &jwt)?;
    candidate.claims.check_times(cx.now, LEEWAY).map_err(|error| denied(error.public))?;
    let annotations =
        cx.once(candidate.memo_key(&cluster), candidate.confirm_login(&cluster, cx.mount)).await?;

    let Candidate { account, claims, .. } = candidate;
    let mut metadata = account.metadata(&claims);
    if let Some(key) = annotations.keys().find(|key| metadata.contains_key(*key)) {
        return Err(Error::invalid(format!(
            "the annotation {ANNOTATION}{key} of the service account is reserved; remove it"
        )));
    }

    let alias = Alias {
        name: match role.settings.alias_name_source {
            AliasSource::Uid => account.uid,
            AliasSource::Name => format!("{}/{}", account.namespace, account.name),
        },
        metadata: (*annotations).clone().into_iter().chain(metadata.clone()).collect(),
    };

    metadata.insert("role".to_owned(), name.clone());
    let display_name = format!("{}-{}", account.namespace, account.name);
    let subject = Subject { alias, display_name, metadata, ..Subject::default() };
    Ok(role.settings.token.accept(&cx, subject, Session { role: name, jwt, imported: None }))
}

impl AuthMethod for Kubernetes {
    type Session = Session;

    async fn renew(&self, cx: Renewal<'_>, session: Session) -> Result<LoginTerms> {
        let Some(role) = ROLES.get(cx.view, &session.role).await? else {
            let text = format!("role {} does not exist during renewal", session.role);
            return Err(Error::invalid(text));
        };
        let terms = role.settings.token.renew(&cx, &[])?;

        if let Some(account) = &session.imported {
            // A reviewer that was set up for Vault may not read accounts, so the cluster is not asked.
            return role.settings.admit(account).map(|_| terms);
        }

        let cluster = Cluster::of(cx.view).await?;
        let candidate = Candidate::new(&cluster, &role.settings, &session.jwt)?;
        let validity = match candidate.claims.time("exp")? {
            Some(expiry) if expiry <= cx.now.as_second() => Validity::Expired,
            _ => Validity::Current,
        };
        let confirming = candidate.confirm_renewal(&cluster, cx.mount, validity);
        cx.once(candidate.memo_key(&cluster), confirming).await?;
        Ok(terms)
    }
}
