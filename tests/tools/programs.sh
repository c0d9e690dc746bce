# shellcheck shell=bash
# The programs that tests need, with their versions. tests/run reads this file after sources.sh.

NEEDS_NODE="needs Node.js 20 and npm: put them into PATH, or install micromamba (https://mamba.readthedocs.io)"
NEEDS_PYTHON="needs Python: sudo apt-get install --no-install-recommends python3 python3-venv"

# Space that the tools, the build and the tests of a first run need.
GIB_MIN=15

# Reports whether the disk has space for a first build. On a full disk, the linker crashes without naming the cause.
has_space() {
  [ ! -e "$TARGET/debug" ] || return 0
  mkdir -p "$TARGET"
  [ "$(df -Pk "$TARGET" | awk 'END { print int($4 / 1048576) }')" -ge "$GIB_MIN" ]
}

# Ends the run before it changes anything, with a list of all that no run can do without.
check_machine() {
  local lacking=()
  command -v cargo >/dev/null || lacking+=("Rust: https://rustup.rs")
  command -v cc >/dev/null || is_root || lacking+=("a C compiler: sudo apt-get install gcc libc6-dev")
  command -v apt-get >/dev/null || lacking+=("Debian or Ubuntu; elsewhere, use: tests/run quick")
  has_space || lacking+=("$GIB_MIN GiB of free space in $TARGET; CARGO_TARGET_DIR selects another folder")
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
  cloud_programs
  vault_plugins
  python_programs
  node_programs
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
  service pgbouncer pgbouncer
  service docker-registry docker-registry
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
}

conda_programs() {
  local version
  from_conda cargo-nextest 0.9.132
  has cargo-nextest || nextest_from_source 0.9.132
  from_conda cargo-deny 0.19.0
  from_conda mdbook 0.5.2
  from_conda kube-apiserver 1.34.3 kubernetes-server
  from_conda consul 1.7.3
  from_conda helm 4.2.0 kubernetes-helm
  from_conda weed 4.18 seaweedfs
  from_conda valkey-server 9.1.0
  # The tests of the import run these versions of Vault. The last one stays in PATH.
  for version in 1.19.0 1.21.4 2.0.1; do
    from_conda vault "$version"
    [ -x "$TOOLS/vault-$version/bin/vault" ] ||
      stand_in "$TOOLS/vault-$version/bin/vault" "needs Vault $version: install micromamba (https://mamba.readthedocs.io)"
  done
}

nextest_from_source() {
  echo "building cargo-nextest $1"
  rm "$TOOLS/bin/cargo-nextest"
  sed -i '\|/cargo-nextest\t|d' "$MISSING"
  # In the repository, cargo would use the settings of its workspace.
  (cd / && CARGO_PROFILE_DEV_DEBUG=false env -u CARGO_TARGET_DIR \
    cargo install --quiet --locked --debug --root "$TOOLS" "cargo-nextest@$1")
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

# Installs the programs that test the modules in config/opentofu, and the provider for Vault.
cloud_programs() {
  local modules=(configobj jinja2 jsonpatch jsonschema requests yaml)
  from_conda tofu 1.11.5 opentofu
  tofu_provider aws 6.46.0
  tofu_provider azurerm 4.74.0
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

VAULT_SDK=github.com/hashicorp/vault/sdk@v0.20.0

# Builds the published plugins of Vault that the usual tests run, and our own in tests/it/tests/external.
vault_plugins() {
  go_program
  published_plugin secrets-openldap 0.17.0
  published_plugin database-redis 0.7.0
  own_plugin probe vault-plugins vault-plugin-probe "$VAULT_SDK"
  own_plugin kms kms-plugin kms-plugin-probe \
    github.com/openbao/go-kms-wrapping/{plugin/v2@v2.4.0,v2@v2.9.0,wrappers/transit/v2@v2.8.0}
}

# Builds the program vault-plugin-$1 in the version $2.
published_plugin() {
  local name=vault-plugin-$1
  [ ! -x "$TOOLS/bin/$name" ] || return 0
  go_module vault-plugins "$name" "$VAULT_SDK" "github.com/hashicorp/$name@v$2" || return 0
  CGO_ENABLED=0 go -C "$TOOLS/vault-plugins" build -mod=mod -o "$TOOLS/bin/$name" "github.com/hashicorp/$name/cmd/$name"
}

# Builds the folder $1 of the tests, in the module $2, as the program $3. The other arguments are its dependencies.
own_plugin() {
  go_module "${@:2}" || return 0
  cp "tests/it/tests/external/$1"/*.go "$TOOLS/$2"
  CGO_ENABLED=0 go -C "$TOOLS/$2" build -mod=mod -o "$TOOLS/bin/$3" .
}

# Prepares the module $1 for the program $2, whose dependencies follow. Without Go, makes a stand-in and fails.
go_module() {
  has go || { stand_in "$2" "needs Go 1.25: https://go.dev/dl" && return 1; }
  mkdir -p "$TOOLS/$1"
  [ -e "$TOOLS/$1/go.mod" ] || go -C "$TOOLS/$1" mod init probe || exit
  [ -x "$TOOLS/bin/$2" ] || go -C "$TOOLS/$1" get "${@:3}" || exit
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
  portable bwrap bubblewrap
  portable pgrep procps
  need busybox busybox
  # A scanner for the QR codes of the engine totp.
  portable zbarimg zbar-tools
  from_conda mysqld 9.6.0 mysql-server
  keycloak_program
  published_plugin secrets-kubernetes 0.12.0
  published_plugin auth-jwt 0.25.0
  etcd_from_source 3.6.11
  release 7ac64174
  # The drill needs a release that has `operator setup` and replication.
  release 0404d27e engine-database
  release 493be298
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

# Builds a version of etcd that neither Debian nor conda-forge has.
etcd_from_source() {
  local folder="$TOOLS/etcd-$1" module=go.etcd.io/etcd/server/v3
  [ ! -x "$folder/bin/etcd" ] || return 0
  go_program
  has go || { stand_in "$folder/bin/etcd" "needs Go, to build etcd $1: https://go.dev/dl" && return; }
  mkdir -p "$folder"
  [ -e "$folder/go.mod" ] || go -C "$folder" mod init etcd
  go -C "$folder" get "$module@v$1"
  go -C "$folder" build -o bin/etcd "$module"
}

# Builds the server of an earlier release, for the tests of upgrades. $2 names further features.
release() {
  local program="$TOOLS/strongroom-$1" folder
  [ ! -x "$program" ] || return 0
  git cat-file -e "$1" 2>/dev/null || { stand_in "$program" "needs the commit $1: git fetch --unshallow" && return; }
  folder=$(mktemp -d)
  git archive "$1" | tar -x -C "$folder"
  (cd "$folder" && CARGO_TARGET_DIR=target cargo build --quiet --locked --profile trial \
    --no-default-features --features "raft,etcd,postgresql${2:+,$2}")
  cp "$folder/target/trial/strongroom" "$program"
  rm -rf "$folder"
}
