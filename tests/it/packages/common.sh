# shellcheck shell=bash
# Functions of the scripts in this folder. A script that initializes a server defines how "strongroom" runs.
export STRONGROOM_ADDR=http://127.0.0.1:8200

# Repeats a command until it succeeds, for at most PATIENCE seconds or two minutes.
eventually() {
  local end=$((SECONDS + ${PATIENCE:-120}))
  until "$@"; do
    [ $SECONDS -lt $end ] || { echo "timeout: $*" && return 1; }
    sleep 0.2
  done
}

# Initializes and unseals the server, and writes a secret.
initialize() {
  local keys
  keys=$(strongroom operator init -key-shares=1 -key-threshold=1)
  KEY=$(sed -n 's/^Unseal Key 1: //p' <<<"$keys")
  STRONGROOM_TOKEN=$(sed -n 's/^Initial Root Token: //p' <<<"$keys")
  export STRONGROOM_TOKEN
  unseal
  strongroom secrets enable kv
  strongroom kv put kv/app password=s3cret
}

unseal() {
  strongroom operator unseal "$KEY" >/dev/null
  eventually strongroom secrets list >/dev/null
}

has_the_secret() {
  [ "$(strongroom kv get -field=password kv/app)" = s3cret ]
}

# Prints a configuration whose storage is the plugin in the file $1. The server finds it in the folder $2.
plugin_configuration() {
  local trust=''
  if [[ $1 == *.so ]]; then trust='trust = "full"'; fi
  cat <<END
plugin "storage" "example" {
  path   = "$2/$(basename "$1")"
  sha256 = "$(sha256sum "$1" | cut -c1-64)"
  $trust
}
storage "example" {}
listener "tcp" {
  address     = "127.0.0.1:8200"
  tls_disable = true
}
END
}
