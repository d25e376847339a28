# Functions for the scripts in this folder. Sourcing this file changes to the root of the
# repository.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
root=$PWD

# The number of the next release.
version=$(<pkg/version/VERSION)

# The commit of the last release, 0.15.0. All comparisons use it.
last_release=ff9cc6e1

# All Go packages. The pattern ./... omits folders whose name begins with a dot.
go_packages=(./... ./.ci/generate/...)

# Tools and the build of the last release, for all checkouts.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/skein-build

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

# need_commit COMMIT: fails if this clone does not have a commit.
need_commit() { git cat-file -e "$1^{commit}" 2>/dev/null || fail "this clone lacks the commit $1: run git fetch --unshallow"; }

# locked NAME COMMAND...: runs a command while no other script runs one with this name.
locked() (
  mkdir -p "$cache"
  exec 9>"$cache/$1.lock"
  if command -v flock >/dev/null; then flock 9; fi # macOS has none
  "${@:2}"
)

# download PACKAGE...: downloads the modules that packages need. Go would download only one
# module for each CPU at a time.
download() { GOMAXPROCS=16 go list -deps "$@" >/dev/null; }

# commit: prints the commit that programs report after their number, or nothing without git.
commit() { [ ! -e .git ] || git describe --always --dirty --exclude '*' --abbrev=8 2>/dev/null || true; }

# go_files: prints all Go files that are not generated, including untracked files,
# separated by NUL.
go_files() { git ls-files -z --cached --others --exclude-standard -- '*.go' ':!proto/gen'; }

# declared check|PART|PROGRAM: prints all programs of .ci/programs, those of a part of .ci/test, or one
# of them, each with its packages.
declared() {
  local parts program packages
  while read -r parts program packages; do
    if [[ $parts != \#* && ,check,$parts,$program, = *,"$1",* ]]; then echo "$program $packages"; fi
  done <.ci/programs
}

# locate PROGRAM: prints the path of an installed program.
locate() {
  local name names=("$1")
  if [ "$1" = chromium ]; then names=("${CHROMIUM:-chromium}" chromium-browser google-chrome); fi
  for name in "${names[@]}"; do
    if PATH=$PATH:/usr/sbin type -P "$name"; then return; fi
  done
  return 1
}

# npm_install FOLDER: installs the packages of the lock file, if it changed.
npm_install() { locked npm npm_ci "$1"; }

npm_ci() {
  local lock=$1/package-lock.json stamp=$1/node_modules/.installed
  need npm "install Node 26 or later"
  if [ -f "$stamp" ] && cmp -s "$lock" "$stamp"; then return; fi
  step "npm ci in $1"
  npm ci --prefix "$1" --no-audit --no-fund --loglevel=error
  if [ -d "$1/node_modules" ]; then cp "$lock" "$stamp"; fi # clients/js has nothing to install
}
