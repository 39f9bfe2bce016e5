package connection

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"

	"strake/files"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/proto/filespb"
)

// recoveringCell has a name server that cannot load its index for the first few calls.
type recoveringCell struct {
	files.Cell
	filespb.FileSystemsClient
	failures int
}

func (c *recoveringCell) Meta() filespb.FileSystemsClient { return c }

func (c *recoveringCell) GetFileSystem(context.Context, *filespb.GetFileSystemRequest, ...grpc.CallOption) (*filespb.FileSystem, error) {
	return &filespb.FileSystem{Server: &filespb.NameServer{}}, nil
}

func (c *recoveringCell) Call(context.Context, string, *filespb.Request) (*filespb.Reply, error) {
	if c.failures == 0 {
		return &filespb.Reply{}, nil
	}
	c.failures--
	return nil, files.IndexDamaged("runs", errors.New("two shards have failed"))
}

func TestOnlyANodeThatWasServedWaitsForADamagedIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for served, want := range map[bool]errs.Kind{true: errs.OK, false: errs.Corrupt} {
			cfg := nameClientConfig{RT: task.Real, Log: slog.New(slog.DiscardHandler), Cell: &recoveringCell{failures: 3}, Served: func() bool { return served }}
			if _, _, err := newNameClient(cfg, &filespb.NameServer{}).Send(t.Context(), &filespb.Request{}); errs.KindOf(err) != want {
				t.Errorf("served=%v: got %v, want %v", served, err, want)
			}
		}
	})
}
