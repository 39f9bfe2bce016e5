package replica

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/network/memnet"
	"strake/internal/task"
	"strake/internal/vfs/memfs"
)

func TestCloseDoesNotWaitForAHungPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		l, err := n.Listen(t.Context(), n.Reserve())
		if err != nil {
			t.Fatal(err)
		}
		dialing := make(chan struct{}, 1)
		hang := func(ctx context.Context, _ string) (net.Conn, error) {
			task.Notify(dialing)
			<-ctx.Done()
			return nil, ctx.Err()
		}
		r, err := Open(Options{ID: "a", FS: memfs.New(memfs.Options{}), Listener: l, Dial: hang, Machine: &list{}, Fatal: func(err error) { t.Error(err) }})
		if err != nil {
			t.Fatal(err)
		}
		if err := r.Start([]string{"a", "b"}); err != nil {
			t.Fatal(err)
		}
		<-dialing
		began := time.Now()
		if err := r.Close(); err != nil || time.Since(began) > time.Second {
			t.Errorf("Close returned %v after %v", err, time.Since(began))
		}
	})
}
