"""A PEP 517 build backend without dependencies, so that pip needs no package index.

The wheel bundles the strake binary: the one in STRAKE_BIN, or else one built from the
surrounding checkout if Go is installed. Without either, the wheel is pure Python and finds
strake on PATH. Run this file with a directory to build the wheel there.
"""

import base64
import hashlib
import io
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import zipfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
CHECKOUT = HERE.parent.parent
ELF_MACHINES = {62: "x86_64", 183: "aarch64"}

METADATA = """\
Metadata-Version: 2.1
Name: strake
Version: {version}
Summary: Datasets, weights and checkpoints on strake block storage, for Python and PyTorch
Requires-Python: >=3.10
Classifier: Operating System :: POSIX :: Linux
Classifier: Typing :: Typed
Provides-Extra: fsspec
Requires-Dist: fsspec; extra == "fsspec"
Provides-Extra: torch
Requires-Dist: torch>=2.6; extra == "torch"
"""


def describe() -> str:
    """Return the checkout's version as the Makefile computes it."""
    if given := os.environ.get("STRAKE_VERSION"):
        return given
    source = CHECKOUT / "internal/version/release.go"
    return str(re.findall(r'(?m)^var Release = "(.*)"', source.read_text())[0]) if source.exists() else "dev"


def version() -> str:
    """Return the version in the form of PEP 440: v1.2.0-3-gabc becomes 1.2.0+3.gabc."""
    if (HERE / "PKG-INFO").exists():
        return str(re.findall(r"(?m)^Version: (.*)", (HERE / "PKG-INFO").read_text())[0])
    described = describe()
    tagged = re.fullmatch(r"v?(\d+(?:\.\d+)+)(.*)", described)
    release, rest = tagged.groups() if tagged else ("0", "g" + described if described != "dev" else described)
    local = ".".join(re.findall(r"[a-z0-9]+", rest.lower()))
    return f"{release}+{local}" if local else release


def can_build() -> bool:
    return (CHECKOUT / "go.mod").exists() and bool(shutil.which("go"))


def notices() -> bytes:
    """Return the licence notices of the binary's dependencies."""
    if can_build():
        return subprocess.check_output(["sh", "deploy/package/notices.sh"], cwd=CHECKOUT)
    print("strake: no Go toolchain or sources; this wheel lacks the notices that distribution needs", file=sys.stderr)
    return b""


def binary() -> bytes | None:
    if path := os.environ.get("STRAKE_BIN"):
        return Path(path).read_bytes()
    if not can_build():
        print("strake: no Go toolchain or sources; building without the strake binary", file=sys.stderr)
        return None
    with tempfile.TemporaryDirectory() as directory:
        flags = f"-s -w -X strake/internal/version.Release={describe()}"
        command = ["go", "build", "-trimpath", "-ldflags", flags, "-o", directory, "./cmd/strake"]
        subprocess.run(command, cwd=CHECKOUT, env={**os.environ, "CGO_ENABLED": "0"}, check=True)
        return Path(directory, "strake").read_bytes()


def sources() -> dict[str, bytes]:
    paths = sorted([*HERE.glob("strake/**/*.py"), HERE / "strake/py.typed"])
    return {str(path.relative_to(HERE)): path.read_bytes() for path in paths}


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    files, release, platforms = sources(), version(), ["any"]
    entry_points = (
        "[fsspec.specs]\nstrake = strake.fsspec:StrakeFileSystem\nstrakefs = strake.strakefs:SharedFileSystem\n"
    )
    if program := binary():
        files["strake/bin/strake"] = program
        entry_points += "\n[console_scripts]\nstrake = strake._agent:main\n"
        machine = ELF_MACHINES[int.from_bytes(program[18:20], "little")]
        platforms = [f"manylinux2014_{machine}", f"musllinux_1_1_{machine}"]  # the binary is static
    info = f"strake-{release}.dist-info"
    if program and (text := notices()):
        files[f"{info}/licenses/THIRD_PARTY_NOTICES"] = text
    tags = "".join(f"Tag: py3-none-{platform}\n" for platform in platforms)
    pure = "false" if program else "true"
    files[f"{info}/METADATA"] = METADATA.format(version=release).encode()
    files[f"{info}/WHEEL"] = f"Wheel-Version: 1.0\nGenerator: strake\nRoot-Is-Purelib: {pure}\n{tags}".encode()
    files[f"{info}/entry_points.txt"] = entry_points.encode()
    record = "".join(f"{path},sha256={digest(data)},{len(data)}\n" for path, data in files.items())
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()

    name = f"strake-{release}-py3-none-{'.'.join(platforms)}.whl"
    os.makedirs(wheel_directory, exist_ok=True)
    with zipfile.ZipFile(Path(wheel_directory, name), "w") as wheel:
        for path, data in files.items():
            entry = zipfile.ZipInfo(path)  # with a fixed date, so that the wheel is reproducible
            entry.external_attr = (0o100755 if data is program else 0o100644) << 16
            wheel.writestr(entry, data, zipfile.ZIP_DEFLATED)
    return name


def digest(data: bytes) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    release = version()
    files = {**sources(), **{name: (HERE / name).read_bytes() for name in ("pyproject.toml", "build_backend.py")}}
    files["PKG-INFO"] = METADATA.format(version=release).encode()
    name = f"strake-{release}.tar.gz"
    with tarfile.open(Path(sdist_directory, name), "w:gz") as archive:
        for path, data in files.items():
            entry = tarfile.TarInfo(f"strake-{release}/{path}")
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    return name


if __name__ == "__main__":
    print(Path(sys.argv[1], build_wheel(sys.argv[1])))
