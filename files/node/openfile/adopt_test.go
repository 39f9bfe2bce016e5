package openfile_test

import (
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"strake/files"
	"strake/files/filestest"
	"strake/files/locks"
	"strake/files/node"
	"strake/files/node/leasetime"
	"strake/files/node/openfile"
	"strake/files/redo"
	"strake/internal/call"
	"strake/proto/filespb"
)

// machine runs the processes of one mount, and keeps what they record. It records the locks of
// a handle under its label.
type machine struct {
	t   *testing.T
	cfg node.Config
	fs  *node.FS

	mu      sync.Mutex // guards all below
	crashed bool
	ledger  node.Predecessor
}

func newMachine(t *testing.T, cell *filestest.Cell) *machine {
	m := &machine{t: t, cfg: configFor(cell), ledger: node.Predecessor{SharedLocks: true, Logs: map[files.Inode][]byte{}, Locks: map[files.Inode]node.SavedLocks{}}}
	m.cfg.RecordSession = func(session files.Session) { m.record(func() { m.ledger.Session = session }) }
	m.cfg.SaveLog = func(inode files.Inode, log []byte, saved int) {
		m.record(func() {
			m.ledger.Logs[inode] = append(m.ledger.Logs[inode][:saved], log[saved:]...)
			if len(log) == 0 {
				delete(m.ledger.Logs, inode)
			}
		})
	}
	m.cfg.SaveLocks = func(inode files.Inode, l *node.SavedLocks) {
		m.record(func() {
			delete(m.ledger.Locks, inode)
			if l != nil {
				m.ledger.Locks[inode] = *l
			}
		})
	}
	m.takeOver(nil)
	t.Cleanup(func() { m.crash() })
	return m
}

func (m *machine) record(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.crashed {
		change()
	}
}

func (m *machine) crash(open ...*node.Handle) (orphans []node.Orphan) {
	for _, h := range open {
		orphans = append(orphans, node.Orphan{Label: h.Label(), Inode: h.Inode(), Write: true, Tracks: h.Tracks(), Exposure: h.Exposure(), Owners: h.Owners()})
	}
	m.record(func() { m.crashed = true })
	tableOf(m.fs).Tasks.Close()
	return orphans
}

// takeOver starts the next process. All locks belong to thread 1.
func (m *machine) takeOver(orphans []node.Orphan) (adopted []*node.Handle) {
	m.crashed = false
	m.cfg.Predecessor = &node.Predecessor{SharedLocks: true, Session: m.ledger.Session, Logs: maps.Clone(m.ledger.Logs), Locks: maps.Clone(m.ledger.Locks)}
	var err error
	m.fs, err = node.Open(m.t.Context(), m.cfg)
	must(m.t, err)
	time.Sleep(4 * heartbeatInterval) // A mount may have many files to open.
	for _, o := range orphans {
		h, err := m.fs.Adopt(m.t.Context(), o)
		must(m.t, err)
		h.SetPrograms(func(locks.Lock) node.Program { return thread(1) })
		adopted = append(adopted, h)
	}
	m.fs.FinishAdoption()
	return adopted
}

// loseCommits lets no reply to a commit reach a node. Unless they arrive, the requests are lost too.
func loseCommits(cell *filestest.Cell, fs *node.FS, arrive bool) {
	session := uint64(tableOf(fs).Conn.CurrentSession())
	cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
		if r.Session != session || r.GetCommit() == nil {
			return deliver()
		}
		if arrive {
			_, _ = deliver()
		}
		return nil, errUnreachable()
	}})
}

func TestAWriterKeepsAllItsBytesThroughCrashes(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		m, other, random := newMachine(t, cell), openNode(t, cell), rand.New(rand.NewPCG(3, 4))
		h := create(t, m.fs, "f", "")
		h.TrackPages()
		var want []byte
		for range 100 {
			want = changeAtRandom(t, random, h, want)
			if n := random.IntN(3); n > 0 {
				loseCommits(cell, m.fs, n == 1)
			}
			shown, _ := h.Attr()
			recorded := h.Exposure() // The mount learns late of a commit in the background.
			time.Sleep(time.Duration(random.IntN(2)) * 2 * openfile.CommitAge)
			orphans := m.crash(h)
			orphans[0].Exposure = recorded
			time.Sleep(time.Duration(random.IntN(2)) * pastExpiry)
			h = m.takeOver(orphans)[0]
			reads(t, h, want)
			if got := statOn(t, m.fs, h); got.Mtime != shown.Mtime || got.Ctime != shown.Ctime || got.Blocks != shown.Blocks {
				t.Fatalf("the takeover has changed the attributes from\n%+v to\n%+v", shown, got)
			}
		}
		must(t, h.Close(t.Context()))
		sees(t, other, "f", want)
		if len(m.ledger.Logs) > 0 || tableOf(m.fs).LogBytes() != 0 {
			t.Errorf("%d logs and %d bytes are left", len(m.ledger.Logs), tableOf(m.fs).LogBytes())
		}
	})
}

func TestASharedLogHasEachLineOnceAfterACrashDuringAHandover(t *testing.T) {
	for name, arrive := range map[string]bool{"the commit is lost": false, "its reply is lost": true} {
		t.Run(name, func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) {
				ctx, m, other := t.Context(), newMachine(t, cell), openNode(t, cell)
				h := create(t, m.fs, "log", "")
				thread(2).appends(t, h, "one ", 1)
				loseCommits(cell, m.fs, arrive)
				elsewhere, done := openName(t, other, "log", true), make(chan error, 1)
				go func() {
					_, _ = elsewhere.Append(ctx, []byte("two "))
					done <- elsewhere.Close(ctx)
				}()
				time.Sleep(2 * leasetime.Save)

				h = m.takeOver(m.crash(h))[0]
				must(t, <-done)
				thread(2).appends(t, h, "one ", 1) // The kernel had no reply to it.
				thread(2).appends(t, h, "three", 2)
				must(t, h.Close(ctx))
				sees(t, other, "log", []byte("one two three"))
			})
		})
	}
}

func TestACrashKeepsTheAttributesThatWaitForTheCommit(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		m := newMachine(t, cell)
		h := create(t, m.fs, "copy", "content")
		want, err := m.fs.SetAttr(t.Context(), &filespb.SetAttr{Inode: uint64(h.Inode()), Mode: new(uint32(0o755)), Mtime: new(int64(42))})
		must(t, err)
		h = m.takeOver(m.crash(h))[0]
		must(t, h.Close(t.Context()))
		if got := statOn(t, openNode(t, cell), h); got.Mode != want.Mode || got.Mtime != 42 {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestLinesNeverOutgrowTheRedoLog(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		m := newMachine(t, cell)
		for name, line := range map[string]string{"short": "\n", "long": strings.Repeat("x", openfile.LineBytes)} {
			h, lines := create(t, m.fs, name, ""), 10+min(redo.MaxChanges, redo.MaxBytes/len(line))
			for i := range lines {
				thread(2).appends(t, h, line, uint64(1+i))
			}
			must(t, m.takeOver(m.crash(h))[0].Close(t.Context()))
			sees(t, m.fs, name, []byte(strings.Repeat(line, lines)))
		}
	})
}

func TestACrashFailsExactlyTheWritersWhoseChangesCannotBeKept(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, m, other := t.Context(), newMachine(t, cell), openNode(t, cell)
		most := strings.Repeat("x", redo.MaxBytes)
		cases := []struct {
			name          string
			author        thread
			written, want string
		}{
			{"locked", 2, "line", ""},
			{"not logged", 2, "line", ""},
			{"guarded", 1, "line", ""},
			{"overtaken", 2, "line", "other"},
			{"too large", 2, most + "x", ""},
			{"fits", 2, most, most},
		}
		var open []*node.Handle
		for i, c := range cases {
			open = append(open, create(t, m.fs, c.name, ""))
			c.author.appends(t, open[i], c.written, 1)
		}
		must(t, open[0].Lock(ctx, exclusiveBy(1), thread(1), node.NoWait))
		orphans := m.crash(open...)
		lost := locks.Set{exclusiveBy(1)}
		m.ledger.Locks[open[0].Inode()] = node.SavedLocks{Lost: lost, ByHandle: map[uint64]locks.Set{0: lost}}
		orphans[1].Exposure = node.Exposure{Uncommitted: true}
		elsewhere := openName(t, other, "overtaken", true)
		writeText(t, elsewhere, "other", 0)
		must(t, elsewhere.Close(ctx))

		open = m.takeOver(orphans)
		synctest.Wait()
		for i, h := range m.takeOver(m.crash(open...)) { // A second crash changes nothing.
			c := cases[i]
			if err := h.Close(ctx); (err == nil) != (c.written == c.want) {
				t.Errorf("the close of %q returns %v", c.name, err)
			}
			sees(t, other, c.name, []byte(c.want))
		}
	})
}

func TestATakeoverThatGivesUpCommitsNothing(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		m := newMachine(t, cell)
		orphans := m.crash(create(t, m.fs, "f", "perhaps written under a lock"))
		m.cfg.Predecessor = &m.ledger
		fs, err := node.Open(t.Context(), m.cfg)
		must(t, err)
		_, err = fs.Adopt(t.Context(), orphans[0])
		must(t, err)
		must(t, fs.Close(t.Context()))
		sees(t, openNode(t, cell), "f", nil)
	})
}

func TestACrashBetweenThePiecesOfAnAppendLetsNoOtherNodeIn(t *testing.T) {
	for name, age := range map[string]time.Duration{"uncommitted": 0, "committed": 2 * openfile.CommitAge} {
		t.Run(name, func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) {
				ctx, m, other := t.Context(), newMachine(t, cell), openNode(t, cell)
				h, ended := create(t, m.fs, "log", "one "), make(chan struct{})
				time.Sleep(age)
				orphans := m.crash(h)
				orphans[0].AwaitAppend = func() { <-ended }
				elsewhere, done := openName(t, other, "log", true), make(chan error, 1)
				go func() {
					_, _ = elsewhere.Append(ctx, []byte(", another"))
					done <- elsewhere.Close(ctx)
				}()
				h = m.takeOver(orphans)[0]
				time.Sleep(time.Minute)
				thread(2).appends(t, h, "line", 2)
				close(ended)
				must(t, <-done)
				must(t, h.Close(ctx))
				sees(t, other, "log", []byte("one line, another"))
			})
		})
	}
}

func TestNoPieceOfAnAsynchronousAppendLandsTwice(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		m := newMachine(t, cell)
		h := create(t, m.fs, "log", "")
		thread(2).appends(t, h, "1", 1)
		thread(2).appends(t, h, "2", 2)
		h = m.takeOver(m.crash(h))[0]
		thread(2).appends(t, h, "3", 3)
		thread(2).appends(t, h, "2", 2)
		if _, err := h.Append(call.WithCaller(t.Context(), call.Caller{Request: 1}), []byte("1")); err == nil {
			t.Error("a piece whose result is not known has succeeded")
		}
		reads(t, h, []byte("123"))
	})
}
