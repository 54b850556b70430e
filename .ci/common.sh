# The environment and the functions of the other scripts. Source it from the root of the repository.

# A stored text that differs fails; it is never refreshed here.
export INSTA_UPDATE=no CARGO_INCREMENTAL=0
# A test that lacks a program or a library fails instead of being skipped.
export STORMGLASS_SKIP_NOTHING=1
[[ -t 1 ]] || export CARGO_TERM_COLOR=never

# Runs a command, and prints its time.
step() {
  local TIMEFORMAT="== %0R s, CPU %0U + %0S s: ${*//%/%%}"
  printf '\n== %s\n' "$*"
  time "$@"
}

apt_install() {
  local sudo=sudo
  ((EUID != 0)) || sudo=
  $sudo apt-get update -qq
  $sudo apt-get install -y -qq "$1"
}

# Installs the Debian package $2 unless the program $1 exists.
need() {
  command -v "$1" >/dev/null || apt_install "$2"
}

need_venv() {
  python3 -c 'import ensurepip' 2>/dev/null || apt_install python3-venv
}

# Puts version $2 of the tool $1 on the path. Without micromamba it is compiled: by Cargo, or by Go
# if $3 names its package.
need_tool() {
  local prefix=$PWD/target/tools/$1-$2
  PATH=$prefix/bin:$PATH
  [[ $("$1" --version 2>/dev/null) != *"$2"* ]] || return 0
  if command -v micromamba >/dev/null; then
    micromamba create --quiet --yes --prefix "$prefix" --override-channels -c conda-forge "$1=$2"
  elif (($# == 3)); then
    GOBIN=$prefix/bin go install "$3@v$2"
  else
    cargo install --locked --root "$prefix" "$1@$2"
  fi
  hash -r
}

download_for_tests() {
  need pip3 python3-pip
  # The shim of a version manager takes longer to start than Python, and tests start hundreds.
  if [[ $(command -v python3) == */shims/* ]]; then
    PATH=$(dirname "$(python3 -c 'import sys; print(sys.executable)')"):$PATH
  fi
  need_venv
  need ps procps
  need node nodejs
  need ruby ruby
  need javac default-jdk-headless
  # Debian keeps the server's programs off the path.
  compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || need initdb postgresql
  need_tool cargo-nextest 0.9.132
  cargo fetch --quiet --locked
  PYTHONPATH=$(.ci/libraries)
  STORMGLASS_TEST_FLINKS=$(.ci/flink)
  STORMGLASS_TEST_KAFKA=$(.ci/kafka)
  export PYTHONPATH STORMGLASS_TEST_FLINKS STORMGLASS_TEST_KAFKA
}

need_cargo_deny() {
  need_tool cargo-deny 0.19.0
}

# Runs these checks of deny.toml.
check_dependencies() {
  need_cargo_deny
  cargo deny --locked check "$@"
}

# Runs the slow tests of the profile $1 in .config/nextest.toml. Fails if there is none.
slow_tests() {
  cargo nextest run --workspace --all-features --run-ignored=only --profile "$1"
}
