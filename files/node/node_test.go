package node

import (
	"log/slog"
	"testing"
	"testing/synctest"

	"strake/files/filestest"
	"strake/internal/layout"
	"strake/internal/task"
)

// fileSystemBytes is the size of the tests' file system.
const fileSystemBytes = 64 << 20

func inCell(t *testing.T, test func(t *testing.T, cell *filestest.Cell)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, filestest.New(t, fileSystemBytes)) })
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openNode(t *testing.T, cell *filestest.Cell) *FS {
	name := layout.VolumeName{Tenant: filestest.Tenant, Volume: filestest.Name}
	fs, err := Open(t.Context(), Config{RT: task.Real, Log: slog.New(slog.DiscardHandler), Cell: cell, Name: name, Owner: "a test"})
	must(t, err)
	t.Cleanup(func() { _ = fs.Close(t.Context()) }) // The name server is already stopping.
	return fs
}
