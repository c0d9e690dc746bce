# shellcheck shell=bash
# The programs that tests need, with their versions. tests/run reads this file after sources.sh.

NEEDS_NODE="needs Node.js 20 and npm: put them into PATH, or install micromamba (https://mamba.readthedocs.io)"
NEEDS_PYTHON="needs Python: sudo apt-get install --no-install-recommends python3 python3-venv"
# The commit of release 0.6.0. Rolling upgrades start from it, and its manual and its Rust interfaces must keep working.
LAST_RELEASE=9bd2f78a
# The commits of releases 0.2.0 to 0.5.0. They write the data for upgrades with all nodes stopped.
OLDER_RELEASES=(493be298 809f4b12 47d6f30b 1b0b551c)

# Ends the run before it changes anything, with a list of all that no run can do without.
check_machine() {
  local lacking=()
  command -v cargo >/dev/null || lacking+=("Rust: https://rustup.rs")
  command -v cc >/dev/null || is_root || lacking+=("a C compiler: sudo apt-get install gcc libc6-dev")
  command -v apt-get >/dev/null || lacking+=("Debian or Ubuntu; elsewhere, use: cargo test")
  mapfile -t -O ${#lacking[@]} lacking < <(lacking_space)
  [ ${#lacking[@]} = 0 ] || { printf 'tests/run needs %s\n' "${lacking[@]}" >&2; exit 1; }
}

# Installs what a build needs.
compilers() {
  command -v cc >/dev/null || install gcc libc6-dev
  cargo fmt --version >/dev/null 2>&1 || rustup component add rustfmt
  cargo clippy --version >/dev/null 2>&1 || rustup component add clippy
  # This target builds WASM plugins. Without it, the tests use the prebuilt files in tests/components.
  if command -v rustup >/dev/null; then rustup target add wasm32-wasip2 >/dev/null 2>&1 || true; fi
}

tools() {
  remove_stand_ins
  compilers
  debian_programs
  servers
  conda_programs
  tofu_programs
  vault_plugins
  python_programs
  node_programs
  rm -rf "$TOOLS/conda"
  if [ -s "$MISSING" ]; then
    echo "The tests that call these programs will be left out: $(cut -f1 "$MISSING" | sed 's|.*/||' | sort -u | xargs)"
  fi
}

debian_programs() {
  portable make make
  portable kill procps
  portable openssl openssl
  portable curl curl
  portable jq jq
  portable ip iproute2
  portable ssh openssh-client
  portable ssh-keygen openssh-client
  portable shellcheck shellcheck
  portable lego lego
  portable oathtool oathtool
  portable ldapmodify ldap-utils
  portable ldapmodrdn ldap-utils
  portable bwrap bubblewrap
  # Cluster tests use libfaketime to run nodes with another date.
  portable faketime faketime
  # An HSM in software.
  portable softhsm2-util softhsm2
  # These packages of MariaDB start no service.
  portable mariadbd mariadb-server-core
  portable mariadb mariadb-client-core
  need gpg gnupg
  # Tests build the packages, and try their completions and their man page.
  need rpmbuild rpm
  need zsh zsh
  need fish fish
  need groff groff-base
  [ -d /usr/share/ca-certificates/mozilla ] || install ca-certificates || true
}

# Tests start their own servers, so these packages are only unpacked.
servers() {
  local file
  service etcd etcd-server
  service haproxy haproxy
  service nginx nginx
  service pgbouncer pgbouncer
  service docker-registry docker-registry
  # Tests drop packets in their own network namespaces. Installed, this package would change the machine's firewall.
  service nft nftables
  # Later releases of Debian have a separate package.
  has promtool || service promtool "$(has_package promtool && echo promtool || echo prometheus)"
  if [ ! -e "$DEBIAN/wrappers/postgres" ] && ! compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null; then
    unpack postgresql
    for file in "$DEBIAN"/usr/lib/postgresql/*/bin/*; do wrap "${file##*/}" "${file#"$DEBIAN"/}"; done
  fi
  if [ ! -e "$DEBIAN/wrappers/slapd" ]; then
    unpack slapd
    # The configuration of the tests names the schemas and modules relative to this folder.
    wrap slapd usr/sbin/slapd "cd ${DEBIAN@Q}"
  fi
  if [ ! -e "$DEBIAN/wrappers/sshd" ]; then
    unpack openssh-server libnss-wrapper
    # nss_wrapper gives sshd the accounts of a test instead of those of the machine.
    wrap sshd usr/sbin/sshd 'export LD_PRELOAD=libnss_wrapper.so'
  fi
  tang_programs
}

# Unpacks the Tang server and its client Clevis. Their scripts find each other and the program jose in PATH.
tang_programs() {
  local file files=(usr/bin/{clevis,tang-show-keys} usr/libexec/tangd{-keygen,-rotate-keys,})
  [ ! -e "$DEBIAN/wrappers/tangd" ] || return 0
  if unpack tang tang-common clevis; then
    for file in "${files[@]}"; do wrap "${file##*/}" "$file" "export PATH=${DEBIAN@Q}/usr/bin:\$PATH"; done
  else
    for file in "${files[@]}"; do stand_in "${file##*/}" "$(from_apt "Tang and Clevis" "tang clevis")"; done
  fi
}

conda_programs() {
  from_conda cargo-nextest 0.9.132
  has cargo-nextest || nextest_from_source 0.9.132
  from_conda cargo-deny 0.19.0
  from_conda mdbook 0.5.2
  from_conda kube-apiserver 1.34.3 kubernetes-server
  rm -f "$TOOLS"/kube-apiserver-*/bin/kube{adm,let,-aggregator,-controller-manager,-proxy,-scheduler}
  from_conda consul 1.7.3
  from_conda helm 4.2.0 kubernetes-helm
  from_conda weed 4.18 seaweedfs
  from_conda valkey-server 9.1.0
  vault_for_import 2.0.1
}

# Installs a version of Vault that the tests of the import run. The last one stays in PATH.
vault_for_import() {
  from_conda vault "$1"
  [ -x "$TOOLS/vault-$1/bin/vault" ] ||
    stand_in "$TOOLS/vault-$1/bin/vault" "needs Vault $1: install micromamba (https://mamba.readthedocs.io)"
}

nextest_from_source() {
  echo "building cargo-nextest $1"
  rm "$TOOLS/bin/cargo-nextest"
  sed -i '\|/cargo-nextest\t|d' "$MISSING"
  from_crate cargo-nextest "$1"
}

# Builds version $2 of the program $1, unless it is installed.
from_crate() {
  # In the repository, cargo would use the settings of its workspace.
  (cd / && CARGO_PROFILE_DEV_DEBUG=false env -u CARGO_TARGET_DIR \
    cargo install --quiet --locked --debug --config "profile.dev.package.'*'.opt-level=0" --root "$TOOLS" "$1@$2")
}

# Installs Vault. Tests use its command line as a client, and tests/bench/run compares with its server.
vault_program() {
  from_conda vault 2.0.1
}

# Gets version $2 of the OpenTofu provider $1 from conda-forge, or else uses a program in PATH.
tofu_provider() {
  local name="terraform-provider-$1" prefix="$TOOLS/terraform-provider-$1-$2"
  local program="$prefix/plugins/*/hashicorp/$1/$2/*/${name}_v$2"
  if compgen -G "$program" >/dev/null || conda "$name" "$2" "$prefix"; then
    ln -sf "$(compgen -G "$program")" "$TOOLS/bin/$name"
  else
    has "$name" || stand_in "$name" "$(from_micromamba "$name")"
  fi
}

# Installs all programs that test the modules in config/opentofu. The providers of the clouds take 1.2 GB.
cloud_programs() {
  tofu_programs
  tofu_provider aws 6.46.0
  tofu_provider azurerm 4.74.0
}

# Installs OpenTofu, its provider for Vault, and cloud-init.
tofu_programs() {
  local modules=(configobj jinja2 jsonpatch jsonschema requests yaml)
  from_conda tofu 1.11.5 opentofu
  tofu_provider vault 5.9.0
  [ ! -e "$DEBIAN/wrappers/cloud-init" ] || return 0
  # An installation would run cloud-init at each boot.
  if { [ -x /usr/bin/python3 ] || install python3; } && unpack cloud-init "${modules[@]/#/python3-}"; then
    sed -i '1s|.*|#!/usr/bin/python3|' "$DEBIAN/usr/bin/cloud-init"
    wrap cloud-init usr/bin/cloud-init "export PYTHONPATH=${DEBIAN@Q}/usr/lib/python3/dist-packages"
  else
    stand_in cloud-init "$NEEDS_PYTHON"
  fi
}

# Gets Go. The plugins of Vault need version 1.25.1, and Debian 12 has version 1.19.
go_program() {
  local prefix="$TOOLS/go-1.25.10"
  # A link would lead to the program of conda-forge without a C compiler.
  [ ! -L "$TOOLS/bin/go" ] || rm "$TOOLS/bin/go"
  hash -r
  if has go && has gofmt && printf 'go1.25.1\n%s\n' "$(go env GOVERSION)" | sort --version-sort --check=quiet; then return; fi
  if [ -x "$prefix/bin/go" ] || conda go-nocgo 1.25.10 "$prefix"; then
    # This package names no C compiler, and the other package of Go would install one.
    rm -f "$TOOLS/bin/go"
    printf '#!/bin/sh\nCC=cc exec %s "$@"\n' "${prefix@Q}/bin/go" >"$TOOLS/bin/go"
    chmod +x "$TOOLS/bin/go"
    ln -sf "$prefix/bin/gofmt" "$TOOLS/bin"
  else
    stand_in go "needs Go 1.25: put it into PATH, or install micromamba (https://mamba.readthedocs.io)"
  fi
  hash -r
}

# Runs the command $2 of Go in the module in the folder $1. Optimisation and debug information would only cost time.
module_go() {
  CGO_ENABLED=0 go -C "$1" "$2" -buildvcs=false '-gcflags=all=-N -l -dwarf=false' "${@:3}"
}

# Runs the command $1 of Go in the module of the plugins.
plugin_go() {
  module_go tests/it/tests/external "$@"
}

# Builds the published plugins of Vault that the usual tests run, and our own.
vault_plugins() {
  go_program
  go_plugin vault-plugin-secrets-openldap
  go_plugin vault-plugin-database-redis
  go_plugin vault-plugin-probe ./probe
  go_plugin kms-plugin-probe ./kms
}

# Builds the program $1 from the package $2, or else from the module that HashiCorp publishes under its name.
go_plugin() {
  has go || { stand_in "$1" "needs Go 1.25: https://go.dev/dl" && return; }
  plugin_go build -ldflags=-s -o "$(realpath "$TOOLS")/bin/$1" "${2:-github.com/hashicorp/$1/cmd/$1}"
}

python_programs() {
  local name
  has python3 || install python3 || stand_in python3 "$NEEDS_PYTHON"
  if ! create_venv; then
    for name in certbot "$VENV"/bin/{python,ruff,mypy}; do stand_in "$name" "$NEEDS_PYTHON"; done
    return
  fi
  for name in tests/it/{python,tests/certificates,tests/acme} tests/compare plugins/seal-{awskms/tests,azurekeyvault/tests/azure}; do
    python_packages "$name/requirements.txt"
  done
  ln -sf "$VENV/bin/certbot" "$TOOLS/bin"
  python_packages plugins/examples/storage-python/requirements.txt ||
    echo "componentize-py cannot be installed, so plugins in Python are not tested" >&2
}

# Gets Node.js. Playwright needs version 20, and Debian 12 has version 18.
node_program() {
  local prefix="$TOOLS/node-22.22.3"
  if has node && has npm && [ "$(node --print 'parseInt(process.versions.node)')" -ge 20 ]; then return; fi
  if [ -x "$prefix/bin/node" ] || conda nodejs 22.22.3 "$prefix"; then
    ln -sf "$prefix"/bin/{node,npm} "$TOOLS/bin"
  else
    stand_in node "$NEEDS_NODE"
  fi
  hash -r
}

node_programs() {
  node_program
  if ! has node; then
    stand_in azurite-blob "$NEEDS_NODE"
    mkdir -p "$TOOLS/oidc-provider"
    return
  fi
  # Azurite is the emulator of Azure Blob Storage.
  node_packages tests/testkit/objects "$TOOLS/azurite" --ignore-scripts
  ln -sf "$TOOLS/azurite/node_modules/.bin/azurite-blob" "$TOOLS/bin"
  oidc_provider
  node_packages tests/it/node-vault "$TOOLS/node-vault" --ignore-scripts
  ui_tools
  # The tool that makes components from JavaScript, in the versions that `plugin new` uses.
  node_packages plugins/examples/storage-js "$NPM" ||
    echo "componentize-js cannot be installed, so plugins in JavaScript are not tested" >&2
}

# Installs the OpenID provider for the tests of the auth method oidc.
oidc_provider() {
  node_program
  node_packages tests/testkit/oidc "$TOOLS/oidc-provider" --ignore-scripts
}

# Installs the browser and the packages for the web UI. The packages must be in core/ui, where its imports look.
ui_tools() {
  if [ -n "${CHROMIUM:-}" ]; then
    has "$CHROMIUM" || { echo "error: CHROMIUM names $CHROMIUM, which is no program" >&2 && exit 1; }
  elif grep -qs '^ID=ubuntu' /etc/os-release; then
    # The package of Ubuntu would install the service snapd.
    has chromium || stand_in chromium "needs chromium: sudo snap install chromium"
  else
    need chromium chromium
  fi
  node_program
  node_packages core/ui core/ui --ignore-scripts
}

# Installs what only the slow tests need.
slow_programs() {
  # Tests check the packages, and run them and the image in containers.
  need lintian lintian
  need systemd-nspawn systemd-container
  portable umoci umoci
  portable pgrep procps
  need busybox busybox
  # A scanner for the QR codes of the engine totp.
  portable zbarimg zbar-tools
  from_conda traefik 3.7.1
  from_conda mysqld 9.6.0 mysql-server
  bucket_programs
  keycloak_program
  spring_program
  tpm_programs
  kubernetes_programs
  cloud_programs
  vault_for_import 1.19.0
  vault_for_import 1.21.4
  vault_for_import 2.0.1
  go_program
  has vault-plugin-secrets-kubernetes || go_plugin vault-plugin-secrets-kubernetes
  has vault-plugin-auth-jwt || go_plugin vault-plugin-auth-jwt
  etcd_from_source
  delivery_tools
  release_programs
}

# Installs MinIO, and unpacks Ceph. An installation of Ceph would start services.
bucket_programs() {
  local name libraries settings packages=(radosgw ceph-mon ceph-osd)
  from_conda minio 2025.01.20.14.49.07 minio-server
  [ ! -e "$DEBIAN/wrappers/radosgw" ] || return 0
  if { [ -x /usr/bin/python3 ] || install python3; } && unpack "${packages[@]}"; then
    libraries="$(realpath "$DEBIAN")/usr/lib/$(uname -m)-linux-gnu"
    ln -sfr "$libraries"/ceph/libceph-common.so.* "$DEBIAN/usr/lib"
    settings="--plugin-dir=$libraries/ceph --erasure-code-dir=$libraries/ceph/erasure-code --osd-class-dir=$libraries/rados-classes"
    for name in ceph ceph-mon ceph-osd monmaptool radosgw-admin radosgw; do
      wrap "$name" "usr/bin/$name" "export CEPH_ARGS=${settings@Q} PYTHONPATH=${DEBIAN@Q}/usr/lib/python3/dist-packages"
    done
  else
    # The tests call this program of Ceph first.
    stand_in monmaptool "$(from_apt Ceph "${packages[*]}")"
  fi
}

# Unpacks a TPM in software and its PKCS#11 library. An installation would start services.
tpm_programs() {
  # tpm2-abrmd stands in for the resource manager of the kernel. Its clients reach it through D-Bus.
  local name packages=(swtpm tpm2-abrmd dbus-daemon libtpm2-pkcs11-{1,tools} libtss2-tcti-{swtpm,tabrmd}0)
  [ ! -e "$DEBIAN/wrappers/tpm2_ptool" ] || return 0
  if { [ -x /usr/bin/python3 ] || install python3; } && unpack "${packages[@]}"; then
    ln -sfr "$DEBIAN"/usr/lib/*-linux-gnu/swtpm/libswtpm_libtpms.so.0 "$DEBIAN/usr/lib"
    wrap swtpm usr/bin/swtpm
    wrap tpm2-abrmd usr/sbin/tpm2-abrmd
    wrap dbus-daemon usr/bin/dbus-daemon
    wrap tpm2_ptool usr/bin/tpm2_ptool "export PYTHONPATH=${DEBIAN@Q}/usr/lib/python3/dist-packages PATH=${DEBIAN@Q}/usr/bin:\$PATH"
  else
    for name in swtpm tpm2-abrmd dbus-daemon tpm2_ptool; do stand_in "$name" "$(from_apt "$name" "${packages[*]}")"; done
  fi
}

# Installs the programs of a Kubernetes node, and its controllers.
kubernetes_programs() {
  local name
  from_conda kubelet 1.34.3 kubernetes-server
  rm -f "$TOOLS"/kubelet-*/bin/kube{adm,-aggregator,-apiserver}
  from_conda kubectl 1.34.3 kubernetes-client
  from_conda coredns 1.8.4
  # Installed, these packages would start services or change the machine's firewall programs.
  service runc runc
  for name in containerd containerd-shim-runc-v2 ctr; do service "$name" containerd; done
  for name in ptp host-local loopback; do service "$name" containernetworking-plugins; done
}

# Installs Keycloak from Maven Central.
keycloak_program() {
  local version=26.7.3 folder="$TOOLS/keycloak-download"
  if [ ! -x "$TOOLS/keycloak-$version/bin/kc.sh" ]; then
    rm -rf "$TOOLS/keycloak-$version" "$TOOLS/keycloak"
    has mvn || install maven || { stand_in "$TOOLS/keycloak/bin/kc.sh" "$(from_apt Maven maven)" && return; }
    mvn --quiet --batch-mode org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy \
      "-Dartifact=org.keycloak:keycloak-quarkus-dist:$version:tar.gz" "-DoutputDirectory=$folder"
    tar -xzf "$folder"/*.tar.gz -C "$folder"
    mv "$folder/keycloak-$version" "$TOOLS"
    rm -rf "$folder"
  fi
  ln -sfn "$TOOLS/keycloak-$version" "$TOOLS/keycloak"
}

# Builds the application that tests run with the manual's configuration for Spring.
spring_program() {
  local source=tests/testkit/spring folder="$TOOLS/spring" program="$TOOLS/bin/spring-application"
  if ! { has mvn && has javac; } && ! install maven default-jdk-headless; then
    stand_in "$program" "$(from_apt "Maven and a JDK" "maven default-jdk-headless")"
    return
  fi

  rm -rf "$folder"
  folder=$(realpath -m "$folder")
  mvn --quiet --batch-mode --file "$source" org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies \
    "-DoutputDirectory=$folder"
  javac -Xlint:all -Werror -proc:none --class-path "$folder/*" -d "$folder" "$source/Application.java"

  printf '#!/bin/sh\nexec java --class-path %s Application\n' "${folder@Q}:${folder@Q}/'*'" >"$program"
  chmod +x "$program"
}

# Builds a version of etcd that neither Debian nor conda-forge has.
etcd_from_source() {
  local module=go.etcd.io/etcd/server/v3 version program
  version=$(awk -v module="$module" '$1 == module { print substr($2, 2) }' tests/testkit/etcd/go.mod)
  program="$(realpath "$TOOLS")/etcd-$version/bin/etcd"
  [ ! -x "$program" ] || return 0
  has go || { stand_in "$program" "needs Go, to build etcd $version: https://go.dev/dl" && return; }
  go -C tests/testkit/etcd build -buildvcs=false -ldflags=-s -o "$program" "$module"
}

# Builds consul-template, and our program around the Vault provider of External Secrets Operator.
delivery_tools() {
  local name bin probe=tests/it/tests/integrate/external_secrets
  if ! has go; then
    for name in consul-template external-secrets-probe; do stand_in "$name" "needs Go 1.25: https://go.dev/dl"; done
    return
  fi

  bin=$(realpath "$TOOLS/bin")
  module_go tests/testkit/consul-template build -ldflags=-s -o "$bin/consul-template" github.com/hashicorp/consul-template
  module_go "$probe" build -ldflags=-s -o "$bin/external-secrets-probe" .
  module_go "$probe" vet .
}

release_programs() {
  local commit
  for commit in "${OLDER_RELEASES[@]}" "$LAST_RELEASE"; do release "$commit"; done
  rm -rf "$TARGET/releases"
}

# Builds the server of an earlier release, for the tests of upgrades.
release() {
  local program="$TOOLS/strongroom-$1" features=import folder shared
  # The tests exchange plugin files with the last release. An earlier run may have built it without these features.
  if [ "$1" = "$LAST_RELEASE" ]; then
    features+=,native,wasm,plugin-tools
    [[ $("$program" plugin new -h 2>&1) == "Usage: strongroom plugin new"* ]] || rm -f "$program"
  fi
  [ ! -x "$program" ] || return 0
  git cat-file -e "$1" 2>/dev/null || { stand_in "$program" "needs the commit $1: git fetch --unshallow" && return; }
  folder=$(mktemp -d)
  shared=$(realpath -m "$TARGET/releases")
  # With the times of the commit, cargo would take the crates of the release that it has built last for fresh.
  git archive "$1" | tar -x --touch -C "$folder"
  # Each login with a password runs the crate blowfish. The feature `import` includes the secrets engines, the auth
  # methods and the storage backends that the tests use.
  (cd "$folder" && CARGO_TARGET_DIR="$shared" cargo build --quiet --locked --profile trial \
    --config profile.trial.package.blowfish.opt-level=2 --no-default-features --features "$features")
  cp "$shared/trial/strongroom" "$program"
  rm -rf "$folder"
}
