#!/bin/bash
# Runs the latest release's own Python tests and examples against today's package and bin/strake.
# release_differences.py lists the tests that are expected to fail. Arguments go to pytest.
set -euo pipefail
checkout=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
release=$(grep -oE '[0-9a-f]{40}' "$checkout/e2e/release/release.go" | tail -1)
tree=$(mktemp -d)
trap 'rm -rf "$tree"' EXIT

git -C "$checkout" archive "$release" | tar -x -C "$tree"
cd "$tree/client/python"
rm -r strake
cp -r "$checkout"/client/python/{strake,build_backend.py} "$checkout/e2e/python/release_differences.py" .
export STRAKE_BIN=$checkout/bin/strake PYTHONPATH=$PWD OMP_NUM_THREADS=1 OPENBLAS_NUM_THREADS=1

failed=0
step() {
  echo "--- python3 $*"
  "$checkout/e2e/python/root.sh" timeout 1800 python3 "$@" || { echo "FAIL: $*"; failed=1; }
}
step ../../examples/train.py
step ../../examples/checkpoint.py
# test_install.py tests how the release's own source tree is packaged, and not a program that uses it.
step -m pytest -q -rfEx -p no:cacheprovider -p release_differences --ignore tests/test_install.py "$@"
exit $failed
