//! `login -method=azure`: logs in with an access token of the machine's identity.

use super::Method;

pub(super) const METHOD: Method = Method {
    name: "azure",
    help: "Logs in with a Microsoft Entra access token. Without jwt, the command gets a token \
           for the identity in the AZURE_* variables, or for the managed identity. On a virtual \
           machine, it also reads the instance metadata.\n\n    \
           $ strongroom login -method=azure role=web\n\n\
           Configuration:\n\n  \
           role=<string>                  Name of the role.\n  \
           resource=<string>              Audience of the token, as in the configuration of the\n                                 \
           auth method. The default is https://management.azure.com/.\n  \
           client_id=<string>             Chooses one of several user-assigned identities.\n  \
           jwt=<string>                   An access token, or @FILE.\n  \
           subscription_id=<string>       Subscription of the resource.\n  \
           resource_group_name=<string>   Resource group of the resource.\n  \
           vm_name, vmss_name or resource_id=<string>   The resource.\n  \
           mount=<string>                 Path of the auth method. The default is azure.",
    #[cfg(feature = "auth-azure")]
    login: machine::login,
    #[cfg(not(feature = "auth-azure"))]
    login: super::attempt::with_fields,
};

#[cfg(feature = "auth-azure")]
mod machine {
    use cloud::{
        Http,
        azure::{self, Identity, Login},
    };
    use serde_json::{Map, Value};

    use super::super::Attempt;
    use terminal::{Failure, Outcome, show::Secret};

    /// The parameters of a login, and their names in the metadata of a machine.
    const NAMES: [(&str, &str); 4] = [
        ("subscription_id", "subscriptionId"),
        ("resource_group_name", "resourceGroupName"),
        ("vm_name", "name"),
        ("vmss_name", "vmScaleSetName"),
    ];

    pub(super) fn login(attempt: &mut Attempt<'_>) -> Outcome<Secret> {
        let mut fields = attempt.fields()?;
        if !fields.contains_key("jwt") {
            let added = attempt.session.block_on(add_token(&mut fields));
            added.map_err(|why| Failure::Local(format!("Error authenticating: {why}")))?;
        }
        attempt.send("login", fields)
    }

    /// Adds an access token, and the instance metadata unless the user has given some.
    async fn add_token(fields: &mut Map<String, Value>) -> Result<(), String> {
        let mut take = |name| fields.remove(name)?.as_str().map(str::to_owned);
        let mut variables = cloud::process_variables();
        variables.extend(take("client_id").map(|id| ("AZURE_CLIENT_ID".to_owned(), id)));

        let environment = variables.get("AZURE_ENVIRONMENT").map(String::as_str);
        let azure::Endpoints { authority, management, .. } =
            azure::Endpoints::of(environment).map_err(|it| it.message)?;
        let resource = take("resource").unwrap_or_else(|| format!("{management}/"));
        let identity = Identity::from_variables(&variables).map_err(|it| it.message)?;
        let login = Login::new(identity, &variables, authority, &resource);
        let login = login.map_err(|it| it.message)?;

        let http = Http::new(None, &variables).await.map_err(|it| it.message)?;
        let settings_hint = "AZURE_TENANT_ID, AZURE_CLIENT_ID and AZURE_CLIENT_SECRET";
        let token = login.token(&http, settings_hint).await.map_err(|it| it.message)?;
        fields.insert("jwt".to_owned(), token.secret.expose().as_str().into());

        if !fields.contains_key("subscription_id") {
            // Missing instance metadata is no error, because only a role with conditions for the
            // resource needs these fields.
            let machine = login.machine(&http).await.unwrap_or_default();
            for (field, name) in NAMES {
                if let Some(value) = machine.get(name) {
                    fields.insert(field.to_owned(), value.clone());
                }
            }
        }
        Ok(())
    }
}
