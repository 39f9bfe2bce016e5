package store

import (
	"strings"
	"testing"

	"strake/chunkd/store/internal/device"
	"strake/internal/errs"
	"strake/internal/vfs/faultfs"
	"strake/proto/frame"
)

// A create that was held up comes after the delete that gave its segment up: what
// it made would stay for ever, as nobody knows of it.
func TestCreateAfterItsDeleteIsRefused(t *testing.T) {
	mem := newMem()
	s := opened(t, formatted(t, mem))
	is(t, s.Delete(testRef(1)), errs.NotHere)
	is(t, s.Create(testSpec(1)), errs.Conflict)
	ok(t, s.Delete(testRef(1)))
	next := testSpec(1)
	next.Generation = 2
	ok(t, s.Create(next))
	is(t, s.Delete(testRef(1)), errs.OK)
	ok(t, s.Check())
	ok(t, s.Close())
}

func TestAReadThatADeleteOvertakesFindsNoShard(t *testing.T) {
	fsys := faultfs.NewFault(formatted(t, newMem()))
	s := opened(t, fsys)
	defer s.Close()
	ok(t, s.Finalize(testRef(1), 1, sealOf(appended(t, s, 1, 4096)...)))
	s.files.Close() // the read has to open the file
	opening, removing, read := make(chan struct{}), make(chan struct{}), make(chan error)
	var got error
	fsys.Hook(func(op faultfs.Op) error {
		switch {
		case !strings.HasPrefix(op.Path, device.ShardDir):
		case op.Kind == faultfs.OpOpen:
			close(opening)
			<-removing
		case op.Kind == faultfs.OpRemove:
			close(removing)
			got = <-read
		}
		return nil
	})
	go func() {
		_, err := s.Read(testRef(1), []frame.ReadRange{{Length: 4096}}, make([]byte, 4096))
		read <- err
	}()
	<-opening
	ok(t, s.Delete(testRef(1)))
	is(t, got, errs.NotHere)
	if n := s.files.Len(); n != 0 {
		t.Errorf("%d files stay open", n)
	}
}
