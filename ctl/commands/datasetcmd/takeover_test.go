package datasetcmd

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"strake/internal/skiptest"
)

// The scenes are functions in testdata/takeover.py. The short ones cover a restart, an upgrade and a crash.
var (
	shortScenes = []string{"restart_keeps_files_maps_and_locks", "upgrade", "crash_during_requests", "jobs_outlive_crashes"}
	longScenes  = []string{
		"restarts_under_load", "restart_of_a_cache", "failed_upgrade", "crash_of_read_only_mounts", "crash_of_a_file_system",
		"logs_that_can_be_read_outlive_a_crash", "exited_threads_belong_to_their_process",
		"a_lost_lock_stops_exactly_its_holders", "scripts_log_at_a_full_quota",
		"crashes_without_end", "unmounting_ends_the_standby", "crashes_with_a_broken_configuration", "crashes_during_an_outage",
		"killed_programs_exit_during_an_outage", "timeouts_during_an_outage", "read_only_mounts_during_an_outage",
		"outage_during_a_restart", "a_restart_reports_an_outage", "signal_after_a_rename",
		"program_on_the_mount", "home_on_the_mount", "configuration_on_the_mount", "program_of_another_user", "releases_before_0_6_0",
	}
)

func TestAMountOutlivesItsProcess(t *testing.T) {
	needFUSE(t)
	for _, program := range []string{"python3", "flock", "pgrep"} {
		if _, err := exec.LookPath(program); err != nil {
			skiptest.Missing(t, "%v", err)
		}
	}
	scenes, err := filepath.Abs("testdata/takeover.py")
	must(t, err)
	for _, scene := range slices.Concat(shortScenes, longScenes) {
		t.Run(scene, func(t *testing.T) {
			if slices.Contains(longScenes, scene) {
				skiptest.Long(t, "each scene starts a cell, and many wait for a timeout")
			}
			if scene == "program_of_another_user" && os.Geteuid() != 0 {
				skiptest.Missing(t, "the scene needs root")
			}
			setUp(t, nil)
			work, err := os.Getwd()
			must(t, err)
			t.Cleanup(func() {
				for _, dir := range []string{"a", "b", "c", "parent/a", "new parent/a"} {
					exec.Command("fusermount3", "-uz", filepath.Join(work, dir)).Run()
				}
				if log, _ := os.ReadFile(logFile()); t.Failed() {
					t.Logf("the mounts have logged:\n%s", log)
				}
			})
			shell(t, makeSource+"strake fs create runs --size 1GiB; python3 '"+scenes+"' "+scene)
		})
	}
}
