package archive_test

import (
	"cmp"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"strake/client"
	"strake/client/archive/internal/filetree"
	"strake/e2e/inprocess"
	"strake/files"
	"strake/files/acl"
	"strake/files/node"
	"strake/files/paths"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
	"strake/proto/pb"
)

var standbySeeds = flag.Int("standby.seeds", 2, "number of random histories that a standby follows")

// sameTree is tree without the number of blocks, which differs where a replica has zeros in place of a hole.
func (w *world) sameTree(name string, source *world, snapshot string) {
	w.Helper()
	withoutBlocks := func(tree map[string]string) map[string]string {
		for file, text := range tree {
			tree[file] = strings.Join(slices.Delete(strings.SplitN(text, " ", 5), 3, 4), " ")
		}
		return tree
	}
	got, want := withoutBlocks(w.tree(name)), withoutBlocks(source.tree(snapshot))
	for file := range want {
		if got[file] != want[file] {
			w.Fatalf("%s%s is %.60q (%d bytes), and in %s it is %.60q (%d)", name, file, got[file], len(got[file]), snapshot, want[file], len(want[file]))
		}
	}
	if len(got) != len(want) {
		w.Fatalf("%s has %q", name, slices.Sorted(maps.Keys(got)))
	}
}

// shuffle makes random changes among a few names, so that they often meet. Many of them fail, which does no harm.
func (w *world) shuffle(r *rand.Rand, changes int) {
	ctx := w.Context()
	anyPath := func() (name string) {
		for range 1 + r.IntN(3) {
			name = path.Join(name, string(rune('a'+r.IntN(3))))
		}
		return name
	}
	w.onNode("runs", func(on paths.Walker) {
		for range changes {
			name, other := anyPath(), anyPath()
			a, absent := on.Stat(ctx, name, false)
			dir, _ := on.Stat(ctx, path.Dir(other), false)
			switch kind := r.IntN(17); {
			case kind < 2:
				_ = on.Mkdir(ctx, name, 0o755)
			case kind < 7:
				w.editAtRandom(on, r, name)
			case absent != nil:
			case kind < 10:
				_ = on.Rename(ctx, name, other)
			case kind == 10:
				_ = on.Remove(ctx, name)
			case kind == 11 && a.Mode&syscall.S_IFMT == syscall.S_IFREG:
				_, _ = on.FS.Link(ctx, a.Inode, dir.Inode, path.Base(other))
			case kind == 11:
				_, _ = on.FS.Symlink(ctx, dir.Inode, path.Base(other), fmt.Sprint("nowhere/", r.IntN(3)), node.Creator{UID: 1, GID: 1})
			case kind == 12:
				_, _ = on.FS.SetXattr(ctx, &filespb.SetXattr{Inode: uint64(a.Inode), Xattr: &filespb.Xattr{Name: []byte("user." + other), Value: []byte(name)}, Remove: r.IntN(2) == 0})
			case kind == 13:
				_, _ = on.FS.SetACL(ctx, &filespb.SetAttr{Inode: uint64(a.Inode), AccessAcl: []byte([]acl.ACL{"", teamACL(1), teamACL(2)}[r.IntN(3)])})
			case kind == 14:
				_, _ = on.FS.SetACL(ctx, &filespb.SetAttr{Inode: uint64(dir.Inode), DefaultAcl: []byte([]acl.ACL{"", teamACL(1), teamACL(2)}[r.IntN(3)])})
			case kind == 15:
				_ = on.FS.SetDirectoryQuota(ctx, &filespb.SetDirectoryQuota{Inode: uint64(dir.Inode), Names: new(100 + r.Uint64N(9)), Remove: r.IntN(2) == 0})
			default:
				_, _ = on.FS.SetAttr(ctx, &filespb.SetAttr{Inode: uint64(a.Inode), Mode: new(0o700 | r.Uint32N(0o100)), Uid: new(r.Uint32N(3))})
			}
		}
	})
}

// editAtRandom gives every file the same time, so that only its data tells a change.
func (w *world) editAtRandom(on paths.Walker, r *rand.Rand, name string) {
	ctx := w.Context()
	h, err := on.Open(ctx, name, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return
	}
	for range 1 + r.IntN(3) {
		if offset := r.Uint64N(6*block) / 1024 * 1024; r.IntN(3) == 0 {
			w.must(h.Truncate(ctx, offset))
		} else {
			w.must(second(h.WriteAt(ctx, random(byte(r.Int()), 1+r.IntN(2*block)), offset)))
		}
	}
	a, _ := h.Attr()
	w.must(cmp.Or(h.Close(ctx), second(on.FS.SetAttr(ctx, &filespb.SetAttr{Inode: uint64(a.Inode), Mtime: new(int64(1))}))))
}

// checkFiles fails unless the index is consistent, and all data is readable.
func (w *world) checkFiles(name string) {
	w.Helper()
	fs, err := node.Open(w.Context(), node.Config{RT: task.Real, Log: slog.New(slog.DiscardHandler), Cell: w.cell.Internal().Files(),
		Name: layout.VolumeName{Tenant: layout.DefaultTenant, Volume: name}, Frozen: true})
	w.must(err)
	defer fs.Close(w.Context())
	report, err := fs.Check(w.Context(), true, func(int64) {})
	if w.must(err); len(report.Problems) > 0 {
		w.Fatalf("%s: %v", name, report.Problems)
	}
}

// The rule: whatever has happened to the source and to the jobs, a replica reads as its newest step's source does.
func TestAReplicaOfAFileSystemAlwaysEqualsASnapshotOfItsSource(t *testing.T) {
	for seed := range uint64(*standbySeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			onTwoSites(t, inprocess.Options{}, func(s *sites) { followRandomHistory(s, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func followRandomHistory(s *sites, r *rand.Rand) {
	s.must(second(s.cell.CreateFileSystem(s.Context(), "runs", client.FileSystemOptions{Size: 64 * mib})))
	var archives []string
	for round := range 10 {
		s.onRequest(func(string) error { return errKilled })
		s.shuffle(r, 60)
		name := fmt.Sprint("runs@", round)
		s.archived(name)
		if r.IntN(4) == 0 {
			s.removeArchives(archives...)
			archives = nil
		}
		archives = append(archives, name)
		refused := s.allowDownloads([]int{r.IntN(16), 1 << 30}[r.IntN(2)])
		s.follow()
		s.await("runs", "ends its job", func(r *pb.Replica) bool { return refused.Load() || "runs@"+r.GetNewest().GetSnapshot() == name })
		time.Sleep(time.Second / 2)
		if newest := s.replica("runs").GetNewest(); newest != nil {
			s.second.sameTree("runs", s.world, "runs@"+newest.Snapshot)
		}
	}
	if s.replica("runs").GetNewest() == nil {
		s.allowDownloads(1 << 30)
		s.follow()
		s.awaitStep("runs@9")
	}
	step := "runs@" + s.promote("runs")
	s.second.sameTree("runs", s.world, step)
	s.second.shuffle(r, 30)
	time.Sleep(time.Minute) // The name server discards what it takes for garbage.
	s.second.checkFiles("runs")
	s.second.sameTree(step, s.world, step)
}

func TestAStepOfAFileSystemCopiesOnlyNewData(t *testing.T) {
	onTwoSites(t, inprocess.Options{TLS: true}, func(s *sites) {
		ctx := s.Context()
		s.runs()
		s.create("runs@1")
		s.follow()
		s.awaitStep("runs@1")
		s.second.sameTree("runs", s.world, "runs@1")
		s.second.onNode("runs", func(on paths.Walker) {
			if err := on.Mkdir(ctx, "mine", 0o755); err != syscall.EROFS {
				t.Errorf("writing to the replica: %v", err)
			}
		})

		before := s.second.jobBytes.Load()
		s.onNode("runs", func(on paths.Walker) {
			s.must(cmp.Or(on.Rename(ctx, "d", "moved"), on.Remove(ctx, "same model")))
			s.save(on, "moved/model", writes{3 * mib: random(7, 100)})
		})
		s.archived("runs@2")
		s.awaitStep("runs@2")
		s.second.sameTree("runs", s.world, "runs@2")
		s.second.sameTree("runs@1", s.world, "runs@1")
		if moved := s.second.jobBytes.Load() - before; moved > mib {
			t.Errorf("a rename and a small write took %d bytes from the store", moved)
		}

		s.rename("runs", "jobs")
		s.archived("jobs@3")
		s.awaitStep("jobs@3")
		s.second.wantSnapshots("jobs", "2", "3")
		s.second.sameTree("jobs", s.world, "jobs@3")
	})
}

// dataStripes returns how many stripes were written to the data volumes that hold a file in the top directory.
func (w *world) dataStripes(fileSystem, file string) (stripes uint64) {
	w.Helper()
	name, err := layout.ParseVolumeName(fileSystem)
	w.must(err)
	index, err := filetree.ReadIndex(w.Context(), w.cell, name)
	w.must(err)
	lookup := &filespb.Lookup{Dir: files.RootInode, Name: []byte(file)}
	found := index.Read(&filespb.Request{Op: &filespb.Request_Lookup{Lookup: lookup}})
	for _, position := range index.Extents(files.Inode(found.Attr.Inode)).Positions {
		stripes += position.Seq
	}
	return stripes
}

// The edits fill more than one group, and end within a block.
func TestSmallEditsOfManyFilesShareFullStripes(t *testing.T) {
	const tiny, medium = 200, 34
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		s.must(second(s.cell.CreateFileSystem(s.Context(), "runs", client.FileSystemOptions{Size: 64 * mib})))
		saveAll := func(snapshot string, data func(i int) writes) {
			s.onNode("runs", func(on paths.Walker) {
				for i := range tiny + medium {
					s.save(on, fmt.Sprint(i), data(i))
				}
			})
			s.archived(snapshot)
			s.follow()
			s.awaitStep(snapshot)
		}
		saveAll("runs@1", func(i int) writes { return writes{0: random(byte(i), 2*block+i)} })
		before := s.second.dataStripes("runs", "0")
		saveAll("runs@2", func(i int) writes {
			if i < tiny {
				return writes{0: random(byte(i+1), 10), 3 * block: random(byte(i+2), 1+i)}
			}
			return writes{block: random(byte(i+1), mib/2-i)}
		})
		s.second.sameTree("runs", s.world, "runs@2")
		// The 19 MiB need five full stripes. The end of each group and of each segment adds a partial one.
		if got := s.second.dataStripes("runs", "0") - before; got < 5 || got > 16 {
			t.Errorf("the step has written %d stripes, want 5 to 16", got)
		}
	})
}

// The job hangs in the middle of a step, with its session at the name server, and wakes when users have taken over.
func TestAPromotionDropsHalfAStepOfAFileSystemAndFencesItsJob(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		ctx := s.Context()
		s.runs()
		s.create("runs@1")
		s.follow()
		s.awaitStep("runs@1")
		s.onRequest(func(string) error { return errKilled })
		before := s.bucket.keys("/data/")
		s.onNode("runs", func(on paths.Walker) {
			s.must(cmp.Or(on.Remove(ctx, "d/model"), on.Remove(ctx, "same model"), on.Rename(ctx, "d", "moved")))
			s.save(on, "new", writes{0: random(8, 5*mib)})
			s.save(on, "sparse", writes{0: random(9, block)})
		})
		s.archived("runs@2")
		objects := s.bucket.snapshot()
		largest := slices.MaxFunc(without(s.bucket.keys("/data/"), before), func(a, b string) int { return len(objects[a]) - len(objects[b]) })
		var requests atomic.Int64
		wake := make(chan struct{})
		s.onRequest(func(request string) error {
			if request == "GET "+largest && requests.Add(1) == 3 {
				<-wake
			}
			return nil
		})
		s.follow()
		s.await("runs", "is in the middle of a step", func(*pb.Replica) bool { return requests.Load() >= 3 })
		time.Sleep(10 * time.Second)
		s.second.sameTree("runs", s.world, "runs@1")

		began := time.Now()
		if step := s.promote("runs"); step != "1" || time.Since(began) > 10*time.Second {
			t.Errorf("it has returned to %s in %v", step, time.Since(began))
		}
		close(wake)
		time.Sleep(time.Minute)
		s.second.sameTree("runs", s.world, "runs@1")
		s.must(s.second.cell.RemoveSnapshot(ctx, "runs@1"))
		s.second.onNode("runs", func(on paths.Walker) { s.second.save(on, "mine", writes{0: random(1, mib)}) })
		time.Sleep(time.Minute)
		s.second.checkFiles("runs")
	})
}
