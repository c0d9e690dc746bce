#!/bin/sh
# Entry point of vault-image. It takes the arguments and variables of the images of Vault and OpenBao.
# The manual describes them in reference/packages.md.
set -eu
FOLDERS='/vault /openbao'

fail() {
  echo "error: $*" >&2
  exit 1
}

# Writes the configuration $2, from the variable $1, to the folder $3. It may contain credentials.
write_local_config() {
  [ -n "$2" ] || return 0
  (umask 077 && printf '%s\n' "$2" >"$3/local.json") ||
    fail "cannot write $1 to $3/local.json; make the folder writable for the user $(id -u), or mount the file instead"
  # The server must be able to read this file, also with SKIP_CHOWN.
  if [ "$(id -u)" = 0 ] && [ -z "${BAO_SKIP_DROP_ROOT:-}" ]; then
    chown -h vault:vault "$3/local.json" || echo "warning: cannot give $3/local.json to the user vault; continuing" >&2
  fi
}

# Replaces the host in the variable $1_ADDR by the IPv4 address of the interface $1_INTERFACE. $2 is the default URL.
use_interface() {
  interface=$(printenv_or "$1_INTERFACE" '')
  [ -n "$interface" ] || return 0
  address=$(ip -4 -o address show dev "$interface" | awk '{ sub("/.*", "", $4); print $4; exit }')
  [ -n "$address" ] || fail "$1_INTERFACE names $interface, which has no IPv4 address; \"ip address\" lists the interfaces"
  url=$(printenv_or "$1_ADDR" "$2")
  port=${url##*:}
  port=${port%%/*}
  export "$1_ADDR=${url%%://*}://$address${port:+:$port}"
}

# Prints the variable with the name $1, or $2 if it is empty. Only names from this script are passed.
printenv_or() {
  eval "printf '%s' \"\${$1:-\$2}\""
}

# Reports whether the server reads the path $1 anyway, as a configuration folder or as one of its files.
is_default_config() {
  for folder in $FOLDERS; do
    [ -d "$folder/config" ] || continue
    if [ -d "$1" ]; then
      [ "$(realpath "$1")" != "$(realpath "$folder/config")" ] || return 0
    elif [ -f "$1" ] && [ "$(realpath "$(dirname "$1")")" = "$(realpath "$folder/config")" ]; then
      case $1 in *.hcl | *.json) return 0 ;; esac
    fi
  done
  return 1
}

# Gives the folders to the user vault, who runs the server. Links in them are not followed.
take_folders() {
  for folder in $FOLDERS; do
    for path in "$folder/config" "$folder/data" "$folder/file" "$folder/logs"; do
      if [ ! -e "$path" ] || [ "$(stat -c %u "$path")" = "$(id -u vault)" ]; then continue; fi
      chown -hR vault:vault "$path" || echo "warning: cannot give $path to the user vault; continuing" >&2
    done
  done
}

write_local_config VAULT_LOCAL_CONFIG "${VAULT_LOCAL_CONFIG:-}" /vault/config
write_local_config BAO_LOCAL_CONFIG "${BAO_LOCAL_CONFIG:-}" /openbao/config
for prefix in VAULT BAO; do
  use_interface "${prefix}_REDIRECT" http://0.0.0.0:8200
  use_interface "${prefix}_CLUSTER" https://0.0.0.0:8201
done

case ${1:--help} in
  server)
    shift
    # A file that the server reads twice would declare its storage and its listeners twice.
    left=$#
    while [ "$left" -gt 0 ]; do
      argument=$1 left=$((left - 1))
      shift
      case $argument in
        -config | --config) if [ "$left" -gt 0 ]; then argument="-config=$1" left=$((left - 1)) && shift; fi ;;
      esac
      case $argument in
        -config=* | --config=*) if is_default_config "${argument#*=}"; then continue; fi ;;
      esac
      set -- "$@" "$argument"
    done
    for folder in /openbao /vault; do
      if [ -d "$folder/config" ]; then set -- "-config=$folder/config" "$@"; fi
    done
    # A published port does not reach the loopback address of a container.
    export VAULT_DEV_LISTEN_ADDRESS="${VAULT_DEV_LISTEN_ADDRESS:-0.0.0.0:8200}"
    set -- vault server "$@"
    ;;
  vault | bao | strongroom | */*) ;;
  -*) set -- vault "$@" ;;
  *)
    # The program ends with the status 127 for a command that it does not have, such as "sh".
    status=0
    vault "$1" -help >/dev/null 2>&1 || status=$?
    if [ "$status" != 127 ]; then set -- vault "$@"; fi
    ;;
esac

case ${1##*/} in
  vault | bao | strongroom)
    if [ "$(id -u)" = 0 ]; then
      if [ -z "${SKIP_CHOWN:-}" ]; then take_folders; fi
      if [ -z "${BAO_SKIP_DROP_ROOT:-}" ]; then set -- /usr/bin/setpriv --reuid=vault --regid=vault --clear-groups "$@"; fi
    fi
    ;;
esac
exec "$@"
