package mount

import (
	"log/slog"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files"
	"strake/files/filestest"
	"strake/files/fusemount"
	"strake/files/node"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
)

const stale = fuse.Status(syscall.ESTALE)

// opener sends the requests of one thread to a mount that caches names. The mount has crashed before,
// so it restarts every open.
type opener struct {
	t          *testing.T
	cell       *filestest.Cell
	other      *node.FS
	connection *fusemount.Connection
	mount      *fileSystem
	request    uint64
}

// emptyKernel has nothing to invalidate.
type emptyKernel struct{ Kernel }

func (emptyKernel) Invalidate(uint64, int64, int64) {}

// afterFirstAttempt runs each test after the mount has restarted an open of the file "f".
func afterFirstAttempt(t *testing.T, tests map[string]func(o *opener, file uint64)) {
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				connection, err := fusemount.NewConnection()
				must(t, err)
				o := &opener{t: t, cell: filestest.New(t, 1<<20), connection: connection}
				o.other = o.openNode()
				o.replace("f")
				o.crash()
				file := o.lookUp("f")
				o.open(file, stale)
				test(o, file)
			})
		})
	}
}

func (o *opener) openNode() *node.FS {
	name := layout.VolumeName{Tenant: filestest.Tenant, Volume: filestest.Name}
	fs, err := node.Open(o.t.Context(), node.Config{RT: task.Real, Log: slog.New(slog.DiscardHandler), Cell: o.cell, Name: name})
	must(o.t, err)
	o.t.Cleanup(func() { _ = fs.Close(o.t.Context()) }) // The name server is already stopping.
	return fs
}

// crash replaces the mount with one that has only its ledger.
func (o *opener) crash() {
	options := Options{CacheNames: time.Hour, Inheritance: &Inheritance{}}
	options.Logger, options.Connection = slog.New(slog.DiscardHandler), o.connection
	o.mount = newFileSystem(o.openNode(), options, realHost(options))
	o.mount.kernel = emptyKernel{}
	o.t.Cleanup(o.mount.ended)
	must(o.t, o.mount.inherit(options))
}

// crashBeforeReply makes the next request a repetition of the last.
func (o *opener) crashBeforeReply() {
	o.crash()
	o.request--
}

// replace has another node give a name to a new file.
func (o *opener) replace(name string) {
	h, err := o.other.CreateFile(o.t.Context(), files.RootInode, "new", 0o644, node.Creator{})
	must(o.t, err)
	must(o.t, h.Close(o.t.Context()))
	o.rename("new", name)
}

func (o *opener) rename(from, to string) {
	must(o.t, o.other.Rename(o.t.Context(), files.RootInode, from, files.RootInode, to, false))
}

func (o *opener) header(id uint64) fuse.InHeader {
	o.request++
	return fuse.InHeader{Unique: o.request, NodeId: id, Caller: fuse.Caller{Pid: uint32(os.Getpid())}}
}

// lookUp returns 0 for a missing name.
func (o *opener) lookUp(name string) (id uint64) {
	var out fuse.EntryOut
	o.mount.Lookup(nil, new(o.header(fuse.FUSE_ROOT_ID)), name, &out)
	return out.NodeId
}

func (o *opener) open(id uint64, want fuse.Status) {
	o.t.Helper()
	if got := o.mount.Open(nil, &fuse.OpenIn{InHeader: o.header(id)}, &fuse.OpenOut{}); got != want {
		o.t.Fatalf("the open returns %v, want %v", got, want)
	}
}

func (o *opener) create(name string, flags uint32, want fuse.Status) {
	o.t.Helper()
	in := &fuse.CreateIn{InHeader: o.header(fuse.FUSE_ROOT_ID), Flags: syscall.O_CREAT | flags, Mode: 0o644}
	if got := o.mount.Create(nil, in, name, &fuse.CreateOut{}); got != want {
		o.t.Fatalf("the creation returns %v, want %v", got, want)
	}
}

func TestNoStallOrCrashFailsTheOpenOfAnUnchangedPath(t *testing.T) {
	tests := map[string]func(*opener, uint64){
		"a crash before the reply": func(o *opener, _ uint64) {
			file := o.lookUp("f")
			o.open(file, fuse.OK)
			o.crashBeforeReply()
			o.open(file, fuse.OK)
		},
	}
	for name, trouble := range map[string]func(*opener){"a crash": (*opener).crash, "a stall": func(*opener) { time.Sleep(time.Minute) }} {
		tests[name+" before the lookup"] = func(o *opener, _ uint64) {
			trouble(o)
			o.open(o.lookUp("f"), fuse.OK)
		}
		tests[name+" after the lookup"] = func(o *opener, _ uint64) {
			file := o.lookUp("f")
			trouble(o)
			o.open(file, fuse.OK)
		}
		tests[name+" on a path through proc"] = func(o *opener, file uint64) {
			trouble(o)
			o.open(file, fuse.OK)
		}
		tests[name+" before a creation"] = func(o *opener, _ uint64) {
			o.create("\xff", 0, stale)
			o.lookUp("\xff")
			trouble(o)
			o.create("\xff", 0, fuse.OK)
		}
	}
	afterFirstAttempt(t, tests)
}

func TestASecondAttemptSucceedsWhileOtherNodesChangeItsName(t *testing.T) {
	afterFirstAttempt(t, map[string]func(*opener, uint64){
		"the cell is slow": func(o *opener, _ uint64) {
			file := o.lookUp("f")
			o.replace("f")
			o.cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
				if r.GetGetAttr() != nil {
					time.Sleep(1900 * time.Millisecond)
				}
				return deliver()
			}})
			o.mount.GetAttr(nil, &fuse.GetAttrIn{InHeader: o.header(file)}, &fuse.AttrOut{})
			o.open(file, fuse.OK)
		},
		"an earlier open of the thread has found its file gone": func(o *opener, _ uint64) {
			o.rename("f", "g")
			o.lookUp("f")
			time.Sleep(time.Minute)
			o.open(o.lookUp("g"), stale)
			file := o.lookUp("g")
			o.replace("g")
			o.open(file, fuse.OK)
		},
		"other threads keep caching the name": func(o *opener, _ uint64) {
			o.rename("f", "g")
			for range 3 {
				o.lookUp("f")
			}
			o.create("f", 0, fuse.OK)
		},
	})
}

func TestANewOpenThroughAStaleNameDoesNotPassForASecondAttempt(t *testing.T) {
	afterFirstAttempt(t, map[string]func(*opener, uint64){
		"after a second attempt": func(o *opener, file uint64) {
			o.open(o.lookUp("f"), fuse.OK)
			o.crash()
			o.open(file, stale)
		},
		"the first attempt is repeated": func(o *opener, file uint64) {
			o.crashBeforeReply()
			o.open(file, stale)
		},
		"the kernel has refused the second attempt": func(o *opener, file uint64) {
			o.lookUp("f")
			o.crash()
			o.rename("f", "g")
			o.open(file, stale)
			o.open(file, stale)
		},
		"the thread has seen the file under its new name": func(o *opener, file uint64) {
			o.lookUp("f")
			o.rename("f", "g")
			o.lookUp("g")
			o.open(file, stale)
		},
		"an exclusive creation has found the file": func(o *opener, file uint64) {
			o.create("f", syscall.O_EXCL, stale)
			o.lookUp("f")
			o.replace("f")
			o.open(file, stale)
		},
	})
}
