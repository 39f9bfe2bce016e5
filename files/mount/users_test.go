package mount

import (
	"fmt"
	"log/slog"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files/filestest"
	"strake/files/fusemount"
	"strake/files/node"
	"strake/internal/layout"
	"strake/internal/task"
)

// The mount of these tests allows a node 12 open files, and so a user 8.
const nodeFiles, userFiles = 12, 8

// takeOver replaces the mount, if there is one, with the next process of its connection.
func (o *opener) takeOver() {
	cfg := node.Config{RT: task.Real, Log: slog.New(slog.DiscardHandler), Cell: o.cell, MaxOpen: nodeFiles,
		Name: layout.VolumeName{Tenant: filestest.Tenant, Volume: filestest.Name}}
	inheritance, err := Inherit(o.connection, &cfg)
	must(o.t, err)
	fs, err := node.Open(o.t.Context(), cfg)
	must(o.t, err)
	o.t.Cleanup(func() { _ = fs.Close(o.t.Context()) }) // The name server is already stopping.
	options := Options{Inheritance: inheritance}
	options.Logger, options.Connection = cfg.Log, o.connection
	o.mount = newFileSystem(fs, options, realHost(options))
	o.mount.kernel = emptyKernel{}
	o.t.Cleanup(o.mount.ended)
	must(o.t, o.mount.inherit(options))
}

func (o *opener) createAs(uid uint32, name string, want fuse.Status) (handle uint64) {
	o.t.Helper()
	in, out := &fuse.CreateIn{InHeader: o.header(fuse.FUSE_ROOT_ID), Flags: syscall.O_CREAT, Mode: 0o644}, &fuse.CreateOut{}
	in.Uid = uid
	if got := o.mount.Create(nil, in, name, out); got != want {
		o.t.Fatalf("user %d creates %s: got %v, want %v", uid, name, got, want)
	}
	return out.Fh
}

func (o *opener) openAs(uid uint32, name string, want fuse.Status) {
	o.t.Helper()
	in := &fuse.OpenIn{InHeader: o.header(o.lookUp(name))}
	in.Uid = uid
	if got := o.mount.Open(nil, in, &fuse.OpenOut{}); got != want {
		o.t.Fatalf("user %d opens %s: got %v, want %v", uid, name, got, want)
	}
}

func TestOneUserCannotTakeAllOpenFiles(t *testing.T) {
	const greedy, other, refused = 1001, 1002, fuse.Status(syscall.ENFILE)
	for name, event := range map[string]func(*opener){
		"in one process": func(*opener) {},
		"after a crash": func(o *opener) {
			o.connection = fusemount.Simulated(o.connection.Ledger, 1, nil)
			o.takeOver()
		},
		"after a restart": func(o *opener) {
			must(o.t, o.mount.Suspend(o.t.Context()))
			o.connection = fusemount.Simulated(o.connection.Ledger, 1, nil)
			o.takeOver()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				connection, err := fusemount.NewConnection()
				must(t, err)
				o := &opener{t: t, cell: filestest.New(t, 1<<20), connection: connection}
				o.other = o.openNode()
				o.replace("opened")
				o.replace("profile")
				o.takeOver()
				o.openAs(greedy, "opened", fuse.OK)
				var last uint64
				for i := range userFiles - 1 {
					last = o.createAs(greedy, fmt.Sprint(i), fuse.OK)
				}

				event(o)
				o.openAs(greedy, "profile", refused)
				o.createAs(greedy, "new", refused)
				if o.lookUp("new") != 0 {
					t.Error("a refused open has created its file")
				}
				o.openAs(other, "profile", fuse.OK)
				o.mount.Release(nil, &fuse.ReleaseIn{Fh: last})
				o.createAs(greedy, "new", fuse.OK)
			})
		})
	}
}
