package connection

import (
	"bytes"
	"context"
	"log/slog"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"

	"strake/files"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/proto/filespb"
)

// mixedCell has one name server at a time, all at the same address.
type mixedCell struct {
	files.Cell
	filespb.FileSystemsClient
	secret    string
	isOld     bool // the name server runs release 0.6.0
	confirmed bool // the last request that was served had a confirmation
}

func (c *mixedCell) Meta() filespb.FileSystemsClient { return c }

func (c *mixedCell) GetFileSystem(context.Context, *filespb.GetFileSystemRequest, ...grpc.CallOption) (*filespb.FileSystem, error) {
	return &filespb.FileSystem{Server: &filespb.NameServer{Secret: []byte(c.secret)}}, nil
}

func (c *mixedCell) Call(_ context.Context, _ string, r *filespb.Request) (*filespb.Reply, error) {
	c.confirmed = r.Cache.GetConfirmed() != nil
	switch isCurrent := bytes.Equal(r.Secret, []byte(c.secret)); {
	case c.isOld && c.confirmed && isCurrent:
		return nil, errs.New(errs.InvalidArgument, "", "the node sends a new field to a server that has not shown that it knows it")
	case c.isOld && c.confirmed:
		return nil, errs.New(errs.Version, "", "the request has a field that this server does not know")
	case !isCurrent:
		return nil, errs.New(errs.Unavailable, "", "the name server has been replaced")
	case c.isOld:
		return &filespb.Reply{}, nil
	}
	return &filespb.Reply{Format: files.LinksFormat}, nil
}

func TestConfirmationsGoOnlyToANameServerThatKnowsThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cell := &mixedCell{}
		client := newNameClient(nameClientConfig{RT: task.Real, Log: slog.New(slog.DiscardHandler), Cell: cell, Served: func() bool { return true }}, nil)
		r := &filespb.Request{Cache: &filespb.NameCache{Confirmed: &filespb.Confirmation{Count: 1}}}
		for i, step := range []struct {
			secret      string
			isOld, want bool
		}{{"a", false, false}, {"a", false, true}, {"b", true, false}, {"b", true, false}, {"c", false, false}, {"c", false, true}} {
			cell.secret, cell.isOld = step.secret, step.isOld
			if _, _, err := client.Send(t.Context(), r); err != nil || cell.confirmed != step.want {
				t.Errorf("step %d: confirmed=%v, %v; want %v", i, cell.confirmed, err, step.want)
			}
		}
	})
}
