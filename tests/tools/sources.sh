# shellcheck shell=bash
# The sources of the programs that tests need: Debian, conda-forge, PyPI and npm. tests/run reads this file.
#
# Only root installs packages on the machine, and none that has a service. Everything else goes into target/tools.
# A program that cannot be installed gets a stand-in, which lets the tests that call it be left out.

# Lines with the path of a stand-in and the way to get its program.
MISSING="$TOOLS/missing"
# Tree of unpacked Debian packages. Its folder `wrappers` has scripts that give the programs their libraries.
DEBIAN="$TOOLS/debian"

is_root() { [ "$(id -u)" = 0 ]; }

# Notes what this run leaves out ($1) and why ($2). In CI, ends the run instead.
leave_out() {
  [ -z "${CI:-}" ] || { echo "error: $1 cannot run: $2" >&2; exit 1; }
  printf '%s\t%s\n' "$2" "$1" >>"$STRONGROOM_LEFT_OUT"
}

# Puts a stand-in in the place of the program $1, a name or a path. $2 says how to get the program.
stand_in() {
  local path=$1
  [[ $path == /* ]] || path="$TOOLS/bin/$1"
  [ -z "${CI:-}" ] || { echo "error: ${path##*/} is missing: $2" >&2; exit 1; }
  mkdir -p "${path%/*}"
  rm -f "$path"
  printf '#!/bin/sh\nexec %s %s\n' "${STAND_IN@Q}" "${2@Q}" >"$path"
  chmod +x "$path"
  printf '%s\t%s\n' "$path" "$2" >>"$MISSING"
}

remove_stand_ins() {
  [ ! -e "$MISSING" ] || cut -f1 "$MISSING" | xargs -r -d '\n' rm -f
  rm -f "$MISSING"
  hash -r
}

# Reports whether the program $1 exists and is no stand-in.
has() {
  local path
  path=$(type -P "$1") && ! grep -qsF "$path"$'\t' "$MISSING"
}

# Reports whether the check $1 has the programs in the other arguments. If not, it is left out.
can_run() {
  local what=$1 program how
  shift
  for program; do
    has "$program" && continue
    how=$(grep -sF "$(type -P "$program" || echo "$program")"$'\t' "$MISSING" | cut -f2 | head -1) || true
    leave_out "$what" "${how:-needs ${program##*/}: tests/run tools}"
    return 1
  done
}

# Runs apt-get with lists and downloads of its own, which needs no root.
own_apt() {
  mkdir -p "$TOOLS/apt/lists/partial" "$TOOLS/apt/archives/partial"
  apt-get -qq -o Debug::NoLocking=1 -o "Dir::State::Lists=$TOOLS/apt/lists" -o "Dir::Cache=$TOOLS/apt" \
    -o "APT::Sandbox::User=$(id -un)" "$@"
}

# Updates the lists of packages, once in a run.
update_lists() {
  [ -z "${HAS_LISTS:-}" ] || return 0
  # A source that cannot be reached matters only if a package is missing afterwards.
  own_apt update >/dev/null || true
  HAS_LISTS=1
}

has_package() {
  update_lists && own_apt install --simulate --no-install-recommends "$1" >/dev/null 2>&1
}

# Installs packages on the machine. Fails without root.
install() {
  is_root && has_package "$1" || return
  echo "installing $*"
  DEBIAN_FRONTEND=noninteractive own_apt install -y --no-install-recommends "$@" >/dev/null
}

# Creates the tree of unpacked packages. Root runs PostgreSQL as `nobody`, who must be able to read the tree.
create_tree() {
  local place
  [ ! -d "$DEBIAN" ] || return 0
  rm -f "$DEBIAN"
  if is_root && ! setpriv --reuid=nobody --regid=nogroup --clear-groups test -x "$TOOLS"; then
    place=$(mktemp -d /var/tmp/strongroom-tools.XXXXXX)
    chmod 755 "$place"
    ln -s "$place" "$DEBIAN"
  fi
  (umask 022 && mkdir -p "$DEBIAN/wrappers")
}

# Unpacks packages, and those of their dependencies that the machine lacks. Runs none of their scripts.
unpack() {
  local file
  has_package "$1" || { echo "apt cannot get the package $1; check its sources" >&2 && return 1; }
  create_tree
  echo "unpacking $*"
  own_apt install -y --download-only --reinstall --no-install-recommends "$@" >/dev/null || return
  # Another C library would not fit the dynamic linker of the machine.
  rm -f "$TOOLS"/apt/archives/libc6_*.deb
  for file in "$TOOLS"/apt/archives/*.deb; do
    dpkg-deb --extract "$file" "$DEBIAN/" && rm "$file" || return
  done
  rm -rf "$DEBIAN"/usr/share/{doc,javascript,man}
}

# Writes the script $1 that runs the unpacked program $2. $3 is shell code that comes first.
wrap() {
  local root libraries
  root=$(realpath "$DEBIAN")
  libraries="$root/usr/lib/$(uname -m)-linux-gnu:$root/lib/$(uname -m)-linux-gnu:$root/usr/lib"
  printf '#!/bin/sh\n%s\nLD_LIBRARY_PATH=%s exec %s "$@"\n' "${3:-}" "${libraries@Q}" "${root@Q}/$2" >"$root/wrappers/$1"
  chmod 755 "$root/wrappers/$1"
  ln -sf "$root/wrappers/$1" "$TOOLS/bin/$1"
}

from_apt() { echo "needs $1: sudo apt-get install --no-install-recommends $2"; }

# Unpacks the program $1 from the package $2 unless it exists, because an installation would start a service.
service() {
  local folder
  ! has "$1" || return 0
  if unpack "$2"; then
    for folder in usr/bin usr/sbin bin sbin usr/lib/cni; do
      if [ -f "$DEBIAN/$folder/$1" ]; then wrap "$1" "$folder/$1" && return; fi
    done
  fi
  stand_in "$1" "$(from_apt "$1" "$2")"
}

# Gets the program $1 from the package $2. It also works unpacked.
portable() {
  has "$1" || install "$2" || service "$1" "$2"
}

# Gets the program $1 from the package $2. It works only if it is installed.
need() {
  has "$1" || install "$2" || stand_in "$1" "$(from_apt "$1" "$2")"
}

from_micromamba() { echo "needs $1: install micromamba (https://mamba.readthedocs.io), or put the program into PATH"; }

# Installs version $2 of the package $1 of conda-forge into the folder $3. Fails without micromamba.
conda() {
  command -v micromamba >/dev/null || return
  echo "installing $1 $2"
  rm -rf "$3"
  CONDA_PKGS_DIRS="$TOOLS/conda" micromamba create --yes --quiet --prefix "$3" --channel conda-forge "$1=$2" >/dev/null ||
    { echo "error: micromamba cannot install $1 $2; see above" >&2 && exit 1; }
  # The next installation needs only the index of the packages. No test needs archives or debug information.
  find "$TOOLS/conda" -mindepth 1 -maxdepth 1 ! -name cache -exec rm -rf {} +
  find "$3" -type f -perm -u+x -size +200M -exec strip {} + 2>/dev/null || true
}

# Gets version $2 of the program $1 from conda-forge, or else uses any version in PATH. $3 is the name of the package,
# if that differs from the name of the program.
from_conda() {
  local prefix="$TOOLS/$1-$2"
  if has "$prefix/bin/$1" || conda "${3:-$1}" "$2" "$prefix"; then
    ln -sf "$prefix/bin/$1" "$TOOLS/bin/$1"
  else
    has "$1" || stand_in "$1" "$(from_micromamba "$1")"
  fi
}

# Creates the virtual environment $VENV. Fails without Python.
create_venv() {
  [ ! -x "$VENV/bin/pip" ] || return 0
  has python3 || return
  rm -rf "$VENV"
  if python3 -c 'import ensurepip' 2>/dev/null; then
    python3 -m venv "$VENV"
    return
  fi
  unpack python3-pip-whl && python3 -m venv --without-pip "$VENV" || return
  set -- "$DEBIAN"/usr/share/python-wheels/pip-*.whl
  "$VENV/bin/python" "$1/pip" install --quiet --no-index "$1"
}

# Installs the packages of a requirements file, and no others. The file pins all versions, including
# indirect dependencies. pip looks for a package only if it is not installed yet.
python_packages() {
  "$VENV/bin/pip" install --quiet --disable-pip-version-check --no-deps -r "$1" &&
    "$VENV/bin/pip" --quiet --disable-pip-version-check check
}

# Installs the packages of the lock file in the folder $1 into the folder $2. Other arguments are for npm. Fails without
# Node.js.
node_packages() {
  local project=$1 folder=$2
  shift 2
  has node && has npm || return
  ! cmp -s "$project/package-lock.json" "$folder/node_modules/installed.json" || return 0
  mkdir -p "$folder"
  [ "$project" = "$folder" ] || cp "$project/package.json" "$project/package-lock.json" "$folder"
  npm ci --prefix "$folder" --no-fund --no-audit --no-update-notifier --loglevel=error "$@" &&
    cp "$project/package-lock.json" "$folder/node_modules/installed.json"
}
