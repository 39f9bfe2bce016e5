package filesystems

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/files"
	"strake/files/node"
	"strake/files/paths"
	"strake/internal/errs"
	"strake/node/agent/cache"
	"strake/node/agent/cached"
	wire "strake/proto/agent"
)

const (
	// One step of a prefetch scans for files for scanTime, or fetches stepRuns runs. The caller shows the progress
	// between steps.
	scanTime = 500 * time.Millisecond
	stepRuns = 16
	// maxPieces bounds the memory of a prefetch. It counts the extents of its files.
	maxPieces = 1 << 20
)

// Reserve checks that some slots fit into the node cache, and may pin them under a name.
type Reserve func(name string, keys []cache.Key) error

// Prefetch copies the files below a path into the node cache. It first finds all their blocks, and then fetches those in a random
// order. It is safe for concurrent use.
type Prefetch struct {
	walker  paths.Walker
	data    *Data
	reserve Reserve
	release func()

	mu       sync.Mutex // guards all below
	progress wire.Prefetching
	pending  []pendingPath // the paths that have yet to be scanned
	pieces   []node.Stored // found so far by the scan
	runs     []dataRun     // after the scan, those that have yet to be fetched
}

// dataRun is a run in one of the data volumes.
type dataRun struct {
	windows cached.Run
	volume  files.VolumeNumber
	flushed files.Position // a position after all writes to the windows
}

// pendingPath is a file, a link, or the entries of a directory that follow a given name.
type pendingPath struct {
	path      string
	directory bool
	after     string
}

// PinName returns the name under which the cache lists a path of a file system.
func PinName(fileSystem, within string) string {
	return strings.TrimSuffix(fileSystem+path.Clean("/"+within), "/")
}

// BeginPrefetch returns the prefetch of a path, which the caller must close. The pool must have a cache.
func (p *Pool) BeginPrefetch(ctx context.Context, c Caller, r Path, reserve Reserve) (job *Prefetch, err error) {
	err = p.walk(ctx, c, "prefetch", r, func(s *shared, w paths.Walker) error {
		if w.FS.Cache() {
			return errs.New(errs.InvalidArgument, "", "the file system is a cache itself, and the node cache does not keep its files")
		}
		a, err := w.Stat(ctx, string(r.Path), true)
		if err != nil {
			return err
		}
		job = &Prefetch{walker: w, data: s.data, reserve: reserve, release: func() { p.release(s) }}
		job.progress = wire.Prefetching{Name: PinName(w.FS.Name().In(c.Cell.Tenant()), string(r.Path)), Scanning: true}
		job.pending = []pendingPath{{path: string(r.Path), directory: a.Mode&syscall.S_IFMT == syscall.S_IFDIR}}
		p.mu.Lock()
		defer p.mu.Unlock()
		s.users++
		return nil
	})
	return job, err
}

// Close implements io.Closer.
func (j *Prefetch) Close() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.progress.Done = true
	j.release()
	return nil
}

// Step does the next part of the work, and returns the progress so far.
func (j *Prefetch) Step(ctx context.Context) (_ wire.Prefetching, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case j.progress.Done:
	case len(j.pending) > 0:
		err = j.scan(ctx)
	case j.progress.Scanning:
		err = j.plan(ctx)
	default:
		err = j.fetch(ctx)
	}
	if errors.Is(err, files.ErrHole) {
		err = errs.New(errs.Conflict, "", "a file was changed or removed meanwhile").WithHint("run the prefetch again; it skips what is cached")
	}
	return j.progress, typed(err, "prefetch "+j.progress.Name)
}

// scan processes pending paths for scanTime. It skips those that no longer exist, and links that leave the file system.
func (j *Prefetch) scan(ctx context.Context) error {
	for began := time.Now(); len(j.pending) > 0 && time.Since(began) < scanTime; {
		next := j.pending[len(j.pending)-1]
		var found []pendingPath
		var err error
		if next.directory {
			found, err = j.list(ctx, next)
		} else {
			err = j.addFile(ctx, next.path)
		}
		switch err {
		case nil, syscall.ENOENT, syscall.ENOTDIR, syscall.ESTALE, syscall.EXDEV, syscall.ELOOP:
			j.pending = append(j.pending[:len(j.pending)-1], found...)
		default:
			return typed(err, next.path)
		}
	}
	return nil
}

// list returns one page of a directory's entries, and the rest of the directory if it has more.
func (j *Prefetch) list(ctx context.Context, dir pendingPath) (found []pendingPath, _ error) {
	page, more, err := j.walker.List(ctx, dir.path, dir.after)
	if more {
		found = append(found, pendingPath{dir.path, true, page[len(page)-1].Name})
	}
	for _, e := range page {
		found = append(found, pendingPath{path: dir.path + "/" + e.Name, directory: e.Mode&syscall.S_IFMT == syscall.S_IFDIR})
	}
	return found, err
}

// addFile records the blocks of a file. It follows symbolic links, because a model hub's cache names its files with
// links.
func (j *Prefetch) addFile(ctx context.Context, name string) error {
	a, err := j.walker.Stat(ctx, name, true)
	if err != nil || a.Mode&syscall.S_IFMT != syscall.S_IFREG {
		return err
	}
	h, err := j.walker.OpenExisting(ctx, a, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer h.Close(ctx)
	stored := h.Stored()
	if len(j.pieces)+len(stored) > maxPieces {
		return errs.New(errs.TooLarge, "", "the files are stored in more than %d pieces", maxPieces).WithHint("prefetch one subdirectory at a time")
	}
	j.pieces = append(j.pieces, stored...)
	j.progress.Files++
	return nil
}

// plan ends the scan, and reserves room for what it has found.
func (j *Prefetch) plan(ctx context.Context) error {
	j.pieces = joined(j.pieces)
	var keys []cache.Key
	var total int64
	for _, piece := range j.pieces {
		total += piece.Length
		err := j.data.with(ctx, piece.Volume, func(v *cached.Volume) (err error) {
			keys, err = v.AppendKeys(ctx, keys, cached.Window{Offset: piece.Offset, End: piece.Offset + piece.Length})
			return err
		})
		if err != nil {
			return err
		}
	}
	if err := j.reserve(j.progress.Name, keys); err != nil {
		return err
	}
	j.progress.TotalBytes, j.progress.Scanning = total, false
	j.runs, j.pieces = cached.Shuffled(runsOf(j.pieces)), nil
	return nil
}

// joined sorts pieces, and joins those that touch or overlap.
func joined(pieces []node.Stored) (list []node.Stored) {
	slices.SortFunc(pieces, func(a, b node.Stored) int {
		return cmp.Or(cmp.Compare(a.Volume, b.Volume), cmp.Compare(a.Offset, b.Offset))
	})
	for _, piece := range pieces {
		if len(list) == 0 || list[len(list)-1].Volume != piece.Volume || list[len(list)-1].Offset+list[len(list)-1].Length < piece.Offset {
			list = append(list, piece)
			continue
		}
		last := &list[len(list)-1]
		last.Length = max(last.Length, piece.Offset+piece.Length-last.Offset)
		if last.Flushed.Before(piece.Flushed) {
			last.Flushed = piece.Flushed
		}
	}
	return list
}

// runsOf cuts sorted pieces into runs.
func runsOf(pieces []node.Stored) (runs []dataRun) {
	for len(pieces) > 0 {
		volume := pieces[0].Volume
		var windows []cached.Window
		var flushed files.Position
		for ; len(pieces) > 0 && pieces[0].Volume == volume; pieces = pieces[1:] {
			piece := pieces[0]
			windows = append(windows, cached.Window{Offset: piece.Offset, End: piece.Offset + piece.Length})
			if flushed.Before(piece.Flushed) {
				flushed = piece.Flushed
			}
		}
		for _, run := range cached.Runs(windows) {
			runs = append(runs, dataRun{run, volume, flushed})
		}
	}
	return runs
}

// fetch fetches the next stepRuns runs. If one fails, the next step repeats them all.
func (j *Prefetch) fetch(ctx context.Context) error {
	results := make([]wire.Prefetched, min(stepRuns, len(j.runs)))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(cached.RunsInFlight)
	for i := range results {
		group.Go(func() (err error) {
			results[i], err = j.fetchRun(ctx, j.runs[i])
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for _, done := range results {
		j.progress.CachedBytes += done.CachedBytes
		j.progress.FetchedBytes += done.FetchedBytes
	}
	j.runs = j.runs[len(results):]
	j.progress.Done = len(j.runs) == 0
	return nil
}

func (j *Prefetch) fetchRun(ctx context.Context, run dataRun) (done wire.Prefetched, err error) {
	err = j.data.with(ctx, run.volume, func(v *cached.Volume) error {
		err := catchUp(ctx, v, run.flushed)
		if err == nil {
			done, err = v.Fill(ctx, "", run.windows)
		}
		return err
	})
	return done, err
}
