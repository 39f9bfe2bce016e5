package filestress

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// In this scene, directories change so rarely that the nodes cache them. Each process has one directory, in
// which it publishes a few numbered versions, called releases. Release n adds the name n, appends a byte to
// a log, and replaces a file by one of n bytes.

const (
	releasesScene = "releases"
	releasesTime  = 3 * time.Second
	releasesEach  = 2
	releaseLog    = "log"
	latestRelease = "latest"
)

// release records either a release that a process has made, or the latest release that a process has found
// with one search method.
type release struct {
	Owner, Number int
	Time          span
	// Way and Node describe a search. Way is empty for the release itself.
	Way  string
	Node int
}

func makeReleases(w *worker) {
	began := time.Now()
	due := make([]time.Duration, releasesEach)
	for i := range due {
		due[i] = time.Duration(w.rand.Int64N(int64(releasesTime)))
	}
	slices.Sort(due)
	w.must("mkdir", func() error { return unix.Mkdir(w.Dir+"/"+strconv.Itoa(w.Worker), 0o755) })
	for made := 0; made < releasesEach || time.Since(began) < releasesTime; time.Sleep(time.Millisecond) {
		if made < releasesEach && time.Since(began) >= due[made] {
			made++
			w.makeRelease(made)
		}
		w.findRelease(w.rand.IntN(w.Workers))
	}
}

func (w *worker) makeRelease(number int) {
	dir, start := strconv.Itoa(w.Worker)+"/", now()
	w.closeFile(w.openFile(dir+strconv.Itoa(number), unix.O_WRONLY|unix.O_CREAT))
	for _, name := range []string{releaseLog, "next"} {
		fd := w.openFile(dir+name, unix.O_WRONLY|unix.O_CREAT)
		w.writeAt(fd, int64(number-1), []byte{1})
		w.closeFile(fd)
	}
	w.must("rename", func() error { return unix.Rename(w.Dir+"/"+dir+"next", w.Dir+"/"+dir+latestRelease) })
	w.Releases = append(w.Releases, release{Owner: w.Worker, Number: number, Time: span{start, now()}})
}

// findRelease looks for the latest release of a process. If a name is missing, it finds none.
func (w *worker) findRelease(owner int) {
	dir := w.Dir + "/" + strconv.Itoa(owner) + "/"
	found := release{Owner: owner, Node: w.Node}
	var st unix.Stat_t
	var find func() error
	switch choice := w.rand.IntN(5); {
	case choice == 0:
		found.Way, find = "a listing", func() error {
			entries, err := os.ReadDir(dir)
			for _, e := range entries {
				number, _ := strconv.Atoi(e.Name()) // The other names count as 0.
				found.Number = max(found.Number, number)
			}
			return errnoIn(err)
		}
	case choice == 1:
		found.Way, find = "the search for a missing name", func() error {
			for {
				if err := unix.Stat(dir+strconv.Itoa(found.Number+1), &st); err != nil {
					return err
				}
				found.Number++
			}
		}
	case choice == 2 && !w.CachesNames:
		found.Way, find = "a stat", func() error {
			err := unix.Stat(dir+latestRelease, &st)
			found.Number = int(st.Size)
			return err
		}
	default:
		name := []string{releaseLog, latestRelease}[choice%2]
		found.Way, find = "a read of "+name, func() error {
			fd, err := w.openPath(dir+name, unix.O_RDONLY)
			if err == nil {
				found.Number = len(w.readAt(fd, 0, releasesEach))
				w.closeFile(fd)
			}
			return err
		}
	}
	var errno unix.Errno
	found.Time, errno = timed(find)
	w.expect(found.Way, errno, unix.ENOENT)
	w.Releases = append(w.Releases, found)
}

func errnoIn(err error) error {
	if failed, ok := err.(*os.PathError); ok {
		return failed.Err
	}
	return err
}

func checkReleases(h *history, _ []string, _ excuses) (faults []string) {
	for _, made := range h.Releases {
		if made.Way != "" {
			continue
		}
		for _, found := range h.Releases {
			if found.Way != "" && found.Owner == made.Owner && found.Time.Start > made.Time.End && found.Number < made.Number {
				faults = append(faults, fmt.Sprintf("on node %d, %s finds release %d of process %d, %v after release %d",
					found.Node, found.Way, found.Number, made.Owner, span{made.Time.End, found.Time.Start}.duration(), made.Number))
			}
		}
	}
	return faults
}

// pauseNodes pauses random mounts during the scene, each time for about the duration of a node's lease on a
// cached directory.
func pauseNodes(t task, m Mounts) error {
	random := rand.New(rand.NewPCG(t.Seed, t.Round))
	for began := time.Now(); time.Since(began) < releasesTime; {
		time.Sleep(time.Duration(random.Int64N(int64(time.Second))))
		if err := m.Pause(random.IntN(t.Nodes), time.Duration(random.Int64N(int64(time.Second)))); err != nil {
			return err
		}
	}
	return nil
}
