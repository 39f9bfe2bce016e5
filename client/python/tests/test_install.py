"""Installs the package with pip, and uses it outside the checkout."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from conftest import FILES
from local_cell import BINARY

CHECKOUT = Path(__file__).resolve().parents[3]
USE = """
import os, sys, strake
assert strake.__file__.startswith(sys.prefix) and os.path.exists(strake.__path__[0] + "/py.typed")
assert not {"fsspec", "numpy", "torch"} & set(sys.modules)
import fsspec
assert fsspec.get_filesystem_class("strakefs").protocol == "strakefs"
sys.stdout.buffer.write(fsspec.open("strake://pets@v1/README").open().read())
"""


def wheel(tmp_path):
    command = [sys.executable, CHECKOUT / "client/python/build_backend.py", tmp_path / "dist"]
    return subprocess.check_output(command, env={**os.environ, "STRAKE_BIN": shutil.which(BINARY)}, text=True).strip()


def git_url(tmp_path):
    """Return the URL of a new repository with the sources as they are now. pip builds the binary from it."""
    repository = tmp_path / "repository"
    skipped = shutil.ignore_patterns(".git", "bin", "dist", "testdata", "*_test.go", ".*_cache", "__pycache__")
    shutil.copytree(CHECKOUT, repository, ignore=skipped)
    for arguments in ["init", "-q"], ["add", "."], ["-c", "user.name=t", "-c", "user.email=", "commit", "-qm", "all"]:
        subprocess.run(["git", "-C", repository, *arguments], check=True)
    return f"git+file://{repository}#subdirectory=client/python"


@pytest.mark.parametrize("source", [wheel, git_url])
def test_an_installed_package_needs_no_setup(pets, tmp_path, tmp_path_factory, source):
    environment = {key: value for key, value in os.environ.items() if key not in ("PYTHONPATH", "STRAKE_BIN")}
    environment["TMPDIR"] = str(tmp_path_factory.mktemp("run"))  # hides the running agent

    def run(*command):
        return subprocess.check_output(command, cwd=tmp_path, env=environment)

    run(sys.executable, "-m", "venv", "--without-pip", "--system-site-packages", "venv")
    run("venv/bin/python", "-m", "pip", "install", "--no-index", "--no-cache-dir", source(tmp_path))
    assert run("venv/bin/python", "-c", USE) == FILES["README"]
    assert run("venv/bin/strake", "dataset", "cat", pets, "README") == FILES["README"]
    version = run("venv/bin/python", "-c", "import strake; print(strake.__version__)").strip()
    assert run("venv/bin/strake", "version").split()[1] == version
    [notices] = tmp_path.glob("venv/lib/*/site-packages/strake-*/licenses/THIRD_PARTY_NOTICES")
    assert "cockroachdb/pebble" in notices.read_text()
