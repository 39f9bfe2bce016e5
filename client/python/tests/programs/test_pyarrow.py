"""Reading Parquet files with PyArrow, where it is installed."""

import io
import subprocess
import sys

import pytest

import strake.fsspec
from conftest import CHECKOUT, import_files

pyarrow = pytest.importorskip("pyarrow")
parquet = pytest.importorskip("pyarrow.parquet")


def test_pyarrow_reads_files_and_directories(cell):
    table, file = pyarrow.table({"n": range(1000)}), io.BytesIO()
    parquet.write_table(table, file, row_group_size=100)
    name = import_files("tables@v1", dict.fromkeys(["a.parquet", "d/a.parquet", "d/b.parquet"], file.getvalue()))
    assert parquet.read_table(f"fsspec+strake://{name}/a.parquet") == table
    assert parquet.read_table(f"{name}/d", filesystem=strake.fsspec.StrakeFileSystem()).num_rows == 2000


def test_the_example_goes_from_parquet_to_a_reweighted_job(monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(CHECKOUT / "client/python"))
    printed = subprocess.check_output([sys.executable, CHECKOUT / "examples/mixture.py"], text=True)
    assert "web: 1600 samples from 1600 of its 4000 rows" in printed
    assert "math: 400 samples from 200 of its 200 rows" in printed
