"""labels=True, against torchvision's ImageFolder on the same tree."""

import os
import pickle
import random
import sys
from pathlib import Path

import pytest
from torch.utils.data import DataLoader, Subset
from torchvision.datasets import ImageFolder

import strake
from conftest import import_files, write_files
from local_cell import command
from strake.torch import Dataset

FOLDERS = ["cat", "cat-2", "cat.x", "Cat", "cat 1", "é", ".cache", "z"]
NAMES = ["0.jpg", "1.JPEG", "10.png", "a-b.webp", "a.bmp", "z.tif", "._0.jpg", ".DS_Store", "notes.txt", "jpg", "x.gif"]


def generate(seed):
    """Return files and links. Links to directories lead only to pools with a higher number, so there is no loop."""
    pick = random.Random(seed)
    files, links = {"split/stray.jpg": b"stray"}, {}

    def fill(directory, depth, pool):
        files[f"{directory}/always.jpg"] = directory.encode()
        for name in pick.sample(NAMES, 4):
            if pick.random() < 0.3:
                links[f"{directory}/{name}"] = os.path.relpath(f"pool{pick.randrange(3)}/always.jpg", directory)
            else:
                files[f"{directory}/{name}"] = f"{directory}/{name}".encode()
        branch(directory, pick.randrange(3) if depth else 0, depth - 1, pool)

    def branch(directory, count, depth, pool):
        for name in pick.sample(FOLDERS, count):
            if pool < 3 and pick.random() < 0.3:
                links[f"{directory}/{name}"] = os.path.relpath(f"pool{pick.randrange(pool, 3)}", directory)
            else:
                fill(f"{directory}/{name}", depth, pool)

    for pool in range(3):
        fill(f"pool{pool}", 1, pool + 1)
    branch("split", 6, 2, 0)
    return files, [*links.items(), ("alias", "split")]


def read(path):
    return Path(path).read_bytes()


def pair(name, directory, seed, root="split"):
    write_files(directory, *generate(seed))
    command("dataset", "import", f"{name}@v1", str(directory))
    return Dataset(f"{name}@v1/{root}", labels=True), ImageFolder(directory / root, loader=read)


def assert_same(ours, theirs):
    assert list(ours) == list(theirs)
    assert (ours.classes, ours.class_to_idx, ours.targets) == (theirs.classes, theirs.class_to_idx, theirs.targets)
    paths = [[(os.path.relpath(path, ds.root), label) for path, label in ds.imgs] for ds in (ours, theirs)]
    assert paths[0] == paths[1] and [ours.name(i) for i in range(len(ours))] == [path for path, _ in ours.samples]


@pytest.mark.parametrize("seed", range(6))
def test_generated_trees(name, tmp_path, seed):
    ours, theirs = pair(name, tmp_path, seed, "alias" if seed % 2 else "split")
    assert_same(pickle.loads(pickle.dumps(ours)), theirs)


def test_changing_samples_changes_the_items(name, tmp_path):
    both = pair(name, tmp_path, 0)
    for ds in both:
        ds.samples = ds.samples[::-3]
        ds.samples[1] = ds.samples[1][0], 77
        ds.targets = [1]
    assert list(both[0]) == list(both[1]) and both[0].loader(both[0].samples[0][0]) == both[1][0][0]


def test_a_subclass_selects_and_renumbers_the_classes(name, tmp_path):
    class Some:
        def find_classes(self, directory):
            classes = super().find_classes(directory)[0][::-2]
            return classes, {name: 10 + n for n, name in enumerate(classes)}

    pair(name, tmp_path, 0)
    ours = type("Ours", (Some, Dataset), {})(f"{name}@v1/split", labels=True)
    assert_same(ours, type("Theirs", (Some, ImageFolder), {})(tmp_path / "split", loader=read))


def test_a_pickle_of_an_earlier_release_keeps_its_samples(pets):
    ds = Dataset.__new__(Dataset)
    ds.__setstate__({
        "files": strake.Dataset(pets), "transform": None, "target_transform": None, "classes": ["cat", "cat-2", "dog"],
        "class_to_idx": {"cat": 0, "cat-2": 1, "dog": 2}, "_folder_starts": [8, 9, 13], "_folder_labels": [1, 0, 2],
        "_groups": None, "_numbers": [8, 9, 10, 11, 13],
    })
    assert ds.targets == [1, 0, 0, 0, 2] and ds[3] == (b"notes", 0)


class Wrapper:
    def __init__(self, inner):
        self.inner = inner

    def __getattr__(self, name):
        return getattr(self.inner, name)

    def __len__(self):
        return len(self.inner)

    def __getitem__(self, index):
        return self.inner[index][1], index


class WithIndex(Dataset):
    def __getitem__(self, index):
        return super().__getitem__(index)[1], index


class WithBatches(Dataset):
    def __getitems__(self, indices):
        return [(label, index) for (_, label), index in zip(super().__getitems__(indices), indices)]


def test_a_loader_does_not_bypass_a_subclass_or_a_wrapper(pets):
    url, want = f"{pets}/train", [(0, 0), (0, 1), (1, 2), (2, 3)]
    for ds in WithIndex(url, labels=True), WithBatches(url, labels=True), Wrapper(Dataset(url, labels=True)):
        assert [ds[i] for i in range(4)] == want
        for loaded in ds, Subset(ds, range(4)):
            assert list(DataLoader(loaded, 4, collate_fn=list)) == [want]


def test_loops_and_empty_classes_lose_no_sample(name):
    links = [("a/loop", ".."), ("a/b", "../b"), ("b/a", "../a"), ("a/notes.txt", "nothing")]
    import_files(f"{name}@v1", {"a/0.jpg": b"a", "b/0.jpg": b"b", "c/.keep": b""}, links, ["--keep-links"])
    assert list(Dataset(f"{name}@v1", labels=True)) == [(b"a", 0), (b"b", 0), (b"b", 1), (b"a", 1)]


@pytest.mark.parametrize("link", ["a/1.jpg", "class"])
def test_a_broken_link_to_samples_is_refused(name, link):
    url = import_files(f"{name}@v1", {"a/0.jpg": b"a"}, [(link, "/elsewhere")], ["--keep-links"])
    with pytest.raises(strake.NotFoundError, match=f"such as {link}"):
        Dataset(url, labels=True)
    with pytest.raises(strake.InvalidArgumentError, match="follow_links=False"):
        Dataset(url)
    assert len(Dataset(url, labels=True, follow_links=False)) == 1


@pytest.mark.parametrize("others", [["b/0.heic"], ["a/0.wav", "a/1.wav", "a/2.wav"]])
def test_leaving_out_a_class_or_most_files_needs_extensions(name, others):
    url = import_files(f"{name}@v1", dict.fromkeys(["a/0.jpg", "a/1.jpg", *others], b"x"))
    with pytest.raises(strake.InvalidArgumentError, match="extensions="):
        Dataset(url, labels=True)
    assert len(Dataset(url, labels=True, extensions="jpg")) == 2


def test_classes_of_other_files_and_links_without_labels(name):
    files = {"a/0.wav": b"0", "a/.DS_Store": b"", "a/cover.jpg": b"c", "b/1.wav": b"1"}
    url = import_files(f"{name}@v1", files, [("b/0.wav", "../a/0.wav")])
    assert list(Dataset(url, labels=True)) == [(b"0", 0), (b"c", 0), (b"0", 1), (b"1", 1)]
    assert len(Dataset(url, labels=True, extensions="*")) == 5
    assert list(Dataset(f"{url}/b", follow_links=True)) == [b"0", b"1"]
    with pytest.raises(strake.InvalidArgumentError, match="(?s)b/0.wav.*follow_links=True"):
        Dataset(f"{url}/b")
    assert len(Dataset(url)) == len(files)  # here the link is only another name of a sample


@pytest.mark.skipif(sys.version_info < (3, 11), reason="exceptions have no notes")
def test_a_failed_transform_names_the_file(pets):
    with pytest.raises(ValueError) as raised:
        Dataset(f"{pets}/shards", int)[1]
    assert raised.value.__notes__ == ["while transforming shards/a.jpg"]


def test_links_beyond_one_page_of_the_agent(name):
    long = "x" * 250
    links = [(f"a/{long}/{long}/{long}/{n:04}{long[:240]}.jpg", "../../../../0.jpg") for n in range(1100)]
    assert len(Dataset(import_files(f"{name}@v1", {"0.jpg": b"0"}, links), labels=True)) == 1100
