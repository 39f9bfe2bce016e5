package datasetcmd

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"strake/internal/skiptest"
)

func TestAFileSystemFromCreationToRemoval(t *testing.T) {
	needFUSE(t)
	setUp(t, nil)
	for _, name := range []string{"a", "b", "old"} {
		dir, err := filepath.Abs(name)
		must(t, err)
		t.Cleanup(func() { exec.Command("fusermount3", "-uz", dir).Run() })
	}
	shell(t, `set -x
		says() { text=$1; shift; { "$@" 2>&1 || true; } | grep -- "$text" > /dev/null; }
		refuses() { text=$1; shift; if out=$("$@" 2>&1); then exit 1; fi; grep -- "$text" <<< "$out"; }
		soon() { for _ in $(seq 600); do says "$@" && return; sleep 0.1; done; exit 1; }
		strake fs create runs --size 10MiB; strake volume create disk --size 1MiB
		refuses "name belongs" strake fs create disk --size 1MiB
		refuses "strake fs ls" strake mount run a
		refuses "is a volume" strake fs show disk
		refuses "is a file system" strake volume export runs out.img
		strake mount runs a; strake mount strakefs://runs/ b --read-only
		head -c 9500K /dev/urandom > a/big; cmp a/big b/big
		refuses "Read-only" touch b/new
		refuses "No space" dd if=/dev/zero of=a/more bs=1M count=1
		soon "file system runs uses 9" strake status
		refuses "add --yes" strake fs set runs --size 1MiB
		says '"class": "checkpoint"' strake fs set runs --size 1GiB --class checkpoint -o json
		strake snapshot create runs@monday; mv a/big saved; strake mount runs@monday old; cmp saved old/big
		says "0 problems" strake fs check runs --data; says "in 2 files: 0 problems" strake fs check runs@monday
		says "runs  *file system  *1.0 GiB" strake fs ls
		refuses "add --yes" strake fs rm runs
		refuses "in use by 2 nodes" strake fs rm runs --yes
		for dir in a b old; do fusermount3 -u $dir; done
		soon "removed runs" strake fs rm runs --yes
		strake volume undelete runs; strake mount runs a; test -e a/more`)
}

func TestAMountRefusesAnUnknownClass(t *testing.T) {
	needFUSE(t)
	setUp(t, nil)
	unmountAtEnd(t, "a")
	shell(t, makeSource+refuses+`
		strake fs create runs --size 1GiB; strake snapshot create runs@monday
		for name in ds@v1 runs@monday runs; do
			refuses 1 "the classes are inference" strake mount $name a --class inferense
		done
		export STRAKE_CLASS=inferense
		refuses 1 "the classes are inference" strake mount runs a
		strake mount runs a --class inference`)
}

func TestAColonWithoutASlashSuggestsASubdirectory(t *testing.T) {
	for arg, want := range map[string]string{"runs:x": "runs:/x", "team/runs:x/y": "team/runs:/x/y", "runs@monday:x": "runs@monday:/x", "runs:": "runs:/"} {
		if _, _, err := mountName(arg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %s", arg, err, want)
		}
	}
}

func TestBenchKVLoadsWhatAnotherNodeStored(t *testing.T) {
	skiptest.Long(t, "it runs a benchmark")
	needFUSE(t)
	setUp(t, nil)
	shell(t, `strake bench kv --objects 2MiB --size 64MiB --chunkds 3 --dir "$PWD" | grep "^2.0 MiB  *24 of 32 "`)
}
