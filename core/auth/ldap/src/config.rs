//! The configuration of a mount.

use sdk::{Error, Item, JsonSchema, Result, Seconds, Sensitive, TokenParams};
use serde::{Deserialize, Serialize};

pub(crate) const CONFIG: Item<Config> = Item::new("config");

pub(crate) const USER_FILTER: &str = "({{.UserAttr}}={{.Username}})";
const GROUP_FILTER: &str =
    "(|(memberUid={{.Username}})(member={{.UserDN}})(uniqueMember={{.UserDN}}))";

/// Maximum length of a name, a filter, a password or the list of URLs.
const TEXT_BYTES_MAX: usize = 16 << 10;
/// Maximum length of the certificates or the key in one field.
const PEM_BYTES_MAX: usize = 256 << 10;

#[derive(Clone, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub(crate) struct Config {
    /// LDAP server URLs, separated by commas. They are tried in order.
    #[schemars(extend("format" = "comma-separated", "x-ignores-null" = true))]
    pub(crate) url: String,
    /// Encrypts connections to `ldap://` URLs with StartTLS. `certificate` and `client_tls_cert` also
    /// turn it on.
    pub(crate) starttls: bool,
    /// Skips verification of the LDAP server's certificate. Insecure.
    pub(crate) insecure_tls: bool,
    /// CA certificates for the LDAP servers, in PEM format. They replace the system trust store.
    pub(crate) certificate: String,
    /// Client certificate in PEM format.
    pub(crate) client_tls_cert: Sensitive,
    /// Private key of `client_tls_cert` in PEM format.
    pub(crate) client_tls_key: Sensitive,
    /// Minimum TLS version: `tls12` or `tls13`.
    pub(crate) tls_min_version: String,
    /// Maximum TLS version: `tls12` or `tls13`.
    pub(crate) tls_max_version: String,
    /// Connection timeout, after which the next URL is tried.
    pub(crate) connection_timeout: Seconds,
    /// Timeout for each bind or search.
    pub(crate) request_timeout: Seconds,
    /// DN of the account that searches for users and groups.
    pub(crate) binddn: String,
    /// Password of `binddn`.
    pub(crate) bindpass: Sensitive,
    /// Directory schema, which determines how `config/rotate-root` sets the password.
    #[schemars(extend("x-null-resets" = true))]
    pub(crate) schema: Schema,
    /// Password policy from which `config/rotate-root` generates the password.
    pub(crate) password_policy: String,
    /// URLs of the servers at which `config/rotate-root` sets the password. The default is `url`.
    #[schemars(extend("format" = "comma-separated"))]
    pub(crate) rotation_url: String,
    /// Uses an anonymous bind to discover the user's DN.
    pub(crate) discoverdn: bool,
    /// Base DN for user searches.
    pub(crate) userdn: String,
    /// Attribute that contains the username.
    pub(crate) userattr: String,
    /// Filter that a user must match, with `{{.UserAttr}}` and `{{.Username}}`.
    pub(crate) userfilter: String,
    /// Active Directory UPN domain. The user `ada` then binds as `ada@DOMAIN`.
    pub(crate) upndomain: String,
    /// With `upndomain`, also finds users by their `sAMAccountName`.
    pub(crate) enable_samaccountname_login: bool,
    /// Uses the login username as the alias name, instead of the value of `userattr`.
    pub(crate) username_as_alias: bool,
    /// Stops binding names to directory entries, so that logins follow Vault's rules. People can then
    /// inherit or share an entity.
    pub(crate) disable_name_bindings: bool,
    /// Makes the names under `users/` and `groups/` case-sensitive.
    pub(crate) case_sensitive_names: bool,
    /// Has no effect: an empty password is always rejected.
    pub(crate) deny_null_bind: bool,
    /// Base DN for group searches. Without it, no groups are searched.
    pub(crate) groupdn: String,
    /// Filter for the groups of a user, with `{{.UserDN}}` and `{{.Username}}`.
    pub(crate) groupfilter: String,
    /// Attribute with the names or DNs of groups, in the entries that `groupfilter` finds.
    pub(crate) groupattr: String,
    /// Searches for groups anonymously.
    pub(crate) anonymous_group_search: bool,
    /// Reads groups from Active Directory's `tokenGroups` attribute.
    pub(crate) use_token_groups: bool,
    /// Takes the name of a group from its DN only if the DN has `CN` in upper case.
    pub(crate) use_pre111_group_cn_behavior: bool,
    /// Page size for group searches; 0 or less disables paging.
    pub(crate) max_page_size: i32,
    /// When to dereference LDAP aliases during searches.
    pub(crate) dereference_aliases: Dereference,
    #[serde(flatten)]
    pub(crate) token: TokenParams,
}

#[derive(Clone, Copy, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Dereference {
    #[serde(alias = "")]
    Never,
    Finding,
    Searching,
    Always,
}

#[derive(Clone, Copy, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Schema {
    #[serde(alias = "")]
    Openldap,
    Ad,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            url: "ldap://127.0.0.1".to_owned(),
            starttls: false,
            insecure_tls: false,
            certificate: String::new(),
            client_tls_cert: Sensitive::default(),
            client_tls_key: Sensitive::default(),
            tls_min_version: "tls12".to_owned(),
            tls_max_version: "tls12".to_owned(),
            connection_timeout: Seconds(30),
            request_timeout: Seconds(90),
            binddn: String::new(),
            bindpass: Sensitive::default(),
            schema: Schema::Openldap,
            password_policy: String::new(),
            rotation_url: String::new(),
            discoverdn: false,
            userdn: String::new(),
            userattr: "cn".to_owned(),
            userfilter: USER_FILTER.to_owned(),
            upndomain: String::new(),
            enable_samaccountname_login: false,
            username_as_alias: false,
            disable_name_bindings: false,
            case_sensitive_names: false,
            deny_null_bind: true,
            groupdn: String::new(),
            groupfilter: GROUP_FILTER.to_owned(),
            groupattr: "cn".to_owned(),
            anonymous_group_search: false,
            use_token_groups: false,
            use_pre111_group_cn_behavior: false,
            max_page_size: 0,
            dereference_aliases: Dereference::Never,
            token: TokenParams::default(),
        }
    }
}

impl Config {
    /// Reports whether the mount has a service account in the directory (`binddn` and `bindpass`).
    pub(crate) fn has_account(&self) -> bool {
        !self.binddn.is_empty() && !self.bindpass.expose().is_empty()
    }

    /// Reports whether logins search for groups with `groupfilter`.
    pub(crate) fn uses_group_filter(&self) -> bool {
        !self.use_token_groups && !self.groupdn.is_empty() && !self.groupfilter.trim().is_empty()
    }

    /// Removes the blanks that come with values from files, and gives empty fields their defaults.
    pub(crate) fn normalize(&mut self) {
        let defaults = Self::default();
        for (text, default) in [
            (&mut self.userattr, defaults.userattr.as_str()),
            (&mut self.groupattr, &defaults.groupattr),
            (&mut self.tls_min_version, &defaults.tls_min_version),
            (&mut self.tls_max_version, &defaults.tls_max_version),
            (&mut self.url, ""),
            (&mut self.rotation_url, ""),
            (&mut self.password_policy, ""),
            (&mut self.binddn, ""),
            (&mut self.userdn, ""),
            (&mut self.groupdn, ""),
            (&mut self.upndomain, ""),
        ] {
            let trimmed = sdk::trim(text);
            *text = if trimmed.is_empty() { default } else { trimmed }.to_owned();
        }

        self.url.make_ascii_lowercase();
        self.userattr.make_ascii_lowercase();
    }

    pub(crate) fn check_lengths(&self) -> Result<()> {
        for (name, text, limit) in [
            ("url", self.url.as_str(), TEXT_BYTES_MAX),
            ("rotation_url", &self.rotation_url, TEXT_BYTES_MAX),
            ("password_policy", &self.password_policy, TEXT_BYTES_MAX),
            ("binddn", &self.binddn, TEXT_BYTES_MAX),
            ("bindpass", self.bindpass.expose(), TEXT_BYTES_MAX),
            ("userdn", &self.userdn, TEXT_BYTES_MAX),
            ("userattr", &self.userattr, TEXT_BYTES_MAX),
            ("userfilter", &self.userfilter, TEXT_BYTES_MAX),
            ("upndomain", &self.upndomain, TEXT_BYTES_MAX),
            ("groupdn", &self.groupdn, TEXT_BYTES_MAX),
            ("groupattr", &self.groupattr, TEXT_BYTES_MAX),
            ("groupfilter", &self.groupfilter, TEXT_BYTES_MAX),
            ("certificate", &self.certificate, PEM_BYTES_MAX),
            ("client_tls_cert", self.client_tls_cert.expose(), PEM_BYTES_MAX),
            ("client_tls_key", self.client_tls_key.expose(), PEM_BYTES_MAX),
        ] {
            if text.len() > limit {
                let length = text.len();
                return Err(Error::invalid(format!(
                    "{name} has {length} bytes; shorten it to at most {limit}"
                )));
            }
        }
        Ok(())
    }
}
