package filesystems

import (
	"encoding/json"
	"flag"
	"fmt"
	"os/exec"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/files"
	"strake/files/journal"
	"strake/files/kv"
	"strake/files/names"
	"strake/files/node"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/filespb"
)

var usageFiles = flag.Int("usage-files", 1_000_000, "the files in BenchmarkUsage")

// BenchmarkUsage times strake fs usage, and the calls that another node makes meanwhile. The targets are
// 2 s for a million files, and 50 ms for a call. The quiet figures are from as long a time without the command.
func BenchmarkUsage(b *testing.B) {
	const runs = 5
	p := startProcesses(b, 6)
	p.storeIndex(*usageFiles)
	fs := p.node(p.dial())
	runtime.GC() // The garbage of that work must not delay the calls.
	worst := map[string]float64{}
	record := func(unit string, value float64) { worst[unit] = max(worst[unit], value) }
	for range runs {
		cmd := exec.Command(*binary, "fs", "usage", "fs", "--cell", p.Cell, "-o", "json")
		var took time.Duration
		var out []byte
		lookup, change := longestCalls(b, fs, func() (err error) {
			began := time.Now()
			out, err = cmd.Output()
			took = time.Since(began)
			return err
		})
		var report struct{ Files int }
		must(b, json.Unmarshal(out, &report))
		if report.Files != *usageFiles {
			b.Fatalf("it has counted %d files, want %d", report.Files, *usageFiles)
		}
		record("usage-s", took.Seconds())
		record("usage-cpu-s", (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds())
		record("lookup-ms", lookup)
		record("change-ms", change)
		lookup, change = longestCalls(b, fs, func() error { time.Sleep(took); return nil })
		record("quiet-lookup-ms", lookup)
		record("quiet-change-ms", change)
	}
	for unit, value := range worst {
		b.ReportMetric(value, "max-"+unit)
	}
}

// storeIndex writes the index of many files as a name server would, which is much faster than creating
// them. Their data is not stored. The last 2% are in the log, which is about the most that it holds.
func (p *processes) storeIndex(count int) {
	b, ctx := p.b, p.b.Context()
	homes := newHomes(b)
	homes.addFiles(count - count/50)
	_, checkpoint := homes.Take()
	log := homes.addFiles(count / 50)

	index := p.takeIndex()
	j, _, err := journal.Open(ctx, index)
	must(b, err)
	at := j.End()
	at.Clock = checkpoint.Clock()
	must(b, j.Checkpoint(ctx, checkpoint.Tree(), at))
	must(b, j.Append(ctx, homes.Clock(), log))
	must(b, index.Close(ctx))
}

// takeIndex takes the place of the name server. The cell starts another when the volume is closed.
func (p *processes) takeIndex() files.Volume {
	b, ctx := p.b, p.b.Context()
	cell, err := client.Dial(ctx, client.Config{Addresses: p.Cell, Owner: layout.JobOwner(layout.NameServerJob, "a benchmark")})
	must(b, err)
	b.Cleanup(cell.Abandon)
	for {
		index, err := cell.Internal().Files().Open(ctx, "fs", files.OpenOptions{Write: true})
		if errs.KindOf(err) != errs.LeaseHeld {
			must(b, err)
			return index
		}
		taken, err := cell.Open(ctx, "fs", client.OpenOptions{Write: true, Force: true})
		must(b, err)
		must(b, taken.Close())
	}
}

// homes is an index in which a thousand users create files of one block in turn, each in their own directory.
type homes struct {
	*names.State
	b                *testing.B
	session, created uint64
	directories      []*filespb.Attr
}

func newHomes(b *testing.B) *homes {
	h := &homes{State: names.NewState(names.NewView(&kv.Tree{}, names.Settings{Bytes: 16 << 30})), b: b}
	h.session = h.do(&filespb.Request{Op: &filespb.Request_OpenSession{OpenSession: &filespb.OpenNodeSession{}}}).Session
	h.do(&filespb.Request{Op: &filespb.Request_Grant{Grant: &filespb.Grant{}}})
	for user := range uint32(1000) {
		create := &filespb.Create{Dir: files.RootInode, Name: fmt.Append(nil, "user", user), Mode: syscall.S_IFDIR | 0o755, Uid: user}
		h.directories = append(h.directories, h.do(&filespb.Request{Op: &filespb.Request_Create{Create: create}}).Attr)
	}
	return h
}

func (h *homes) do(r *filespb.Request) *filespb.Reply {
	r.Session = h.session
	reply := h.Change(r, time.Now().UnixNano())
	if reply.Errno != 0 {
		h.b.Fatalf("%v: %v", r, syscall.Errno(reply.Errno))
	}
	return reply
}

// addFiles returns the entries for the log.
func (h *homes) addFiles(count int) []byte {
	for range count {
		dir := h.directories[h.created%uint64(len(h.directories))]
		create := &filespb.Create{Dir: dir.Inode, Name: fmt.Appendf(nil, "sample-%08d.jpg", h.created), Mode: syscall.S_IFREG | 0o644, Uid: dir.Uid}
		file := h.do(&filespb.Request{Op: &filespb.Request_Create{Create: create}}).Attr
		commit := &filespb.Commit{Inode: file.Inode, Size: files.BlockSize, Release: true,
			Extents: []*filespb.Extent{{Count: 1, Volume: 1, Address: h.created}}, Positions: []*filespb.VolumePosition{{Volume: 1}}}
		h.do(&filespb.Request{Op: &filespb.Request_Commit{Commit: commit}})
		h.created++
	}
	entries, _ := h.Take()
	return entries
}

// longestCalls returns the longest read and the longest durable change at the name server during some work, in milliseconds.
func longestCalls(b *testing.B, fs *node.FS, work func() error) (lookup, change float64) {
	var group errgroup.Group
	var done atomic.Bool
	probe := func(longest *float64, call func() error) {
		group.Go(func() (err error) {
			for ; err == nil && !done.Load(); time.Sleep(5 * time.Millisecond) {
				began := time.Now()
				err = call()
				*longest = max(*longest, time.Since(began).Seconds()*1000)
			}
			return err
		})
	}
	probe(&lookup, func() error {
		_, err := fs.Usage(b.Context())
		return err
	})
	probe(&change, func() error {
		_, err := fs.Symlink(b.Context(), files.RootInode, fmt.Sprint(time.Now().UnixNano()), "target", node.Creator{})
		return err
	})
	group.Go(func() error {
		defer done.Store(true)
		return work()
	})
	must(b, group.Wait())
	return lookup, change
}
