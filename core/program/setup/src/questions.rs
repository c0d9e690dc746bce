//! The table of questions. Each row is a prompt, a flag and a key of the answer file.

use terminal::{Flag, FlagType};

/// A question of the wizard.
pub(super) struct Question {
    /// Name of the flag, without the dash.
    pub(super) flag: &'static str,
    pub(super) kind: FlagType,
    /// Question in the terminal; empty if the wizard does not ask it by itself.
    pub(super) prompt: &'static str,
    /// Sentence below the prompt, which also begins the help text of the flag.
    pub(super) help: &'static str,
}

impl Question {
    /// Returns the key in the answer file. The key of a map is a plural.
    pub(super) fn key(&self) -> String {
        let plural = if self.kind == FlagType::Pairs { "s" } else { "" };
        format!("{}{plural}", self.flag.replace('-', "_"))
    }
}

/// Defines a constant for each question, and the lists `ALL` and `FLAGS`. The optional last text of
/// a row appears only in the help of the flag.
macro_rules! questions {
    ($($name:ident: $flag:literal, $kind:ident, $prompt:literal, $help:literal $(, $more:literal)?;)*) => {
        $(pub(super) const $name: &Question =
            &Question { flag: $flag, kind: FlagType::$kind, prompt: $prompt, help: $help };)*
        pub(super) const ALL: &[&Question] = &[$($name),*];
        pub(super) const FLAGS: &[Flag] =
            &[$(Flag::new($flag, FlagType::$kind, concat!($help $(, " ", $more)?))),*];
    };
}

questions! {
    FIRST: "first", Bool, "What is this machine?",
        "The first node creates the cluster, and all other nodes join it.",
        "With this flag, this machine is the first node.";
    JOIN: "join", Text, "Paste the join token",
        "The first node prints a join token, and \"strongroom operator peer create\" creates more.",
        "This machine joins the cluster that issued the token. @FILE reads a file, and - reads \
         standard input.";
    JOIN_ADDRESS: "join-address", List, "Cluster addresses",
        "HOST:PORT of nodes or of a load balancer, separated by commas.",
        "This machine joins without a join token, by proving access to the cluster's KMS key.";
    JOIN_TIMEOUT: "join-timeout", Ttl, "",
        "How long to wait for a cluster that does not respond, does not exist yet, or sends no data.",
        "The default is 30s with -join, 30m with -join-address, and 3m for the data.";
    WITNESS: "witness", Bool, "",
        "Join as a witness, which votes and holds only encrypted data.";
    RESTORE: "restore", Text, "",
        "A snapshot to restore on the first node. Its keys and tokens stay valid.",
        "It needs -as-original or -test-copy, unless the command can ask.";
    AS_ORIGINAL: "as-original", Bool, "",
        "With -restore: the node replaces the old cluster, so stop all nodes of that cluster first.";
    TEST_COPY: "test-copy", Bool, "Is this restore a drill? Type yes or no",
        "A drill changes no other systems. Otherwise the node rotates passwords and revokes leases.",
        "With this flag, -restore creates a test copy for a drill.";
    IMPORTED: "imported", Bool, "",
        "The first node's storage backend already contains data from \"operator import\".";
    TOKEN_FILE: "token-file", Text, "Enter a root token for the existing data",
        "A token with sudo, such as a root token, enrolls the node in restored or imported data.",
        "The file contains the token, or the output of the first setup or of \"operator \
         init\".";
    LOGIN_USER: "login-user", Text, "What is your username?",
        "An administrator of the restored or imported data, whose login enrolls the node.",
        "This replaces -token-file. The command asks for MFA codes, or reads STRONGROOM_MFA.";
    LOGIN_PATH: "login-path", Text, "What is the path of the auth method?",
        "The path of the administrator's userpass, LDAP or RADIUS auth method.",
        "The default is admins.";
    LOGIN_PASSWORD_FILE: "login-password-file", Text, "",
        "A file with the password of -login-user.",
        "With -, the password comes from standard input. The default is to ask in the terminal.";
    DIR: "dir", Text, "Which directory should hold this node's files?",
        "The configuration, data and log are kept in this directory, and the server runs in the \
         background.",
        "The default is the package's directories and systemd unit.";
    NODES: "nodes", Number, "How many machines will run Strongroom?",
        "The number of machines determines which failures the cluster can tolerate.",
        "It affects the storage backends offered and the final advice. The default is 3, but with \
         -yes it is 1 for a bucket without -ha-storage.";
    PAIR: "pair", Text, "How should the two nodes fail over?",
        "Two nodes alone cannot tell a dead peer from a network partition, so both stop if one \
         fails.",
        "The options are witness, shared (a database or a bucket) and take-over. The default is \
         witness, or shared with such a -storage.";
    ADDRESS: "address", Text, "Which address do clients use to reach this node?",
        "HOST:PORT, where the host is a name or an IP address of this machine.",
        "It may be a template, such as {{ GetPrivateIP }}:8200, which is the default.";
    CLUSTER_ADDRESS: "cluster-address", Text, "Which address do the other nodes use to reach it?",
        "Nodes replicate data and forward requests through this second port.",
        "The default is the next free port after that of -address.";
    NODE_ID: "node-id", Text, "What is the name of this node?",
        "The name must be unique in the cluster, and cannot be changed later.",
        "The default is derived from the address.";
    STORAGE: "storage", Text, "Which storage backend should the cluster use?",
        "The server encrypts all data before it reaches the storage backend.",
        "The default is raft.";
    STORAGE_SETTING: "storage-setting", Pairs, "",
        "A storage backend setting, as name=value. May be repeated.";
    HA_STORAGE: "ha-storage", Text, "Which HA lock elects the active node?",
        "The node that holds the HA lock is active, and the others are standbys.",
        "With raft, the nodes run the lock themselves. The default is a lock in the storage backend.";
    HA_STORAGE_SETTING: "ha-storage-setting", Pairs, "",
        "An HA lock setting, as name=value. May be repeated.";
    SEAL: "seal", Text, "Which seal protects the root key?",
        "With shamir, operators enter unseal keys after each start. Other seals provide \
         auto-unseal.",
        "The default is shamir.";
    SEAL_SETTING: "seal-setting", Pairs, "",
        "A seal setting, as name=value. May be repeated.",
        "Without current_key, a static seal uses the file seal.key, which the first node creates.";
    UNSEAL_FROM_PEERS: "unseal-from-peers", Bool, "Let the nodes unseal each other?",
        "A restarted node then needs no key holder. But a current copy of a node's disk, together \
         with access to the cluster port, can yield all keys.",
        "This is for Raft with a Shamir seal, and nodes that join inherit it. The default is no.";
    PLUGIN_DIRECTORY: "plugin-directory", Text, "",
        "A plugin directory. Its plugins' storage backends, locks and seals are offered, too.";
    TLS: "tls", Text, "Where does the TLS certificate come from?",
        "Clients verify this certificate. Connections between nodes need none.",
        "The sources are own (the default), pem, pkcs12 and azurekeyvault.";
    TLS_NAME: "tls-name", List, "Which other names do clients use?",
        "Additional SANs (hostnames or IP addresses), such as a load balancer's, separated by \
         commas.",
        "Nodes that join inherit them. The default is none.";
    TLS_CERT_FILE: "tls-cert-file", Text, "Which file contains the certificate?",
        "A PEM file with the certificate, followed by its chain.";
    TLS_KEY_FILE: "tls-key-file", Text, "Which file contains the private key?",
        "A PEM file with the certificate's private key.";
    TLS_PKCS12_FILE: "tls-pkcs12-file", Text, "Which file contains the certificate and its key?",
        "A PKCS#12 file, whose name usually ends in .pfx or .p12.";
    TLS_PKCS12_PASSWORD: "tls-pkcs12-password", Text, "What is the file's password?",
        "The password of the PKCS#12 file, or env://NAME, or file://PATH. The default is none.";
    TLS_SETTING: "tls-setting", Pairs, "",
        "An Azure Key Vault certificate setting, as name=value. May be repeated.";
    TLS_CA_FILE: "tls-ca-file", Text, "Which file contains the CA certificate?",
        "A PEM file with the issuer of the certificate. The default is the system trust store.";
    KEY_SHARES: "key-shares", Number, "How many key shares?",
        "Each key holder gets one unseal key, or one recovery key with auto-unseal.",
        "The default is 5.";
    KEY_THRESHOLD: "key-threshold", Number, "What is the key threshold?",
        "The number of key shares required to unseal a node or generate a root token.",
        "The default is more than half of the key shares.";
    PGP_KEYS: "pgp-keys", List, "",
        "Files with PGP public keys, one for each key. The keys are shown encrypted.";
    ROOT_TOKEN_PGP_KEY: "root-token-pgp-key", Text, "",
        "A file with the PGP public key that encrypts the root token.";
    KEYS_FILE: "keys-file", Text, "",
        "Write the keys and the root token to this new file, with mode 0600. No secret is printed.";
    UNSEAL_KEYS_FILE: "unseal-keys-file", Text, "",
        "A file with unseal keys for this node, such as the output of the first node.",
        "With -restore, emergency keys replace a lost seal. With -, the keys come from standard \
         input or from the terminal.";
    AUDIT_LOG: "audit-log", Bool, "Enable the audit log?",
        "Each node records all requests in a file, and rejects them if it cannot.",
        "Nodes that join inherit this. The default is yes in interactive mode, and no with -yes.";
    DAILY_SNAPSHOTS: "daily-snapshots", Bool, "Save a snapshot every day?",
        "The active node keeps the last 7 on its own disk. Copy them to another machine.",
        "The default is yes in interactive mode, and no with -yes.";
    KV: "kv", Bool, "",
        "Enable the KV secrets engine, version 2, at secret/ on a new cluster.",
        "The default is yes in interactive mode, and no with -yes.";
    YES: "yes", Bool, "",
        "Do not prompt, and use the default for each unanswered question.";
    DRY_RUN: "dry-run", Bool, "",
        "Check the answers and show the result, without changing anything or using up the join \
         token.";
}
