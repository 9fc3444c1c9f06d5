# Shared by the programs in scripts/ and .ci/run: makes .venv from the lock files. Source it; it needs bash and python3.
#
#   ensure_environment LEVEL           .venv with the locked packages and the project: `runtime`, `test` has more, `bench` most
#   ensure_environment_and_servers LEVEL COMMAND    also the Debian packages that COMMAND prints as missing
#   install_packages PACKAGE...        Debian packages, when apt-get and root are there
#
# The interpreter is the one that PYTHON names, or else that of .python-version, or else python3. What pip and apt-get
# read from the environment is left as it is.
#
# The plain scripts/demo and scripts/test --quick also run on macOS, so they may use only bash 3.2 and POSIX tools.

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
venv=$root/.venv
stamp=$venv/parsegate-setup
program=${program:-scripts/$(basename "$0")}
# Packages are installed uncompiled. Where nothing compiled is kept, as in many containers, each process would start a
# second later, and hold ten megabytes more.
unset PYTHONDONTWRITEBYTECODE
# Before bash 4.4, `set -u` takes an empty array for an unset variable.
[ "${BASH_VERSINFO[0]}" -ge 5 ] || set +u

say() { echo "$program: $*" >&2; }
fail() { say "$*"; exit 1; }

# A signal ends the script once the command at hand is done: apt-get must not be left half-way.
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM

# Run a command that a signal to the script ends at once, with all that it started.
ended_by_signals() {
  local child status=0
  set -m # a process group of its own
  "$@" </dev/null &
  child=$!
  set +m
  trap 'kill -- "-$child" 2>/dev/null' EXIT
  wait "$child" || status=$?
  trap - EXIT
  return "$status"
}

# --- Python

# What tells one installation of Python from another.
interpreter_identity() { "$1" -I -S -c 'import sys; print(sys.version.replace("\n", " "), sys.base_prefix)' 2>/dev/null; }

find_python() {
  local needed wished=${PYTHON:-python3} answer is_new_enough
  read -r needed <"$root/.python-version"
  local advice="install Python $needed or newer, for example with uv or from conda-forge, and select it as in: PYTHON=python$needed $program"
  # A system's python3 is often older than the one that was installed beside it.
  if [ -z "${PYTHON:-}" ] && command -v "python$needed" >/dev/null; then wished=python$needed; fi
  command -v "$wished" >/dev/null || fail "$wished is missing; $advice"
  answer=$("$wished" -I -S -c '
import sys
is_new_enough = sys.version_info >= tuple(map(int, sys.argv[1].split(".")))
print("%d.%d" % sys.version_info[:2], int(is_new_enough), getattr(sys, "_base_executable", "") or sys.executable)
' "$needed") || fail "$wished does not run; $advice"
  read -r python_version is_new_enough python <<<"$answer"
  [ "$is_new_enough" = 1 ] || fail "$wished is $python_version; $advice"
  python_identity=$(interpreter_identity "$python") || fail "$python does not run"
}

# A virtual environment needs the module ensurepip, which Debian keeps in a package of its own.
has_ensurepip() { "$python" -I -c 'import ensurepip, venv' 2>/dev/null; }

ensurepip_package() { echo "python$python_version-venv"; }

ensure_ensurepip() {
  has_ensurepip && return
  command -v apt-get >/dev/null || fail "$python cannot make a virtual environment; install its modules venv and ensurepip"
  install_packages "$(ensurepip_package)"
  has_ensurepip || fail "$python has no ensurepip, although $(ensurepip_package) is installed"
}

# --- Debian's packages

install_packages() {
  local verb=is them=it log seconds=$SECONDS
  [ $# = 1 ] || { verb=are; them=them; }
  if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
    fail "$(join ", " "$@") $verb missing; install $them with: apt-get install $*"
  fi
  say "$(join ", " "$@") $verb missing: installing $them with apt-get (about a minute)"
  log=$(mktemp)
  if ! { has_package_lists && apt_get install "$@" >"$log" 2>&1; }; then
    { apt_get update && apt_get install "$@"; } >"$log" 2>&1 || {
      local complaint; complaint=$(last_complaint '^E:' "$log"); rm -f "$log"
      fail "apt-get could not install $*: $complaint"
    }
  fi
  rm -f "$log"
  say "installed $* in $((SECONDS - seconds)) s"
}

apt_get() {
  local command=$1; shift
  local options=(-qq -y -o DPkg::Lock::Timeout=300 -o Dpkg::Use-Pty=0)
  [ "$command" = update ] || options+=(--no-install-recommends)
  # Not the terminal's and not the lock's: a package's own scripts must neither ask nor hold on to anything.
  DEBIAN_FRONTEND=noninteractive apt-get "${options[@]}" "$command" "$@" </dev/null 9<&-
}

has_package_lists() { compgen -G '/var/lib/apt/lists/*_Packages*' >/dev/null; }

join() {
  local separator=$1 first=$2 word; shift 2
  printf %s "$first"
  for word in "$@"; do printf '%s%s' "$separator" "$word"; done
}

# The last line of a log that matches, or else the last line.
last_complaint() { { grep -E "$1" "$2" || cat "$2"; } | tail -n 1; }

# --- The environment

digest() { "$python" -I -S -c 'import hashlib, sys; print(hashlib.sha256(sys.stdin.buffer.read()).hexdigest()[:32])' <"$1"; }

# What .venv must be like: the place and the interpreter, the lock and the project. One line each, first the level.
wanted_setup() { # LEVEL
  printf '%s\n' "$1" "$root" "$python_identity" "$(digest "$root/requirements/$1.txt")" "$(digest "$root/pyproject.toml")"
}

# Each level has what the one before it has, and more.
levels_from() { # LEVEL
  case "$1" in runtime) echo runtime test bench ;; test) echo test bench ;; *) echo "$1" ;; esac
}

is_set_up() { # LEVEL
  [ -f "$stamp" ] || return 1
  local found level; found=$(<"$stamp")
  level=$(head -n 1 "$stamp")
  [[ " $(levels_from "$1") " = *" $level "* ]] && [ "$found" = "$(wanted_setup "$level")" ] || return 1
  [ -x "$venv/bin/parsegate" ] && [ "$(interpreter_identity "$venv/bin/python")" = "$python_identity" ]
}

# Whether .venv, whoever made it, can be built upon: whole, of this interpreter, and not moved here from elsewhere.
is_usable() {
  [ ! -e "$venv/unfinished" ] && [ "$(interpreter_identity "$venv/bin/python")" = "$python_identity" ] || return 1
  # pip's script names its interpreter after "#!". A long path follows "exec", and one with a space is in quotes.
  grep -qsF -e "#!$venv/bin/" -e "exec' $venv/bin/" -e "exec' \"$venv/bin/" "$venv/bin/pip" || return 1
  "$venv/bin/python" -I -m pip --version >/dev/null 2>&1
}

make_venv() {
  if [ -e "$venv" ] || [ -L "$venv" ]; then
    say "recreating .venv: it is incomplete, was moved, or belongs to another Python"
    # What was killed a moment ago may still be writing.
    rm -rf "$venv" 2>/dev/null || { sleep 2; rm -rf "$venv"; }
  else
    say "creating .venv with Python $python_version ($python)"
  fi
  mkdir -p "$venv"
  : >"$venv/unfinished"
  ended_by_signals "$python" -m venv "$venv" >"$venv/pip.log" 2>&1 || fail "could not create .venv: $(tail -n 1 "$venv/pip.log")"
}

# Python compiles what is used when it is: a small part of it all.
pip_install() {
  ended_by_signals "$venv/bin/python" -m pip install --disable-pip-version-check --no-input --no-compile "$@" >>"$venv/pip.log" 2>&1 && return
  local hint=
  rm -f "$venv/unfinished" # pip gave up in good order: what was there still is
  grep -q 'connection broken' "$venv/pip.log" && hint=', the network could not be reached'
  fail "packages could not be installed$hint: $(last_complaint '^ERROR' "$venv/pip.log")"
}

install_lock() { # LEVEL
  local lock=$root/requirements/$1.txt seconds=$SECONDS
  say "installing $(grep -c '^[a-z0-9].*==' "$lock") packages from requirements/$1.txt (about a minute)"
  : >"$venv/pip.log"
  pip_install --require-hashes -r "$lock"
  # Skipped when only the lock has changed: another process may be running from here.
  if [ ! -x "$venv/bin/parsegate" ] || [ "$2" != "$(digest "$root/pyproject.toml")" ]; then
    pip_install --no-deps --no-build-isolation -e "$root"
  fi
  say "installed in $((SECONDS - seconds)) s"
}

# Wait until no other script holds this file, and hold it. Python locks descriptor 9 and bash keeps it, so that the lock
# ends with the script at the latest.
take_turn() { # FILE
  local lock='import fcntl, sys; fcntl.flock(9, fcntl.LOCK_EX | int(sys.argv[1]))'
  exec 9<"$1"
  "$python" -I -S -c "$lock" 4 2>/dev/null && return
  say "waiting for another script that is installing"
  "$python" -I -S -c "$lock" 0
}

end_turn() { exec 9<&-; }

ensure_environment() { # LEVEL
  local level=$1 project=
  find_python
  is_set_up "$level" && return
  [ -w "$root" ] || fail "$root is not writable; copy the checkout to a directory that you own"
  take_turn "$root/pyproject.toml"
  [ -L "$venv" ] && rm "$venv" # another checkout's: what is installed there is its own
  if ! is_set_up "$level"; then
    ensure_ensurepip
    if [ -f "$stamp" ]; then
      [[ " $(levels_from "$level") " = *" $(head -n 1 "$stamp") "* ]] && level=$(head -n 1 "$stamp")
      [ "$(sed -n 2p "$stamp")" = "$root" ] || : >"$venv/unfinished"
      project=$(tail -n 1 "$stamp")
    fi
    rm -f "$stamp"
    is_usable || make_venv
    : >"$venv/unfinished"
    install_lock "$level" "$project"
    rm -f "$venv/unfinished"
    wanted_setup "$level" >"$stamp"
  fi
  end_turn
}

# --- Servers

# Debian starts a service when its package is installed, unless this file forbids it. An existing file is restored.
policy=/usr/sbin/policy-rc.d
ours="made by Parsegate's scripts"

keep_services_stopped() {
  trap restore_services EXIT
  if [ -e "$policy" ] && ! grep -q "$ours" "$policy"; then mv "$policy" "$policy.parsegate"; fi
  printf '#!/bin/sh\n# %s\nexit 101\n' "$ours" >"$policy"
  chmod 755 "$policy"
}

restore_services() {
  trap - EXIT
  rm -f "$policy"
  if [ -e "$policy.parsegate" ]; then mv "$policy.parsegate" "$policy"; fi
}

# A user who can't install packages gets the whole list at once, before the slow setup starts.
refuse_if_missing() { # LEVEL COMMAND
  local missing
  read -r -a missing <<<"$("$2")"
  is_set_up "$1" || has_ensurepip || missing=("$(ensurepip_package)" "${missing[@]}")
  [ ${#missing[@]} = 0 ] || install_packages "${missing[@]}"
}

ensure_servers() { # COMMAND
  local missing
  [ -n "$("$1")" ] || return 0
  take_turn /etc/os-release
  read -r -a missing <<<"$("$1")"
  if [ ${#missing[@]} != 0 ]; then
    keep_services_stopped
    install_packages "${missing[@]}"
    restore_services
  fi
  end_turn
}

ensure_environment_and_servers() { # LEVEL COMMAND
  find_python
  [ "$(id -u)" = 0 ] || refuse_if_missing "$1" "$2"
  ensure_environment "$1"
  ensure_servers "$2"
}
