"""`dataset import --parquet`, compared value by value with pyarrow, where it is installed.

STRAKE_PARQUET_FILES may name a directory of further files, such as those of Apache's parquet-testing. Each
must give pyarrow's values, or be refused by name.
"""

import base64
import datetime
import decimal
import json
import math
import os
import random
import struct
import subprocess
import uuid
from pathlib import Path

import numpy
import pytest

import strake
from local_cell import BINARY, command

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

ROWS = 700
FURTHER = os.environ.get("STRAKE_PARQUET_FILES")
PER_SECOND = {"ms": 10**3, "us": 10**6, "ns": 10**9}
DAYS_IN_400_YEARS = 146097


def date_text(days):
    """Python's dates end with the year 9999, and the calendar repeats after 400 years."""
    cycles, rest = divmod(days, DAYS_IN_400_YEARS)
    date = datetime.date(1970, 1, 1) + datetime.timedelta(rest)
    year = date.year + 400 * cycles
    return f"{'-' * (year < 0)}{abs(year):04}-{date:%m-%d}"


def time_text(count, unit):
    seconds, fraction = divmod(count, PER_SECOND[unit])
    digits = len(str(PER_SECOND[unit])) - 1
    return f"{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}.{fraction:0{digits}}"


def scalar_form(value):
    """Return the documented form of a value that is not null, nested or binary."""
    kind, types = value.type, pa.types
    if types.is_timestamp(kind):
        days, rest = divmod(value.value, 86400 * PER_SECOND[kind.unit])
        return f"{date_text(days)}T{time_text(rest, kind.unit)}{'Z' if kind.tz else ''}"
    if types.is_date32(kind):
        return date_text(value.value)
    if types.is_time(kind):
        return time_text(value.value, kind.unit)
    if types.is_duration(kind):
        return value.value
    if types.is_decimal(kind):
        return f"{value.as_py():f}"
    if types.is_floating(kind):
        number = float(value.as_py())
        return number if math.isfinite(number) else json.dumps(number)
    return value.as_py()


def form(value, member, members):
    """Return the documented form of one of pyarrow's values, and add its binary values to members."""
    if not value.is_valid:
        return None
    if isinstance(value, pa.UuidScalar):
        return str(value.as_py())
    if isinstance(value, pa.ExtensionScalar | pa.DictionaryScalar):
        return form(value.value, member, members)
    if isinstance(value, pa.MapScalar):
        pairs = enumerate(value.values)
        return [[form(pair[i], f"{member}.{n}.{pair.type[i].name}", members) for i in (0, 1)] for n, pair in pairs]
    if isinstance(value, pa.ListScalar):
        return [form(element, f"{member}.{n}", members) for n, element in enumerate(value.values)]
    if isinstance(value, pa.StructScalar):
        return {key: form(field, f"{member}.{member_name(key)}", members) for key, field in value.items()}
    if is_binary(value.type):
        members[member] = value.as_py()
        return member
    return scalar_form(value)


def is_binary(kind):
    return pa.types.is_binary(kind) or pa.types.is_large_binary(kind) or pa.types.is_fixed_size_binary(kind)


def member_name(field):
    return field.lower().replace("%", "%25").replace("/", "%2f")


def expected_samples(table):
    """Yield the JSON and the binary members of each row."""
    for row in range(table.num_rows):
        rest, members = {}, {}
        for key, column in zip(table.column_names, table.columns):
            rest[key] = form(column[row], member_name(key), members)
            if is_binary(column.type):
                del rest[key]
        yield rest, members


def strict_json(text):
    return json.loads(text, parse_constant=lambda word: pytest.fail(f"{word} is not JSON"))


def compare(version, stem, table):
    samples = strake.Samples(f"{version}/{stem}.*")
    assert len(samples) == table.num_rows
    for row, (sample, (rest, members)) in enumerate(zip(samples[:], expected_samples(table))):
        if isinstance(sample, bytes):
            sample = {"json": sample}
        else:
            assert int(sample.pop("__key__")) == row
            del sample["__url__"]
        # Unlike ==, repr tells 1 from 1.0 and True, and 0.0 from -0.0.
        assert repr(strict_json(sample.pop("json"))) == repr(rest), f"row {row} of {stem}"
        assert sample == members, f"row {row} of {stem}"


def try_import(name, *arguments):
    """Return the error of an import, or None."""
    done = subprocess.run([BINARY, "dataset", "import", name, *arguments, "-o", "json"], capture_output=True)
    assert done.returncode in (0, 1), done.stderr
    return json.loads(done.stderr.splitlines()[-1])["error"] if done.returncode else None


def random_value(rng, kind):
    types = pa.types
    if rng.random() < 0.15 or types.is_null(kind):
        return None
    if types.is_map(kind):
        keys = (random_value(rng, kind.key_type) for _ in range(rng.randrange(4)))
        return [(key, random_value(rng, kind.item_type)) for key in keys if key is not None]
    if types.is_list(kind) or types.is_large_list(kind):
        return [random_value(rng, kind.value_type) for _ in range(rng.choice([0, 1, 2, 9]))]
    if types.is_struct(kind):
        return {field.name: random_value(rng, field.type) for field in kind}
    if types.is_boolean(kind):
        return rng.random() < 0.5
    if types.is_floating(kind):
        anything, = struct.unpack({16: "e", 32: "f", 64: "d"}[kind.bit_width], rng.randbytes(kind.bit_width // 8))
        number = rng.choice([anything, anything, anything, 0.0, -0.0, 3.0, 0.1, math.nan, math.inf, -math.inf])
        return numpy.float16(number) if kind.bit_width == 16 else number
    if types.is_decimal(kind):
        limit = 10**rng.randint(1, kind.precision)
        return decimal.Decimal(f"{rng.randrange(1 - limit, limit)}e-{kind.scale}")
    if types.is_time(kind):
        return rng.randrange(86400 * PER_SECOND[kind.unit])
    if types.is_string(kind) or types.is_large_string(kind):
        return "".join(rng.choices('abcdefgh "\\/\n\r\t\0\x1f\x7fé\u2028\ufeff中😀', k=rng.choice([0, 1, 7, 60])))
    if is_binary(kind):
        return rng.randbytes(kind.byte_width if types.is_fixed_size_binary(kind) else rng.choice([0, 3, 512, 700]))
    low = 0 if types.is_unsigned_integer(kind) else -2**(kind.bit_width - 1)
    high = low + 2**kind.bit_width - 1
    return rng.choice([low, high, 0, rng.randrange(100), rng.randint(low, high)])


def random_table(seed, kinds):
    rng = random.Random(seed)
    return pa.table({key: pa.array([random_value(rng, k) for _ in range(ROWS)], k) for key, k in kinds.items()})


@pytest.fixture(scope="module")
def plain():
    """A table with every type that is not binary."""
    scalars = [
        pa.null(), pa.bool_(), pa.int8(), pa.int16(), pa.int32(), pa.int64(), pa.uint8(), pa.uint16(), pa.uint32(),
        pa.uint64(), pa.float16(), pa.float32(), pa.float64(), pa.string(), pa.large_string(), pa.decimal128(9, 2),
        pa.decimal128(18, 0), pa.decimal128(38, 38), pa.decimal256(76, 10), pa.date32(), pa.time32("ms"),
        pa.time64("us"), pa.time64("ns"), pa.timestamp("ms"), pa.timestamp("us", "UTC"), pa.timestamp("ns"),
        pa.timestamp("ns", "+02:00"), pa.duration("us"),
    ]
    table = random_table(1, {str(kind): kind for kind in scalars} | {
        "tokens": pa.list_(pa.int32()),
        "nothing": pa.list_(pa.null()),
        "matrix": pa.large_list(pa.list_(pa.float32())),
        "turns": pa.list_(pa.struct({"role": pa.string(), "scores": pa.list_(pa.float64())})),
        "single": pa.list_(pa.struct({"array": pa.int8()})),
        "by number": pa.map_(pa.int64(), pa.map_(pa.string(), pa.list_(pa.bool_()))),
        'a.b/"é"\n': pa.struct({"z": pa.struct({"": pa.string()}), "a": pa.timestamp("us")}),
    })
    required = pa.field("required", pa.list_(pa.field("element", pa.int64(), nullable=False)), nullable=False)
    table = table.append_column(required, pa.array([[n] * (n % 3) for n in range(ROWS)], required.type))
    for key, column in {
        "category": table["string"].dictionary_encode(),
        "all null": pa.nulls(ROWS, pa.string()),
        "embedding": pa.array([[n, 0.1] for n in range(ROWS)], pa.list_(pa.float32(), 2)),
        "uuid": pa.array([uuid.UUID(int=n * 3**70).bytes for n in range(ROWS)], pa.uuid()),
        "json": pa.array([f'{{"n":\n{n}}}' for n in range(ROWS)], pa.json_()),
    }.items():
        table = table.append_column(key, column)
    return table


@pytest.fixture(scope="module")
def media():
    """A table with binary values, as Hugging Face stores images and audio."""
    image = pa.struct({"bytes": pa.binary(), "path": pa.string()})
    return random_table(2, {
        "JPG": pa.binary(), "label": pa.int64(), "image": image, "frames": pa.list_(image), "hash": pa.binary(5),
        "seg.png": pa.large_binary(), "a/b%": pa.binary(), "files": pa.map_(pa.string(), pa.binary()),
        "long" * 40: pa.binary(), "Größe": pa.binary(),
    })


def import_and_compare(name, directory, *flags, columns=None):
    command("dataset", "import", f"{name}@v1", directory, "--parquet", *flags)
    for path in directory.iterdir():
        compare(f"{name}@v1", path.stem, pq.ParquetFile(path).read(columns))


@pytest.mark.parametrize("version", ["1.0", "2.0"])
@pytest.mark.parametrize("codec", ["none", "snappy", "gzip", "brotli", "lz4", "zstd"])
def test_each_codec_and_page_version(name, tmp_path, plain, media, codec, version):
    options = {"compression": codec, "data_page_version": version}
    small = {"row_group_size": 300, "data_page_size": 200, "write_batch_size": 17, "dictionary_pagesize_limit": 300}
    pq.write_table(plain, tmp_path / "plain.parquet", **options)
    pq.write_table(plain, tmp_path / "small.parquet", **options, **small, write_page_checksum=True)
    pq.write_table(media, tmp_path / "media.parquet", **options, **small, write_page_index=True)
    import_and_compare(name, tmp_path)


@pytest.mark.parametrize("version", ["1.0", "2.0"])
def test_each_encoding(name, tmp_path, plain, version):
    numbers = ["int8", "int32", "int64", "uint32", "uint64", "timestamp[ns]"]
    for encoding, table in {
        "PLAIN": plain,
        "RLE": plain.select(["bool"]),
        "DELTA_BINARY_PACKED": plain.select(numbers),
        "DELTA_LENGTH_BYTE_ARRAY": plain.select(["string", "all null"]),
        "DELTA_BYTE_ARRAY": plain.select(["string", "all null", "decimal128(38, 38)", "uuid"]),
        "BYTE_STREAM_SPLIT": plain.select([*numbers, "halffloat", "float", "double", "decimal128(9, 2)"]),
    }.items():
        pq.write_table(table, tmp_path / f"{encoding}.parquet", data_page_version=version, use_dictionary=False,
                       column_encoding=encoding, data_page_size=500, write_batch_size=150)
    import_and_compare(name, tmp_path)


def test_the_types_of_other_writers(name, tmp_path, plain):
    pq.write_table(plain.select(["timestamp[ns]"]), tmp_path / "spark.parquet", use_deprecated_int96_timestamps=True)
    decimals = plain.select(["decimal128(9, 2)", "decimal128(18, 0)"])
    pq.write_table(decimals, tmp_path / "integers.parquet", store_decimal_as_integer=True)
    lists = plain.select(["tokens", "turns", "single", "uint32"])
    pq.write_table(lists, tmp_path / "old.parquet", version="1.0", use_compliant_nested_type=False)
    import_and_compare(name, tmp_path)


def test_columns_decide_between_lines_and_a_shard(name, tmp_path, media):
    pq.write_table(media.append_column("text", [["a"] * ROWS]), tmp_path / "a.parquet")
    import_and_compare(name, tmp_path, "--columns", "text,label", columns=["text", "label"])
    assert strake.Dataset(f"{name}@v1").name(0) == "a.jsonl"


def test_files_without_rows_are_empty(name, tmp_path, plain, media):
    pq.write_table(plain[:0], tmp_path / "a.parquet")
    pq.write_table(media[:0], tmp_path / "b.parquet")
    with pq.ParquetWriter(tmp_path / "c.parquet", plain.schema) as writer:
        for rows in plain[:0], plain[:3], plain[:0]:
            writer.write_table(rows)
    result = command("dataset", "import", f"{name}@v1", tmp_path, "--parquet")
    groups = {(group["status"], group["suffix"]) for group in result["file_groups"]}
    assert groups == {("samples", ".jsonl"), ("empty", ".jsonl"), ("empty", ".tar")}
    compare(f"{name}@v1", "c", plain[:3])


@pytest.mark.parametrize("plaintext_footer", [False, True])
def test_an_encrypted_file_is_refused(name, tmp_path, plaintext_footer):
    encryption = pytest.importorskip("pyarrow.parquet.encryption")

    class KeysInTheClear(encryption.KmsClient):
        def wrap_key(self, key, master):
            return base64.b64encode(key)

    settings = encryption.EncryptionConfiguration("a", column_keys={"b": ["n"]}, plaintext_footer=plaintext_footer)
    factory = encryption.CryptoFactory(lambda _: KeysInTheClear())
    properties = factory.file_encryption_properties(encryption.KmsConnectionConfig(), settings)
    pq.write_table(pa.table({"n": [1]}), tmp_path / "secret.parquet", encryption_properties=properties)
    assert '"secret.parquet": it is encrypted' in try_import(f"{name}@v1", tmp_path, "--parquet")["message"]


def further_files():
    return sorted(Path(FURTHER).glob("*.parquet")) if FURTHER else []


@pytest.mark.parametrize("path", further_files(), ids=lambda path: path.stem)
def test_further_files(name, path):
    error = try_import(f"{name}@v1", path, "--parquet")
    if error:
        assert path.name in error["message"]
        pytest.skip(f"refused: {error['message']}")
    try:
        file = pq.ParquetFile(path)
        table = file.read()
    except (pa.ArrowException, OSError) as reason:
        pytest.skip(f"imported, but pyarrow cannot read {path.name}: {reason}")
    if table.num_rows < file.metadata.num_rows:  # pyarrow 25 stops at an empty page.
        assert len(strake.Samples(f"{name}@v1")) == file.metadata.num_rows
        pytest.skip(f"imported, but pyarrow reads only {table.num_rows} rows of {path.name}")
    compare(f"{name}@v1", path.stem, table)
