"""Reading Parquet files with PyArrow, where it is installed."""

import io

import pytest

import strake.fsspec
from conftest import import_files

pyarrow = pytest.importorskip("pyarrow")
parquet = pytest.importorskip("pyarrow.parquet")


def test_pyarrow_reads_files_and_directories(cell):
    table, file = pyarrow.table({"n": range(1000)}), io.BytesIO()
    parquet.write_table(table, file, row_group_size=100)
    name = import_files("tables@v1", dict.fromkeys(["a.parquet", "d/a.parquet", "d/b.parquet"], file.getvalue()))
    assert parquet.read_table(f"fsspec+strake://{name}/a.parquet") == table
    assert parquet.read_table(f"{name}/d", filesystem=strake.fsspec.StrakeFileSystem()).num_rows == 2000
