//! Tests of the command `strongroom ssh`.

use serde_json::json;

use super::Host;
use crate::support::binary;

async fn start() -> Option<Host> {
    let host = Host::start().await?;
    std::os::unix::fs::symlink(binary(), host.programs.join("strongroom")).unwrap();
    host.write("sys/mounts/ssh", json!({"type": "ssh"})).await;
    Some(host)
}

#[tokio::test]
async fn a_certificate_leads_to_a_login() {
    let Some(host) = start().await else { return };
    let setup = "
        strongroom write -field=public_key ssh/config/ca key_type=ec > ca.pub
        role='key_type=ca allow_user_certificates=true allowed_users=deploy,admin'
        strongroom write ssh/roles/wide $role 'allowed_extensions=*'
        strongroom write ssh/roles/narrow $role default_extensions=permit-pty=
        strongroom write ssh/roles/templated $role default_extensions_template=true \
          'default_extensions=login={{identity.entity.name}}'
        ssh-keygen -q -t ed25519 -N '' -f .ssh/id_rsa; mkdir tmp";
    host.prints(setup, "");
    let ssh = |rest: &str| format!("TMPDIR=$PWD/tmp strongroom ssh -mode=ca {rest}");
    host.prints(&ssh("-role=wide deploy@host.test echo '$USER' -h -role=x"), "deploy -h -role=x");
    host.prints(&ssh("-role=narrow -- -qp 22 -l admin host.test 'echo $USER'"), "admin");
    host.prints(&ssh("-role=wide host.test -o User=admin 'echo $USER'"), "admin");
    host.prints(&ssh("-role=wide ssh://deploy@host.test:22 'exit 7' || echo $?"), "7");
    host.prints(&ssh("-role=templated deploy@host.test true 2>&1"), "lacks the default extensions");
    let show = "-no-exec -field=signed_key deploy@host.test | ssh-keygen -L -f - | xargs";
    host.prints(&ssh(&format!("-role=narrow {show}")), "Extensions: permit-pty\n");
    host.prints(&ssh(&format!("-role=wide {show}")), "permit-pty permit-user-rc\n");
    host.refuses(
        &ssh("-role=wide -valid-principals=admin deploy@host.test"),
        "not a listed principal",
    );
    host.refuses(&ssh("-role=wide root@host.test"), "Code: 400");
    host.refuses(&ssh("-role=wide -public-key-path=~/.ssh/id_rsa deploy@host.test"), "not sent");
    host.refuses(&ssh("deploy@host.test"), "-role");
    // The parent of this stand-in is the command, which must pass the signal back and clean up.
    let stand_in = "printf '#!/bin/sh\\nkill $PPID; exec sleep 60' > slow; chmod +x slow; ";
    let stopped = ssh("-role=wide -ssh-executable=./slow deploy@host.test || echo $?");
    host.prints(&format!("{stand_in}{stopped}"), "143");

    let trust = "
        strongroom write ssh/roles/hosts key_type=ca allow_host_certificates=true 'allowed_domains=*'
        strongroom write -field=signed_key ssh/sign/hosts cert_type=host valid_principals=host.test \
          public_key=@ssh_host_ed25519_key.pub > ssh_host_ed25519_key-cert.pub
        rm pinned_hosts; sed -i 's/-o UserKnownHostsFile=[^ ]*//' bin/ssh";
    host.prints(trust, "");
    let trusting = |rest: &str| ssh(&format!("-role=wide -host-key-mount-point=ssh {rest}"));
    host.prints(&trusting("deploy@host.test echo known"), "known");
    host.refuses(&trusting("-host-key-hostnames=a.test deploy@host.test"), "verification failed");
    assert_eq!(std::fs::read_dir(host.server.folder().join("tmp")).unwrap().count(), 0);
}

/// A check of the password by `sshd` would need PAM and root, so scripts replace `ssh` and `sshpass`.
#[tokio::test]
async fn a_password_reaches_sshpass_or_the_user() {
    let Some(host) = start().await else { return };
    let role = json!({"key_type": "otp", "default_user": "deploy", "cidr_list": "127.0.0.0/8", "port": 2222});
    host.write("ssh/roles/otp", role.clone()).await;
    let ssh = |rest: &str| format!("PATH=$PWD/bin strongroom ssh -ssh-executable=/bin/echo {rest}");
    let printed = ssh("deploy@localhost id 2> note; grep -o 'session is: .*' note");
    host.prints(&printed, "-p 2222 deploy@localhost id\nsession is: ");
    let script = "#!/bin/sh\nstrongroom write -field=ip ssh/verify otp=$SSHPASS; echo \" $*\"";
    host.save("sshpass", &script.into());
    host.prints("install sshpass bin/", "");
    host.prints(
        &ssh("-mode=otp -role=otp -strict-host-key-checking=no deploy@127.0.0.2 -p 22"),
        "127.0.0.2 -e /bin/echo -o StrictHostKeyChecking=no deploy@127.0.0.2 -p 22\n",
    );
    host.prints(&ssh("-no-exec -field=username deploy@127.0.0.1"), "deploy");
    host.refuses(&ssh("-mode=dynamic deploy@127.0.0.1"), "use ca or otp");
    host.write("ssh/roles/second", role).await;
    host.refuses(&ssh("deploy@127.0.0.1"), "2 roles");
}
