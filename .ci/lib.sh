# Functions for the scripts in this folder. Sourcing this file changes to the root of the
# repository.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
root=$PWD

# All builds use the same settings, so that Go compiles each package only once. Only the
# race detector needs C and a separate build. The linker removes the data for debuggers, so
# the compiler need not write it, and it is faster if it collects garbage less often.
build_flags="-trimpath -gcflags=all=-dwarf=false '-toolexec=env GOGC=400'"
export CGO_ENABLED=0
if command -v go >/dev/null; then
  own_flags=$(go env GOFLAGS)
  export GOFLAGS="${own_flags%" $build_flags"} $build_flags"
fi

# step TITLE: prints a heading.
step() { printf '\n== %s\n' "$*"; }

# fail MESSAGE...: prints the error and exits.
fail() {
  printf 'error: %s\n' "$@" >&2
  exit 1
}

# need COMMAND HINT: fails if a command is not installed.
need() { command -v "$1" >/dev/null || fail "$1 is not installed: $2"; }

# tool MODFILE NAME ARGS...: runs a pinned tool; Go builds it once and caches it.
tool() {
  local modfile=$1
  shift
  go tool -modfile="$root/.ci/tools/$modfile" "$@"
}

# download PACKAGE...: downloads the modules that packages need. Go would download only one
# module for each CPU at a time.
download() { GOMAXPROCS=16 go list -deps "$@" >/dev/null; }

# binaries SYSTEM ARCHITECTURE VERSION FOLDER: builds all programs for a release, without
# paths, times or settings of this machine.
binaries() {
  step "build $1/$2 ($3)"
  GOOS=$1 GOARCH=$2 GOFLAGS=$build_flags GOAMD64=v1 GOARM64=v8.0 go build -buildvcs=false \
    -ldflags "-s -w -buildid= -X github.com/skein-mesh/skein/pkg/version.Version=$3" -o "$4/" ./cmd/...
}

# go_files: prints all Go files that are not generated, including untracked files,
# separated by NUL.
go_files() { git ls-files -z --cached --others --exclude-standard -- '*.go' ':!proto/gen'; }

# The Debian packages that apt_install installs.
packages=()

# want COMMAND PACKAGE...: adds Debian packages to the list if COMMAND is neither an
# installed command nor an existing file.
want() {
  local command=$1
  shift
  if PATH=$PATH:/usr/sbin command -v "$command" >/dev/null || [ -e "$command" ]; then return; fi
  packages+=("$@")
}

# apt_install: installs the packages of the list. It prevents their services from
# starting, now and at the next boot, because tests start their own processes, and nginx
# would listen on port 80 of every address.
apt_install() {
  [ ${#packages[@]} -gt 0 ] || return 0
  command -v apt-get >/dev/null || fail "apt-get not found: install these packages yourself: ${packages[*]}"
  [ "$(id -u)" -eq 0 ] || fail "missing packages: run 'apt-get install ${packages[*]}' as root, then try again"
  step "apt-get install ${packages[*]}"
  (
    export DEBIAN_FRONTEND=noninteractive
    policy=/usr/sbin/policy-rc.d
    if [ ! -e "$policy" ]; then
      trap 'rm -f "$policy"' EXIT
      printf '#!/bin/sh\nexit 101\n' >"$policy"
      chmod +x "$policy"
    fi
    apt-get update -qq && apt-get install -y -qq --no-install-recommends "${packages[@]}" >/dev/null
  ) </dev/null || fail "apt-get cannot install ${packages[*]}"
  if command -v systemctl >/dev/null; then
    for service in docker haproxy nginx prometheus; do
      case " ${packages[*]} " in *" $service"[.\ ]*) systemctl disable --quiet "$service" || true ;; esac
    done
  fi
  packages=()
}

# npm_install FOLDER: installs the packages of the lock file, if it changed.
npm_install() {
  local lock=$1/package-lock.json stamp=$1/node_modules/.installed
  need npm "install Node 20 or later"
  if [ -f "$stamp" ] && cmp -s "$lock" "$stamp"; then return; fi
  step "npm ci in $1"
  npm ci --prefix "$1" --no-audit --no-fund --loglevel=error
  cp "$lock" "$stamp"
}
