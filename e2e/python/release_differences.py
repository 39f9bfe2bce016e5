"""A pytest plugin with the tests of the latest release that today's package is expected to fail.

A test belongs here only if it uses a private name, or expects a wrong result whose correction is in
the changelog. Any other failure is a break of compatibility. Empty the lists after each release.
"""

import pytest

# The reason for each test, by FILE::TEST. Without its parameters, a name stands for all of them.
DIFFERENCES: dict[str, str] = {
    "test_image_folder.py::test_links_that_cannot_be_followed_and_empty_classes_are_reported":
        "an import refuses a link that leads out of the dataset",
    "test_sampler.py::test_a_pass_that_no_position_describes_is_repeated":
        "state_dict raises an error where a resume would repeat samples",
    "test_sampler.py::test_report_stalls_warns_that_lightning_cannot_add_a_sampler":
        "a loader that gives every rank all samples is an error",
    "test_sampler.py::test_an_unknown_version_of_accelerate_gets_a_warning_instead_of_an_error":
        "the samples are right on one rank, so there is no warning",
    "test_sampler.py::test_a_position_in_another_version_or_order_gets_a_warning":
        "such a state is refused",
    "test_samples.py::test_the_sampler_notices_other_samples":
        "such a state is refused",
    "test_samples.py::test_a_sum_reads_a_batch_with_one_request_for_each_part":
        "two parts of one source take one request",
    "test_shards.py::test_the_rank_comes_from_the_process_group_or_the_launcher":
        "several ranks need samples_per_rank, or num_replicas and rank",
    "test_shards.py::test_mistakes_are_named":
        "making one sample of each tar file needs extensions",
    "test_shards.py::test_the_exact_samples_per_rank_gives_each_sample_once[2-2-4]":
        "a second shuffled pass of several ranks needs set_epoch",
    "test_shards.py::test_a_shuffled_pass_that_repeats_the_last_one_unasked_gets_a_warning":
        "the pass has the next epoch",
    "test_shards.py::test_a_pass_resumes_without_transforming_the_earlier_samples":
        "a state of other shards is refused",
    "test_shards.py::test_a_pass_that_began_before_set_epoch_gets_a_warning":
        "a pass that has begun keeps its epoch, and has the right samples",
    "test_connection.py::test_a_handle_never_switches_to_other_data":
        'mode "wb" refuses a volume that holds data',
    "test_records.py::test_a_batch_is_one_request_and_workers_read":
        "opening the files takes one request, which checks their headers",
    "test_records.py::test_headers_and_snapshots":
        "a partial last record is an error without stride",
    "test_image_folder.py::test_classes_of_other_files_and_links_without_labels":
        "leaving out what a link leads to needs follow_links=False",
    "test_checkpoint_safety.py::test_what_another_job_frees_or_replaces_can_be_undeleted":
        "going back to an earlier step is allowed or refused, and has no warning",
    "test_fsspec.py::test_a_clone_holds_data_also_for_an_older_agent":
        "it patches a private method to act as an agent before 0.6.0, which is refused",
    "test_image_folder.py::test_an_older_agent_gives_the_same":
        "it patches a private method to act as an agent before 0.6.0, which is refused",
}
# These are not run, because their failure would leave state behind that breaks later tests.
NOT_RUN: dict[str, str] = {
    "test_shards.py::test_a_rank_that_reads_alone_gets_one_warning":
        "it uses a private module, and the warning is now an error",
}


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        name = item.nodeid.removeprefix("tests/")
        reason = DIFFERENCES.get(name) or DIFFERENCES.get(name.partition("[")[0])
        if reason:
            item.add_marker(pytest.mark.xfail(reason=reason, strict=True))
        elif reason := NOT_RUN.get(name.partition("[")[0]):
            item.add_marker(pytest.mark.xfail(reason=reason, run=False))
