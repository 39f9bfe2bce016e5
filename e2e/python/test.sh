#!/bin/bash
# Runs flake8, mypy, the Python tests and the examples against bin/strake. It needs the
# tools that root.sh provides. A step that fails does not stop the others.
set -u
cd "$(dirname "${BASH_SOURCE[0]}")/../../client/python" || exit 1
export STRAKE_BIN=$PWD/../../bin/strake PYTHONPATH=$PWD OMP_NUM_THREADS=1 OPENBLAS_NUM_THREADS=1
failed=0

step() {
  echo "--- $*"
  timeout --verbose 1h "$@" || { echo "FAIL: $*"; failed=1; }
}

# The tests mostly wait for servers, so the other steps run beside them.
log=$(mktemp) || exit 1
trap 'rm -f "$log"' EXIT
{
  step flake8 . ../../examples ../../e2e/python/bench*.py
  step mypy --cache-dir ~/.cache/mypy
  step python3 ../../examples/train.py
  step python3 ../../examples/checkpoint.py
  exit $failed
} >"$log" 2>&1 &
step python3 -m pytest -q -p no:cacheprovider
wait $! || failed=1
cat "$log"
exit $failed
