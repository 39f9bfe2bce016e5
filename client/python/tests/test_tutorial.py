"""The tutorial and the README's Python, as they are printed."""

import contextlib
import os
import re
import shutil
import subprocess
import sys
import urllib.request

from conftest import CHECKOUT, reserved_port
from local_cell import BINARY, command, wait_until
from terminal import Terminal

# What differs from run to run: times, addresses, paths and fractions.
VARYING = r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d|127\.0\.0\.1:\d+|/\S*/strake-tutorial|\d+\.\d+"
# The root that these tests run in has no program that unmounts.
UNMOUNT = "python3 -c 'import ctypes, sys; ctypes.CDLL(None).umount2(sys.argv[1].encode(), 2)' ~/strake-tutorial/runs"


def steps(document):
    """Yield each command of the console blocks, with the lines that are shown after it."""
    for block in re.findall(r"```console\n(.*?)```", document, re.DOTALL):
        for step in re.split(r"^\$ ", block, flags=re.MULTILINE)[1:]:
            typed, *shown = step.splitlines()
            yield typed, shown


def comparable(line):
    return re.sub(VARYING, "*", " ".join(line.split()))


def matches(shown, output):
    """A step that shows no output may print anything."""
    lines = [r"(?:.*\n)*" if line == "..." else re.escape(comparable(line)) + "\n" for line in shown or ["..."]]
    return re.fullmatch("".join(lines), "".join(comparable(line) + "\n" for line in output.splitlines()))


def test_the_tutorial(tmp_path):
    checkout = tmp_path / "checkout"
    shutil.copytree(CHECKOUT / "examples", checkout / "examples")
    with contextlib.ExitStack() as stack:
        cell, data, control = (stack.enter_context(reserved_port()) for _ in range(3))
        # The test has no network, has the binary and PyTorch already, and must not touch a real cell.
        changes = {
            "make wheel": f"STRAKE_BIN={shutil.which(BINARY)} python3 {CHECKOUT}/client/python/build_backend.py dist",
            "pip install torch torchvision": "true",
            "fusermount3 -u runs": UNMOUNT,
            "127.0.0.1:7420": data,
            "127.0.0.1:7421": control,
        }
        environment = {
            name: value for name, value in os.environ.items() if not name.startswith(("STRAKE_", "PYTHONPATH"))}
        environment.update(HOME=str(tmp_path), STRAKE_CELL=cell, STRAKE_DEV_LISTEN=cell, PIP_NO_INDEX="1")
        terminal = stack.enter_context(contextlib.closing(Terminal(checkout, environment)))
        stack.callback(terminal.type, UNMOUNT)

        for typed, shown in steps((CHECKOUT / "docs/guides/tutorial.md").read_text()):
            for printed, used in changes.items():
                typed = typed.replace(printed, used)
            if typed == "strake status":  # the reader repeats it too
                wait_until(lambda: matches(shown, terminal.type(typed)[1]), f"the status is {shown}")
                continue
            code, output = terminal.type(typed)
            assert code == 0 and matches(shown, output), f"$ {typed}\n{output}"
            if console := re.search(r"its console is at (\S+)", output):
                with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(console[1]) as page:
                    assert "strake" in page.read().decode()


def test_the_python_in_the_readme(cell):
    command("dataset", "import", "manual@v1", str(CHECKOUT / "docs"))
    program, = re.findall(r"```python\n(.*?)```", (CHECKOUT / "README.md").read_text(), re.DOTALL)
    subprocess.run([sys.executable, "-c", program.replace('"run1"', '"readme"')], check=True)
    assert len(cell.checkpoints("readme")) == 1
