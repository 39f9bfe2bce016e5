package worker

import (
	"context"
	"errors"
	"io/fs"
	"strconv"
	"time"

	"strake/internal/errs"
	"strake/internal/vfs"
)

// readDisk measures the raw disk's throughput as a ceiling for a read case: direct reads of the same
// size, depth and order from one file as large as the working set. The file stays in dir for
// the next run.
func readDisk(ctx context.Context, dir string, j Job) (*Measurement, error) {
	f, err := ceilingFile(ctx, dir, j.Size)
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "write a file for the disk's ceiling")
	}
	defer f.Close()
	engine, err := vfs.NewEngine(vfs.EngineAuto)
	if err != nil {
		return nil, err
	}
	l := &load{job: j, content: newContent()}
	l.allocate()
	r := NewRecorder(j.Seconds)
	r.Start()
	sched, ended := newSchedule(r.begin, j.Seconds, 0, 0), make(chan error, j.Case.Depth)
	for n := range j.Case.Depth {
		s := &diskSlot{slotLoad: l.slot(r, n), engine: engine, sched: sched, ended: ended}
		s.read.File, s.read.Done = f, s.done
		s.submit()
	}
	for range j.Case.Depth {
		err = errors.Join(err, <-ended)
	}
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "read the disk for a ceiling")
	}
	t, err := r.Measurement()
	return &t, err
}

// diskSlot keeps one read in flight. Each completion submits the next, so it needs no goroutine.
type diskSlot struct {
	*slotLoad
	engine *vfs.Engine
	sched  *schedule
	ended  chan<- error
	read   vfs.Read
	began  time.Time
}

func (s *diskSlot) submit() {
	if _, ok := s.sched.take(); !ok {
		s.ended <- nil
		return
	}
	s.read.Off, s.read.Buf = s.nextRange()
	s.began = time.Now()
	s.engine.Submit(&s.read)
}

func (s *diskSlot) done(n int, err error) (then func()) {
	if err != nil {
		s.ended <- err
		return nil
	}
	s.recorder.Add(s.began, n)
	s.submit()
	return nil
}

// ceilingFile opens the file of that size in dir, and writes it first if it does not exist.
func ceilingFile(ctx context.Context, dir string, size int64) (vfs.File, error) {
	fsys, err := vfs.NewOS(dir)
	if err != nil {
		return nil, err
	}
	name := "disk-read-" + strconv.FormatInt(size, 10)
	f, err := fsys.Create(name)
	if errors.Is(err, fs.ErrExist) {
		return fsys.Open(name)
	}
	if err != nil {
		return nil, err
	}
	p, data := vfs.AlignedBytes(BodyBytes), newContent()
	data.fill(p, 0, 1)
	for off := int64(0); off < size && err == nil; off += BodyBytes {
		data.stamp(p, off, 1)
		_, err = f.WriteDirect(p, off, false)
		err = errors.Join(err, ctx.Err())
	}
	if err = errors.Join(err, f.Sync()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
