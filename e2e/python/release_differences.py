"""A pytest plugin with the tests of the latest release that today's package is expected to fail.

A test belongs here only if it uses a private name, or expects a wrong result whose correction is in
the changelog. Any other failure is a break of compatibility. Empty the list after each release.
"""

import pytest

# The reason for each test, by FILE::TEST. Without its parameters, a name stands for all of them.
DIFFERENCES: dict[str, str] = {
    "test_image_folder.py::test_links_that_cannot_be_followed_and_empty_classes_are_reported":
        "an import refuses a link that leads out of the dataset",
}


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        name = item.nodeid.removeprefix("tests/")
        reason = DIFFERENCES.get(name) or DIFFERENCES.get(name.partition("[")[0])
        if reason:
            item.add_marker(pytest.mark.xfail(reason=reason, strict=True))
