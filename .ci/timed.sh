#!/usr/bin/env bash
# Runs one package's test binary for `go test -exec`, and appends a line to a file: the elapsed
# seconds, the seconds of CPU in user mode and in the kernel, and the package's folder.
#
#   timed.sh FILE BINARY [ARGUMENT...]
set -u
root=$(cd "$(dirname "$0")/.." && pwd -P)
folder=$(pwd -P)
TIMEFORMAT=$'%1R\t%1U\t%1S\t'${folder#"$root"/}
# The shell reports the time on its standard error, which the test's own must therefore bypass.
{ time "${@:2}" 2>&3 3>&-; } 3>&2 2>>"$1"
