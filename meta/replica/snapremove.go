package replica

import (
	"errors"
	"strings"
	"sync"
	"syscall"

	"strake/internal/vfs"
)

// snapShrink is how many bytes of an old snapshot are freed at once. The log's syncs wait while
// the file system frees and discards blocks: 100 ms for a snapshot of 4 million segments.
const snapShrink = 16 << 20

// remove removes a snapshot file. A large one is shrunk step by step first, unless a reader may still have
// it open or it has other hard links.
func (s *snapshots) remove(path string) error {
	info, err := s.fs.Stat(path)
	if err != nil {
		return err
	}
	if st, ok := info.Sys().(*syscall.Stat_t); info.Size() <= snapShrink || ok && st.Nlink > 1 {
		return s.fs.Remove(path)
	}
	// No reader opens the file under its temporary name, and the next start removes it after a crash.
	temp := strings.TrimSuffix(path, snapSuffix) + snapTemp
	if err := s.fs.Rename(path, temp); err != nil {
		return err
	}
	if err = s.fs.SyncDir(snapDir); err == nil && s.readers.Load() == 0 {
		err = s.shrink(temp, info.Size())
	}
	return errors.Join(err, s.fs.Remove(temp))
}

func (s *snapshots) shrink(path string, size int64) error {
	f, err := s.fs.Open(path)
	if err != nil {
		return err
	}
	for size -= snapShrink; size > 0 && err == nil; size -= snapShrink {
		if err = f.Truncate(size); err == nil {
			err = f.Sync()
		}
	}
	return errors.Join(err, f.Close())
}

// openRead opens a snapshot file, and counts it among the readers until it is closed.
func (s *snapshots) openRead(path string) (vfs.File, error) {
	s.readers.Add(1)
	closed := sync.OnceFunc(func() { s.readers.Add(-1) })
	f, err := s.fs.OpenRead(path)
	if err != nil {
		closed()
		return nil, err
	}
	return countedFile{f, closed}, nil
}

type countedFile struct {
	vfs.File
	closed func()
}

func (f countedFile) Close() error {
	defer f.closed()
	return f.File.Close()
}
