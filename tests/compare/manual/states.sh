# shellcheck shell=bash
# Creates the servers, objects and files that the command in EXAMPLE expects, and fills in its placeholders.
# The objects are in use: mounts have policies and logins, because commands treat such mounts with more care.

prepare() {
  [[ $EXAMPLE == *strongroom\ * ]] || return 0
  fill 'sudo -u strongroom ' ''
  fill 'sudo strongroom' strongroom
  [[ -z $VAULT_CACERT ]] || once certificates
  prepare_server "$1"
  # A node becomes active some time after it was unsealed or restored.
  [[ $PREVIOUS != *'operator unseal'* && $PREVIOUS != *'snapshot restore'* ]] || await is_active
  prepare_files
  prepare_access
  prepare_secrets
  prepare_cluster
  prepare_keys
  confirm
}

# These commands have always asked, so scripts call them with -yes.
confirm() {
  [[ $EXAMPLE != *-yes* && $EXAMPLE =~ operator\ (move|raft\ take-over|replication\ (demote|disable|promote|update-primary)) ]] &&
    fill "${BASH_REMATCH[0]}" "${BASH_REMATCH[0]} -yes"
}

# Runs a command. It fails harmlessly if an earlier example has created the object.
ensure() { once "$@" 2>/dev/null; }
engine() { ensure post "sys/mounts/$1" "{\"type\": \"${2:-$1}\"}"; }
auth_method() { ensure post "sys/auth/$1" "{\"type\": \"$1\"}"; }
file() { [[ -e $1 ]] || printf %s "$2" >"$1"; }
secret() { post "secret/data/$1" '{"data": {"user": "me", "password": "tulip"}}'; }
new_token() { post auth/token/create '{"policies": ["default"], "ttl": "1h"}' | jq -j ".auth.$1"; }

# Writes the policy $1 for the path $2, with the capabilities $3.
policy() {
  local rule="path \"$2\" { capabilities = [${3:-\"create\", \"read\", \"update\", \"sudo\"}] }"
  post "sys/policies/acl/$1" "{\"policy\": \"${rule//\"/\\\"}\"}"
}

prepare_server() {
  case "$1: $EXAMPLE" in
    east:*promote*) once stop west && on east ;;
    west:*demote*) use west && start west && enter_key && await is_superseded ;;
    # The page has switched back, but continues with the new cluster.
    new:*-relay*) use old && strongroom operator move -yes -to=https://new.example.com:8200 && use new && cp /tmp/old/root ~ ;;
    old:* | *-to-token=*) on new && cp ~/root new-root.token && on old ;;
    new:* | west:* | east:* | south:*) on "$1" ;;
    *'server -dev'*) EXAMPLE="until_ready $EXAMPLE" ;;
    *'operator setup'*) prepare_setup ;;
    *'operator migrate'* | *'operator diagnose'* | *'init -status') ;;
    *'operator init') unset STRONGROOM_ADDR && use node-1 && start node-1 ;;
    *'operator init'*) use node-2 && start node-2 ;;
    # The first needs TLS, and the second follows an example that revokes the root token.
    *'auth enable cert'* | *'revoke -accessor 9793c9b3e04a') on west ;;
    *'sys/rotate/recovery'* | *-target=recovery* | *'verify -config'* | *'seals rewrap'*) on new ;;
    *'-test-copy backup.snap') once test_copy && use south ;;
    *'raft join'*) on node-1 && use node-2 && once start node-2 ;;
    *'replication join'*) once invitation && on east ;;
    *'replication promote'* | *'update-primary -dr'* | *'-dr-token -init') once secondary && on east ;;
    *'replication status'* | *'replication disable'* | *'demote -to'*) once secondary && on west ;;
    *'demote -kind'*) use east && cp /tmp/west/root ~/.vault-token ;;
    # The directory belongs to a cluster that an example has set up.
    *) [[ -e node-1 ]] || { unset STRONGROOM_ADDR && if [[ -e ~/root ]]; then use "${HOME##*/}"; else on main; fi; } ;;
  esac
}

# Gives `operator setup` a directory and an address in the sandbox, which has no systemd.
prepare_setup() {
  [[ $EXAMPLE != *-dir=* ]] || return 0
  fill ' -address=10.0.0.1:8200' ''
  fill 'operator setup' 'operator setup -dir=own -address=127.0.0.10:8200'
}

# Makes `south` a test copy of `west`, because a cluster refuses a test copy of its own snapshot.
test_copy() {
  on west
  strongroom operator snapshot save backup.snap
  on south
  strongroom operator snapshot restore -force -test-copy backup.snap
  cp /tmp/west/{key,root,.vault-token} ~
  unseal
}

invitation() {
  on west
  strongroom operator replication add -field=token east >east.token
  operation_token
}

secondary() {
  invitation
  on east
  strongroom operator replication join -yes @east.token
  use west
  strongroom operator replication status -wait=2m
}

# Runs a dev server until it has printed its token. Another address leaves the usual one to the other servers.
until_ready() {
  : >/tmp/banner
  HOME=/tmp "$@" -dev-listen-address=127.0.0.1:8300 >/tmp/banner &
  until grep --quiet 'Root Token' /tmp/banner || ! kill -0 $!; do sleep 0.1; done
  kill $!
  wait $! && cat /tmp/banner
}

prepare_files() {
  case $EXAMPLE in
    *@password.txt*) file password.txt tulip ;;&
    *=@secret) file secret tulip && fill … EXAMPLE ;;&
    *@ca.pem* | *@key.pem* | *auth/kubernetes/config* | *'enable aws' | *'enable azure') once certificates ;;&
    *password/app\ policy=@app.hcl) file app.hcl $'length = 20\nrule "charset" { charset = "abcdef0123456789" }' ;;&
    *' app.hcl' | *' admin.hcl') file "${EXAMPLE##* }" 'path "secret/*" { capabilities = ["read"] }' ;;&
    *import*.env) file .env USER=me ;;&
    *import*app.json | *@app.json) file app.json '{"user": "you"}' ;;&
    *import*team.json) file team.json '{"web": {"user": "you"}}' ;;&
    *data.json) file data.json '{"user": "you"}' ;;&
    *@change.json) file change.json '{"data": {"user": "you"}}' ;;&
    *'-- ./server') file server $'#!/bin/sh\necho "$password$PASSWORD"' && chmod +x server ;;&
    *@ssh_host_ed25519_key.pub*) ssh-keygen -q -t ed25519 -N '' -f ssh_host_ed25519_key ;;&
    *@key.b64 | *@new.b64) openssl rand -base64 32 | tee key.b64 >new.b64 ;;&
    *@key.b64\ type=rsa*) openssl genrsa 2048 | openssl pkcs8 -topk8 -nocrypt -outform DER | base64 -w0 >key.b64 ;;&
    *'operator diagnose'*) (use node-3 && mkdir -p ~/data && configuration node-3 | tee server.hcl >/etc/strongroom/strongroom.hcl) ;;&
    # These exit codes stand for warnings, such as that the data is in memory.
    *'operator diagnose -config'*) EXAMPLE+=' || (($? == 2))' ;;&
    *'pki health-check'*) EXAMPLE+=' || (($? == 4))' ;;&
    'strongroom debug'*) fill ' -duration=10m' '' && EXAMPLE+=' -duration=1s' ;;&
    curl*…) fill … "--silent $VAULT_ADDR/v1/auth/token/lookup-self" ;;
  esac
}

user() {
  auth_method userpass
  policy admin '*'
  post "auth/userpass/users/$1" '{"password": "tulip", "token_policies": "admin"}'
}

application() {
  auth_method approle
  policy app 'identity/oidc/token/*'
  post auth/approle/role/app '{"role_id": "app", "token_policies": "app"}'
  post auth/approle/role/app/secret-id | jq -j .data.secret_id >secret-id
  post auth/approle/login "{\"role_id\": \"app\", \"secret_id\": \"$(<secret-id)\"}" | jq -j .auth.client_token >app.token
}

# Prints the ID of a new lease. One-time passwords for SSH stand in for database users.
new_lease() {
  engine database ssh
  post database/roles/app '{"key_type": "otp", "default_user": "app", "cidr_list": "127.0.0.0/8"}' >/dev/null
  post database/creds/app '{"ip": "127.0.0.1"}' | jq -r .lease_id
}

prepare_access() {
  case $EXAMPLE in
    *'audit disable'*) post sys/audit/file '{"type": "file", "options": {"file_path": "audit.log"}}' ;;&
    *'audit list'* | *sys/audit-hash/file*) ensure post sys/audit/file '{"type": "file", "options": {"file_path": "audit.log"}}' ;;&
    *sys/audit-hash*) token=$(new_token client_token) ;;&
    *' userpass/' | *ACCESSOR*) auth_method userpass ;;&
    *'auth move'* | *role_id=…* | *oidc/token/*) once application && fill … app ;;&
    *login-enforcement*) user me && EXAMPLE="VAULT_TOKEN=$(strongroom write -field=token auth/userpass/login/me password=tulip) $EXAMPLE" ;;&
    *oidc/token/*) EXAMPLE="VAULT_TOKEN=$(<app.token) $EXAMPLE" ;;&
    *'userpass username=ada' | *'userpass username=me') user "${EXAMPLE##*=}" && EXAMPLE+=' password=tulip' ;;&
    *'-path=admins username=alice') EXAMPLE+=" password=\"\$password\"" ;;&
    'strongroom login') answer "$(jq -r .root_token keys.json || cat ~/root)" ;;&
    *'<mount accessor>'*) fill '<mount accessor>' ACCESSOR && prepare_access && return ;;
    *ACCESSOR*) fill ACCESSOR "$(strongroom read -field=accessor sys/auth/userpass)" ;;&
    *ENTITY_ID*) fill ENTITY_ID "$(strongroom read -field=id identity/entity/name/ada)" ;;&
    *GROUP_ID*) fill GROUP_ID "$(strongroom read -field=id identity/group/name/admins)" ;;&
    *bound_iam_principal_arn*) EXAMPLE+=' resolve_aws_unique_ids=false' ;;&
    *auth/kubernetes/config*) EXAMPLE+=' disable_local_ca_jwt=true kubernetes_ca_cert=@ca.pem' ;;&
    *BIND_PASSWORD*) export BIND_PASSWORD=tulip ;;&
    *auth/kubernetes/role*) auth_method kubernetes ;;&
    *'-accessor "'*) accessor=${accessor:-$(new_token accessor)} ;;&
    *-mode=orphan*) token=$(new_token client_token) && export -n token ;;&
    *9793c9b3e04a) fill 9793c9b3e04a "$(new_token accessor)" ;;&
    'strongroom token renew'*) [[ $EXAMPLE == *-accessor* ]] || new_token client_token >~/.vault-token ;;&
    *auth/token/roles) post auth/token/roles/jobs ;;&
    *database/creds/app*) fill database/creds/app/2f6a614c "$(new_lease)" ;;&
    *s.3vVq*) fill s.3vVqKlwdmVrv21OTR7Zq1bOv "$(strongroom write -wrap-ttl=1h -field=wrapping_token sys/wrapping/wrap password=tulip)" ;;&
    *'policy delete app' | *-entity=alice*) policy app 'secret/*' && post identity/entity/name/alice '{"policies": "app"}' ;;&
    *-policy=ci*) policy ci auth/token/create ;;&
    *-entity=ada) post identity/entity/name/ada ;;&
    *rate-limit/ci* | 'strongroom write auth/approle/role/'*) auth_method approle ;;&
    *'namespace create'*) ;;
    *'strongroom namespace'* | *lease-count/team*) ensure post sys/namespaces/team ;;&
    *-unlock-key=KEY*) fill KEY "$(strongroom namespace lock -field=unlock_key team)" ;;
  esac
}

# Creates three versions of the secret $1, unless an example has written it.
versions() {
  curl --silent --fail --header "X-Vault-Token: $(<~/root)" "$VAULT_ADDR/v1/secret/metadata/$1" && return
  secret "$1" && secret "$1" && secret "$1"
}

authorities() {
  strongroom secrets enable -path=pki-root -max-lease-ttl=87600h pki || return
  post pki-root/root/generate/internal '{"common_name": "Root", "key_type": "ec", "ttl": "87600h"}'
  engine pki
  strongroom pki issue -issuer_name="$1" pki-root/issuer/default pki common_name=Issuing key_type=ec ttl=43800h
}

prepare_secrets() {
  case $EXAMPLE in
    'strongroom kv put'*password=-) answer tulip ;;
    *'kv put -cas=0'*) strongroom kv metadata delete secret/app ;;
    *'kv put'* | *import*.env | *'policy '* | *-address=*) ;;
    *secret/app* | *secret/data/app* | *' secret' | *secret/metadata | *'secrets move secret/'*) versions app ;;&
    *-path=secret/common*) versions common ;;&
    *' secret/prod/ '* | *secret/team/* | *secret/old/*) once secret prod/db && once secret team/db && once secret old/db ;;&
    *' kv/new/') engine kv kv-v2 ;;&
    *'secrets move secret/'*) policy app 'secret/data/*' '"read"' ;;&
    *'enable-versioning kv' | *'disable kv/') engine kv && post kv/app '{"user": "me"}' && policy app kv/app '"read"' ;;&
    *' database/') engine database ;;&
    *cubbyhole*) once post cubbyhole/note '{"password": "tulip"}' ;;&
    *'transit import'*) engine transit ;;&
    *import-version*) strongroom transit import transit/keys/app @key.b64 ;;&
    *pki/roles/ingress*) engine pki ;;&
    *'pki issue'*) ensure authorities earlier ;;
    'strongroom pki '*) ensure authorities 2027 ;;
  esac
}

prepare_keys() {
  case $EXAMPLE in
    gpg*unseal) fill "${EXAMPLE%% |*}" "cat $HOME/key" && post sys/seal ;;
    *'operator unseal') post sys/seal && answer "$(<~/key)" ;;
    *'unseal -reset') post sys/seal ;;
    *'operator rekey' | *'operator generate-root') EXAMPLE+=" -nonce=$($EXAMPLE -status -format=json | jq -r .nonce)" ;;&
    *'operator rekey' | *'operator generate-root') answer "$(<~/key)" ;;&
    *'verify backup.snap') fill verify 'verify -keys-file=keys.txt' && cp ~/key keys.txt ;;
    *-keys-file=keys.txt*) cp ~/key keys.txt ;;&
    *'verify -config'*) cp ~/server.hcl strongroom.hcl && strongroom operator snapshot save backup.snap ;;&
    *'seals delete'* | *'seals read'*) strongroom operator seals create emergency ;;
    *'generate-root -decode'*) encoded_root_token ;;
  esac
}

encoded_root_token() {
  local attempt
  strongroom operator generate-root -cancel
  attempt=$(post sys/generate-root/attempt)
  OTP=$(jq -r .otp <<<"$attempt")
  ENCODED_TOKEN=$(post sys/generate-root/update "$(jq --arg key "$(<~/key)" '{nonce, $key}' <<<"$attempt")" | jq -r .encoded_token)
  fill '=TOKEN' "=$ENCODED_TOKEN -otp=$OTP"
}

# Adds the machine $1 to the cluster of `main`. Without a vote, it causes no election on a busy machine.
member() {
  use "$1"
  start "$1"
  strongroom operator raft join -non-voter http://127.0.0.1:8200
  strongroom operator unseal "$(</tmp/main/key)"
  await curl --silent --fail "$VAULT_ADDR/v1/sys/health?standbyok=true"
  use main
}

# Adds a second node on the storage of `main`, and waits until the active node knows it.
standby() {
  use standby
  start standby
  : >~/root
  post sys/unseal "{\"key\": \"$(</tmp/main/key)\"}"

  use main
  await has_standby
}

has_standby() {
  curl --silent --header "X-Vault-Token: $(<~/root)" "$VAULT_ADDR/v1/sys/ha-status" | jq --exit-status '.nodes | length == 2'
}

retired_standby() {
  # This command stores the list of known nodes, which the server would do only later.
  strongroom operator connectivity
  stop standby
  fill node-3.example.com "127.0.0.${HOSTS[standby]}"
  # The next command revokes an enrollment, which only `operator setup` creates.
  EXAMPLE=${EXAMPLE%%&&*}
}

stopped_server() {
  on main
  stop main
  storage storage_source main >migrate.hcl
  echo 'storage_destination "file" { path = "/tmp/copy" }' >>migrate.hcl
}

operation_token() {
  policy replication 'sys/replication/*'
  post auth/token/create-orphan '{"type": "batch", "policies": ["replication"]}' | jq -j .auth.client_token >operation.token
}

prepare_cluster() {
  case $EXAMPLE in
    *'snapshot save'* | *'operator setup'*) ;;
    *'recover -kv=secret/team/'*) strongroom kv metadata delete secret/team/db ;;
    *'recover -mount=pki'*) engine pki && secret team/db && strongroom operator snapshot save backup.snap && strongroom secrets disable pki ;;
    *backup.snap) [[ -e backup.snap ]] || strongroom operator snapshot save backup.snap ;;&
    # The restore discards a credential.
    *'snapshot restore'*) engine aws && post aws/config/root '{"access_key": "dummy", "secret_key": "dummy"}' ;;
    *'operator raft '*node-3) once member node-3 ;;
    *-forget=*) standby && retired_standby ;;
    *'operator migrate'*) once stopped_server ;;
    *'> former.token') operation_token ;;
    *paths-filter/south*) once strongroom operator replication add -kind=performance south ;;
    *-deny=payroll/*) engine payroll kv ;;
    *'replication remove east') [[ -e east.token ]] || strongroom operator replication add east ;;
    *'peer list') strongroom operator peer create ;;
    *5f0c2a9e7b31d846) fill 5f0c2a9e7b31d846 "$(strongroom operator peer create -field=id)" ;;
  esac
}
