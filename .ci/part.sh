#!/usr/bin/env bash
# Installs what one part of CI needs, and runs it. .ci/run calls this under a time limit.
#
#   part.sh PART ARGUMENT-OF-MAKE...
set -u
# shellcheck source=.ci/install.sh
. .ci/install.sh

# start_docker runs an engine until this script ends, unless one is running already.
start_docker() {
  if docker version >/dev/null 2>&1 || [ "$(id -u)" != 0 ]; then
    return
  fi
  dockerd --log-level error &
  engine=$!
  trap 'kill "$engine" && wait "$engine"' EXIT
  for _ in $(seq 60); do
    docker version >/dev/null 2>&1 && return
    sleep 0.5
  done
}

install_tools "$1" || exit 1
[ "$1" != e2e ] || start_docker
export GOFLAGS="${GOFLAGS:-} -count=1" # A cached result would hide a test that fails only at times.
export STRAKE_TEST_NO_SKIP=1
make "${@:2}"
