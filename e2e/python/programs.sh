#!/bin/bash
# Runs the tests of Hugging Face's Trainer and llama.cpp against bin/strake. It needs the
# tools that root.sh provides with SUITE=unstable. Its arguments go to pytest.
set -eu
cd "$(dirname "${BASH_SOURCE[0]}")/../../client/python"
export STRAKE_BIN=${STRAKE_BIN:-$PWD/../../bin/strake} OMP_NUM_THREADS=1 OPENBLAS_NUM_THREADS=1
# One test starts a job five times, which can take minutes.
exec timeout 3600 python3 -m pytest -q -p no:cacheprovider -o faulthandler_timeout=1200 tests/programs "$@"
