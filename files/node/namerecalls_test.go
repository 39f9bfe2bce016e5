package node

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"strake/files"
	"strake/files/filestest"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// stat makes the requests of a mount for a path.
func stat(t *testing.T, fs *FS, path ...string) {
	t.Helper()
	at, err := fs.Top(t.Context())
	must(t, err)
	for _, name := range path {
		at, err = fs.Lookup(t.Context(), at.Inode, name)
		must(t, err)
	}
}

func TestOneChangeASecondLeavesTheRestOfANodesCache(t *testing.T) {
	type tree struct{ top, jobs, log files.Inode }
	for name, change := range map[string]func(t *testing.T, writer, reader *FS, in tree, round int){
		"a file in a directory that the node has listed": func(t *testing.T, writer, reader *FS, in tree, round int) {
			job := mkdir(t, reader, in.jobs, fmt.Sprint(round))
			list(t, reader, job, false)
			save(t, writer, job, "result", "")
		},
		"a name in a directory above the tree": func(t *testing.T, writer, _ *FS, in tree, round int) {
			save(t, writer, in.top, fmt.Sprint("result", round), "")
		},
		"a file beside those that the node uses": func(t *testing.T, writer, _ *FS, in tree, _ int) {
			appendTo(t, writer, in.log, "x")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) {
				const dirs, names, rounds = 10, 30, 10
				writer, reader := openNode(t, cell), openNode(t, cell)
				in := tree{top: mkdir(t, writer, files.RootInode, "home"), jobs: mkdir(t, writer, files.RootInode, "jobs")}
				env := mkdir(t, writer, in.top, "env")
				for d := range dirs {
					dir := mkdir(t, writer, env, fmt.Sprint(d))
					for n := range names {
						save(t, writer, dir, fmt.Sprint(n), "")
					}
					in.log = save(t, writer, dir, "log", "")
				}
				walk := func() {
					for i := range dirs * names {
						stat(t, reader, "home", "env", fmt.Sprint(i/names), fmt.Sprint(i%names))
					}
				}
				time.Sleep(settleTime)
				walk()
				calls := countCalls(cell, reader)
				for round := range rounds {
					change(t, writer, reader, in, round)
					walk()
					time.Sleep(time.Second)
					stat(t, reader) // Every change then meets a running lease.
				}
				if got := calls.Load(); got > 50 {
					t.Errorf("%d stats took %d calls", rounds*dirs*names, got)
				}
			})
		})
	}
}

// asLastRelease delivers a call without the fields that release 0.6.0 does not know. The name server then takes the node
// for one of that release, and the node takes the name server for one.
func asLastRelease(r *filespb.Request, deliver delivery) (*filespb.Reply, error) {
	if r.Cache != nil {
		r.Cache = proto.CloneOf(r.Cache)
		r.Cache.Confirmed = nil
	}
	reply, err := deliver()
	if lease := reply.GetLease(); lease != nil {
		lease.Revocations = nil
		if r.GetWatch() != nil {
			reply.Lease = nil
		}
	}
	return reply, err
}

// hostileNetwork loses, delays, repeats and so reorders the reads and the watches of nodes.
type hostileNetwork struct {
	old   uint64 // the session of a node that acts like release 0.6.0
	cell  *filestest.Cell
	t     *testing.T
	tasks *sync.WaitGroup

	mu     sync.Mutex
	random *rand.Rand // nil once the network is healthy
}

// draw returns a delay, and whether a message is lost.
func (n *hostileNetwork) draw() (delay time.Duration, lost bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.random == nil {
		return 0, false
	}
	longest := []time.Duration{time.Millisecond, time.Millisecond, 30 * time.Millisecond, 2 * files.NameLease}[n.random.IntN(4)]
	return time.Duration(n.random.Int64N(int64(longest))), n.random.IntN(10) == 0
}

func (n *hostileNetwork) heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.random = nil
}

func (n *hostileNetwork) carry(r *filespb.Request, deliver delivery) (*filespb.Reply, error) {
	if r.GetLookup() == nil && r.GetWatch() == nil {
		return n.translate(r, deliver)
	}
	reply, err := n.translate(r, deliver)
	if delay, repeated := n.draw(); repeated {
		again := proto.CloneOf(r)
		n.tasks.Go(func() {
			time.Sleep(delay)
			_, _ = n.cell.Server().Call(n.t.Context(), again) // No node gets this reply.
		})
	}
	delay, lost := n.draw()
	time.Sleep(delay)
	if lost {
		return nil, errs.New(errs.Unavailable, "", "the reply was lost")
	}
	return reply, err
}

func (n *hostileNetwork) translate(r *filespb.Request, deliver delivery) (*filespb.Reply, error) {
	if r.Session == n.old {
		return asLastRelease(r, deliver)
	}
	return deliver()
}

// Each directory changes only once, because the name server would then back off. The change is of a name, of a
// file, or of the directory itself.
func TestNoNodeMissesAChangeOnAHostileNetwork(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) { changeOnHostileNetwork(t, cell, seed) })
		})
	}
}

func changeOnHostileNetwork(t *testing.T, cell *filestest.Cell, seed uint64) {
	const dirs = 30
	ctx, random := t.Context(), rand.New(rand.NewPCG(seed, 1))
	writer, readers := openNode(t, cell), []*FS{openNode(t, cell), openNode(t, cell), openNode(t, cell)}
	var inodes [dirs]struct{ dir, file files.Inode }
	for i := range inodes {
		inodes[i].dir = mkdir(t, writer, files.RootInode, fmt.Sprint(i))
		inodes[i].file = save(t, writer, inodes[i].dir, "f", "")
	}
	var tasks sync.WaitGroup
	net := &hostileNetwork{old: uint64(readers[0].conn.CurrentSession()), cell: cell, t: t, tasks: &tasks, random: rand.New(rand.NewPCG(seed, 2))}
	cell.SetFaults(filestest.Faults{Call: net.carry})
	var changed atomic.Int64 // counts the directories whose change has returned
	for i := range 3 * len(readers) {
		tasks.Go(func() {
			own := rand.New(rand.NewPCG(seed, uint64(3+i)))
			for known := 0; known < dirs; known = int(changed.Load()) {
				d := min(max(known-2+own.IntN(4), 0), dirs-1)
				if isUnchanged(t, readers[i%len(readers)], fmt.Sprint(d)) && d < known {
					t.Errorf("node %d finds the directory %d as it was before its change", i%len(readers), d)
				}
				time.Sleep(time.Duration(own.Int64N(int64(files.NameLease))) >> own.IntN(8))
			}
		})
	}
	for i, in := range inodes {
		randomPause(random)
		if random.IntN(15) == 0 {
			cell.StartServer()
		}
		var err error
		switch random.IntN(3) {
		case 0:
			err = writer.Remove(ctx, in.dir, "f", false)
		case 1:
			_, err = writer.SetAttr(ctx, &filespb.SetAttr{Inode: uint64(in.file), Mode: new(uint32(0))})
		case 2:
			err = writer.Rename(ctx, files.RootInode, fmt.Sprint(i), files.RootInode, fmt.Sprint("moved", i), false)
		}
		if err != nil {
			t.Error(err)
		}
		changed.Add(1)
	}
	net.heal()
	synctest.Wait()
	tasks.Wait()
}

// isUnchanged reports whether a directory has its first name, and a file "f" with its first mode.
func isUnchanged(t *testing.T, fs *FS, name string) bool {
	a, err := fs.Lookup(t.Context(), files.RootInode, name)
	if err == nil {
		a, err = fs.Lookup(t.Context(), a.Inode, "f")
	}
	if err != nil && err != syscall.ENOENT {
		t.Error(err)
	}
	return a.Mode == syscall.S_IFREG|0o644
}
