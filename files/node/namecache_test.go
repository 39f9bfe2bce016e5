package node

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"strake/files"
	"strake/files/filestest"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// settleTime is long enough for the name server to lease what was just changed, and to end any first backoff.
const settleTime = 2 * time.Second

// countCalls counts a node's reads of the index from now on.
func countCalls(cell *filestest.Cell, fs *FS) *atomic.Int64 {
	var calls atomic.Int64
	session := uint64(fs.conn.CurrentSession())
	cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver delivery) (*filespb.Reply, error) {
		isRead := r.GetLookup() != nil || r.GetList() != nil || r.GetGetAttr() != nil || r.GetOpen() != nil
		if r.Session == session && isRead {
			calls.Add(1)
		}
		return deliver()
	}})
	return &calls
}

func save(t *testing.T, fs *FS, dir files.Inode, name, content string) files.Inode {
	t.Helper()
	h, err := fs.CreateFile(t.Context(), dir, name, 0o644, Creator{})
	must(t, err)
	_, err = h.WriteAt(t.Context(), []byte(content), 0)
	must(t, err)
	must(t, h.Close(t.Context()))
	a, _ := h.Attr()
	return a.Inode
}

func appendTo(t *testing.T, fs *FS, inode files.Inode, text string) {
	t.Helper()
	h, err := fs.Open(t.Context(), inode, true)
	must(t, err)
	_, err = h.Append(t.Context(), []byte(text))
	must(t, err)
	must(t, h.Close(t.Context()))
}

// load returns a file's content, or the text of the lookup's error.
func load(t *testing.T, fs *FS, dir files.Inode, name string) string {
	t.Helper()
	a, err := fs.Lookup(t.Context(), dir, name)
	if err != nil {
		return err.Error()
	}
	h, err := fs.OpenFound(t.Context(), a, false)
	must(t, err)
	content := make([]byte, a.Size)
	_, err = h.ReadAt(t.Context(), content, 0)
	must(t, err)
	must(t, h.Close(t.Context()))
	return string(content)
}

func list(t *testing.T, fs *FS, dir files.Inode, attributes bool) (all []Entry) {
	t.Helper()
	for after, more := "", true; more; {
		page, hasMore, err := fs.List(t.Context(), dir, after, attributes)
		must(t, err)
		all, more = append(all, page...), hasMore
		after = all[len(all)-1].Name
	}
	return all
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// withFiles runs a test in which a reader holds the listing of a directory with the files 0 to 9, which a writer has made.
func withFiles(t *testing.T, test func(t *testing.T, cell *filestest.Cell, writer, reader *FS, dir files.Inode)) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		writer, reader := openNode(t, cell), openNode(t, cell)
		dir := mkdir(t, writer, files.RootInode, "d")
		for i := range 10 {
			save(t, writer, dir, fmt.Sprint(i), "old")
		}
		time.Sleep(settleTime)
		expect(t, "the first file", load(t, reader, dir, "0"), "old")
		test(t, cell, writer, reader, dir)
	})
}

func TestOneCallAnswersForAWholeDirectory(t *testing.T) {
	withFiles(t, func(t *testing.T, cell *filestest.Cell, _, reader *FS, dir files.Inode) {
		calls := countCalls(cell, reader)
		readAll := func() {
			for _, e := range list(t, reader, dir, true)[1:] {
				expect(t, e.Name, load(t, reader, dir, e.Name), "old")
				_, _, err := reader.GetAttr(t.Context(), e.Inode)
				must(t, err)
			}
			expect(t, "a missing name", load(t, reader, dir, "missing"), syscall.ENOENT.Error())
		}
		readAll()
		expect(t, "the calls during the lease", calls.Load(), 0)
		time.Sleep(10 * time.Second)
		readAll()
		expect(t, "the calls after an idle time", calls.Load(), 1)
		expect(t, "a name that is too long", load(t, reader, dir, string(make([]byte, files.MaxName+1))), syscall.ENAMETOOLONG.Error())
	})
}

func TestAChangeWaitsOnlyForTheRecallOfANodeThatAnswers(t *testing.T) {
	withFiles(t, func(t *testing.T, _ *filestest.Cell, writer, reader *FS, dir files.Inode) {
		began := time.Now()
		must(t, writer.Remove(t.Context(), dir, "1", false))
		expect(t, "the wait", time.Since(began), 0)
		expect(t, "the removed file", load(t, reader, dir, "1"), syscall.ENOENT.Error())
	})
}

func TestANodeThatIsCutOffDelaysOneChangeAndThenAnswersNothing(t *testing.T) {
	withFiles(t, func(t *testing.T, cell *filestest.Cell, writer, reader *FS, dir files.Inode) {
		session := uint64(reader.conn.CurrentSession())
		cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver delivery) (*filespb.Reply, error) {
			if r.Session == session {
				return nil, errs.New(errs.PermissionDenied, "", "cut off")
			}
			return deliver()
		}})
		began := time.Now()
		for i := range 10 {
			must(t, writer.Remove(t.Context(), dir, fmt.Sprint(i), false))
		}
		if waited := time.Since(began); waited == 0 || waited > files.NameLease {
			t.Errorf("the removals have waited for %v", waited)
		}
		if _, err := reader.Lookup(t.Context(), dir, "1"); errs.KindOf(err) != errs.PermissionDenied {
			t.Errorf("the lookup returns %v", err)
		}
	})
}

func TestANodesOwnChangesLeaveTheRestOfItsCache(t *testing.T) {
	withFiles(t, func(t *testing.T, cell *filestest.Cell, _, fs *FS, dir files.Inode) {
		calls := countCalls(cell, fs)
		for i := range 10 { // These are the requests of rm.
			_, err := fs.Lookup(t.Context(), dir, fmt.Sprint(i))
			must(t, err)
			time.Sleep(time.Millisecond)
			must(t, fs.Remove(t.Context(), dir, fmt.Sprint(i), false))
			a, _, err := fs.GetAttr(t.Context(), dir)
			must(t, err)
			expect(t, "the directory's time", a.Mtime, time.Now().UnixNano())
		}
		expect(t, "the calls", calls.Load(), 0)
		expect(t, "the entries that are left", len(list(t, fs, dir, false)), 1)
	})
}

func TestAFileThatKeepsChangingLeavesItsDirectoryCached(t *testing.T) {
	withFiles(t, func(t *testing.T, cell *filestest.Cell, writer, reader *FS, dir files.Inode) {
		log, want := save(t, writer, dir, "log", ""), ""
		calls := countCalls(cell, reader)
		for round := range 100 {
			if round == 50 {
				calls.Store(0)
			}
			time.Sleep(100 * time.Millisecond)
			appendTo(t, writer, log, "x")
			want += "x"
			expect(t, "the log", load(t, reader, dir, "1")+load(t, reader, dir, "log"), "old"+want)
		}
		if got := calls.Load(); got > 2*50+5 { // The log has too many extents for a lookup, so its open takes a call too.
			t.Errorf("50 rounds took %d calls", got)
		}
	})
}

func TestNodesBackOffFromADirectoryThatKeepsChanging(t *testing.T) {
	withFiles(t, func(t *testing.T, cell *filestest.Cell, writer, reader *FS, dir files.Inode) {
		var recalls atomic.Int64
		cell.SetFaults(filestest.Faults{Call: func(_ *filespb.Request, deliver delivery) (*filespb.Reply, error) {
			reply, err := deliver()
			if reply.GetRecalled() != nil || len(reply.GetLease().GetRevocations().GetListings()) > 0 {
				recalls.Add(1)
			}
			return reply, err
		}})
		for round := range 60 {
			mkdir(t, writer, dir, fmt.Sprint("new", round))
			for range 20 {
				time.Sleep(100 * time.Millisecond)
				expect(t, "the entries", len(list(t, reader, dir, false)), 12+round)
			}
		}
		if got := recalls.Load(); got == 0 || got > 8 {
			t.Errorf("60 changes in two minutes took %d recalls", got)
		}
	})
}

func TestALargeDirectoryIsHeldInPartAndShuffledLookupsFetchNothing(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		const names = 20 * files.PageEntries
		writer, reader := openNode(t, cell), openNode(t, cell)
		var writers sync.WaitGroup
		for first := range files.Slots {
			writers.Go(func() {
				for i := first; i < names; i += files.Slots {
					_, err := writer.Symlink(t.Context(), files.RootInode, fmt.Sprintf("%05d", i), "target", Creator{})
					must(t, err)
				}
			})
		}
		writers.Wait()
		time.Sleep(settleTime)
		lookUp := func(i int) {
			a, err := reader.Lookup(t.Context(), files.RootInode, fmt.Sprintf("%05d", i))
			must(t, err)
			expect(t, "the target", a.Target, "target")
		}
		for _, i := range rand.Perm(names)[:100] {
			lookUp(i)
		}
		expect(t, "the size after shuffled lookups", reader.conn.CachedNames(), 1)

		time.Sleep(settleTime) // Lookups beside a listing would have all its pages cached.
		for range 2 {
			expect(t, "the entries", len(list(t, reader, files.RootInode, true)), 1+names)
		}
		calls := countCalls(cell, reader)
		lookUp(names / 2)
		expect(t, "the calls for an early name", calls.Load(), 0)
		lookUp(names - 1)
		expect(t, "the calls for a late name", calls.Load(), 1)
		time.Sleep(2 * time.Minute)
		expect(t, "the size of an idle cache", reader.conn.CachedNames(), 0)
	})
}

func TestANewNameServerKnowsNothingThatNodesStillUse(t *testing.T) {
	withFiles(t, func(t *testing.T, cell *filestest.Cell, writer, reader *FS, dir files.Inode) {
		cell.StartServer()
		synctest.Wait()
		must(t, writer.Remove(t.Context(), dir, "1", false))
		expect(t, "another file", load(t, reader, dir, "2"), "old")
		expect(t, "the removed file", load(t, reader, dir, "1"), syscall.ENOENT.Error())
	})
}

// The nodes make every kind of change, and compare all that they can see with the name server's own answers.
func TestCachedAnswersEqualTheNameServers(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, random := t.Context(), rand.New(rand.NewPCG(4, 5))
		nodes, names := []*FS{openNode(t, cell), openNode(t, cell)}, []string{"a", "b", "c", "d"}
		dirs := []files.Inode{files.RootInode, mkdir(t, nodes[0], files.RootInode, "x"), mkdir(t, nodes[0], files.RootInode, "y")}
		uncached := func(dir files.Inode) []*filespb.Entry {
			r := &filespb.Request{Session: uint64(nodes[0].conn.CurrentSession()), Op: &filespb.Request_List{List: &filespb.List{Dir: uint64(dir), Attributes: true}}}
			reply, err := cell.Server().Call(ctx, r)
			must(t, err)
			return reply.Entries[1:]
		}
		for step := range 600 {
			if random.IntN(10) == 0 {
				time.Sleep(70 * time.Second) // All backoffs end.
				slices.Reverse(nodes)
			} else {
				time.Sleep(time.Millisecond)
				changeName(t, nodes[random.IntN(8)/7], random, dirs, names)
			}
			for _, fs := range nodes {
				for _, dir := range dirs {
					want := uncached(dir)
					for _, name := range names {
						got, _ := fs.Lookup(ctx, dir, name)
						i := slices.IndexFunc(want, func(e *filespb.Entry) bool { return string(e.Name) == name })
						if i < 0 && got.Inode != 0 || i >= 0 && !shows(got, want[i].Attr) {
							t.Fatalf("step %d: %s in %d is %+v, and the directory has %v", step, name, dir, got, want)
						}
					}
					isSame := func(got Entry, want *filespb.Entry) bool {
						return got.Name == string(want.Name) && shows(got.Attr, want.Attr)
					}
					if random.IntN(4) == 0 && !slices.EqualFunc(list(t, fs, dir, true)[1:], want, isSame) {
						t.Fatalf("step %d: the listing of %d is not %v", step, dir, want)
					}
				}
			}
		}
	})
}

// shows compares all attributes but a directory's times.
func shows(got Attr, want *filespb.Attr) bool {
	sameTimes := got.Mtime == want.Mtime && got.Ctime == want.Ctime || want.Mode&syscall.S_IFMT == syscall.S_IFDIR
	return sameTimes && uint64(got.Inode) == want.Inode && got.Mode == want.Mode && got.Size == want.Size &&
		got.ExtraLinks == want.ExtraLinks && got.HasXattrs == want.HasXattrs && uint64(got.Version) == want.Version
}

// changeName tries a random change. Many are refused, which must do no harm either.
func changeName(t *testing.T, fs *FS, random *rand.Rand, dirs []files.Inode, names []string) {
	ctx := t.Context()
	dir, toDir := dirs[random.IntN(len(dirs))], dirs[random.IntN(len(dirs))]
	name, toName := names[random.IntN(len(names))], names[random.IntN(len(names))]
	a, err := fs.Lookup(ctx, dir, name)
	isDirectory := a.Mode&syscall.S_IFMT == syscall.S_IFDIR
	switch choice := random.IntN(7); {
	case err != nil && choice == 0:
		mkdir(t, fs, dir, name)
	case err != nil:
		save(t, fs, dir, name, "new")
	case choice == 0:
		_ = fs.Remove(ctx, dir, name, isDirectory)
	case choice == 1:
		_ = fs.Rename(ctx, dir, name, toDir, toName, false)
	case choice == 2:
		_, _ = fs.Link(ctx, a.Inode, toDir, toName)
	case choice == 3:
		_, _ = fs.SetXattr(ctx, &filespb.SetXattr{Inode: uint64(a.Inode), Xattr: &filespb.Xattr{Name: []byte("user.a")}, Remove: a.HasXattrs})
	case choice == 4 || isDirectory:
		_, _ = fs.SetAttr(ctx, &filespb.SetAttr{Inode: uint64(a.Inode), Mode: new(random.Uint32N(0o777))})
	default:
		appendTo(t, fs, a.Inode, "more")
	}
}

func TestADirectorysTimesAreNeverBehindItsNames(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, writer, reader := t.Context(), openNode(t, cell), openNode(t, cell)
		dir := mkdir(t, writer, files.RootInode, "d")
		for i, learn := range []func(){func() {}, func() { list(t, reader, files.RootInode, true) }} {
			time.Sleep(2 * time.Minute)
			calls := countCalls(cell, reader)
			learn()
			for range 10 {
				_, err := reader.Lookup(ctx, files.RootInode, "d")
				must(t, err)
			}
			expect(t, "the calls for an unchanged directory", calls.Load(), 1)
			time.Sleep(time.Millisecond)
			save(t, writer, dir, fmt.Sprint(i), "")
			got, err := reader.Lookup(ctx, files.RootInode, "d")
			must(t, err)
			expect(t, "the time", got.Mtime, time.Now().UnixNano())
		}
	})
}
