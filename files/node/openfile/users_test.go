package openfile_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"strake/files"
	"strake/files/filestest"
	"strake/files/node"
	"strake/files/node/openfile"
	"strake/proto/filespb"
)

func TestUsersThatTakeAllTheyCanLeaveFilesForOthers(t *testing.T) {
	var shares []int
	for total := 0; len(shares) < 41; {
		held := 0
		for openfile.MayOpen(held, total+held, files.MaxOpen) {
			held++
		}
		shares, total = append(shares, held), total+held
	}
	if shares[0] != 65536 || shares[1] != 16384 || shares[2] < 900 || shares[40] < 90 {
		t.Errorf("one user after the other gets %v files", shares)
	}
	if openfile.MayOpen(0, files.MaxOpen, files.MaxOpen) {
		t.Error("a user may exceed the limit of the node")
	}
}

func TestTheReportsOfAFullNodeFitIntoAMessage(t *testing.T) {
	const maxMessage, number, id, blocks = 4 << 20, 1 << 55, 1 << 31, 1 << 20 // The name server has gRPC's default limit.
	beat, growth := &filespb.NodeHeartbeat{}, &filespb.ReportGrowth{}
	file := &filespb.Growth{Inode: number, Version: number, Uid: id, Gid: id, Blocks: blocks, Added: blocks}
	for range files.MaxOpen {
		beat.Open, beat.Locks = append(beat.Open, number, number), append(beat.Locks, number)
		growth.Files = append(growth.Files, file)
	}
	for _, report := range []proto.Message{beat, growth} {
		if size := proto.Size(report); size > maxMessage {
			t.Errorf("a %T has %d bytes", report, size)
		}
	}
}

// openSmallNode returns a node on which one user may have 4 files open.
func openSmallNode(t *testing.T, cell *filestest.Cell, log *bytes.Buffer) *node.FS {
	cfg := configFor(cell)
	cfg.MaxOpen, cfg.Log = 6, slog.New(slog.NewTextHandler(log, nil))
	fs, err := node.Open(t.Context(), cfg)
	must(t, err)
	t.Cleanup(func() { _ = fs.Close(t.Context()) }) // The name server is already stopping.
	return fs
}

func createFor(t *testing.T, fs *node.FS, uid uint32, n int) (list []*node.Handle) {
	for i := range n {
		h, err := fs.CreateFile(t.Context(), files.RootInode, fmt.Sprint(uid, "-", i), 0o644, node.Creator{UID: uid, GID: uid})
		must(t, err)
		h.SetUser(uid)
		list = append(list, h)
	}
	return list
}

func TestAFileCountsOnceUntilItsUserClosesTheLastHandle(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		fs := openSmallNode(t, cell, &bytes.Buffer{})
		want := func(when string, want error) {
			t.Helper()
			if got := fs.CheckUser(1); got != want {
				t.Fatalf("%s: got %v, want %v", when, got, want)
			}
		}
		list := createFor(t, fs, 1, 4)
		reopen := func(uid uint32) *node.Handle {
			h, err := fs.Open(t.Context(), list[0].Inode(), false)
			must(t, err)
			h.SetUser(uid)
			return h
		}
		second := reopen(1)
		reopen(2)
		must(t, list[0].Close(t.Context()))
		want("with a second handle of a closed file", syscall.ENFILE)
		must(t, second.Close(t.Context()))
		want("when only another user has the file open", nil)
		must(t, list[1].Close(t.Context()))
		reopen(1)
		reopen(1)
		want("with four handles of three files", nil)
	})
}

func TestRefusalsAreLoggedWithTheUserAtABoundedRate(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		var log bytes.Buffer
		fs := openSmallNode(t, cell, &log)
		createFor(t, fs, 1, 4)
		createFor(t, fs, 2, 2)
		for minute := 1; minute <= 2; minute++ {
			for i := range uint32(1000) {
				if err := fs.CheckUser(1 + i/10); err != syscall.ENFILE {
					t.Fatalf("on a full node, user %d gets %v", 1+i/10, err)
				}
			}
			all, first := strings.Count(log.String(), "refused"), strings.Count(log.String(), "uid=1 user_files=4 node_files=6")
			if all != minute*openfile.MaxLoggedUsers || first != minute {
				t.Fatalf("after minute %d, the log has %d refusals, and %d of the first user:\n%s", minute, all, first, &log)
			}
			time.Sleep(time.Minute)
		}
	})
}
