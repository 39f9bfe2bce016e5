package store

import (
	"errors"
	"io/fs"

	"strake/chunkd/store/internal/device"
	"strake/internal/errs"
	"strake/internal/layout"
)

// NewTrial creates a file of size bytes, a multiple of 4 KiB, and fills it so that later writes
// need no allocation. It stops early when enough returns true, but writes at least 4 KiB. It leaves
// as much space free as a rebuild must (layout.ForUpkeep). Errors: NoSpace, Unavailable.
func (s *Store) NewTrial(size int64, enough func() bool) (*Trial, error) {
	disk, err := s.data.Usage()
	if err != nil {
		return nil, device.Wrap(err, "make a trial file")
	}
	if free := s.table.Account().Free(disk.Free, s.table.Account()) - int64(layout.ForUpkeep.Kept(disk.Total)); size > free {
		return nil, errs.New(errs.NoSpace, "make a trial file", "%s are wanted, %s are free", layout.SizeText(uint64(size)), layout.SizeText(uint64(max(0, free))))
	}
	s.trials.Lock() // held across the I/O, because all trials use the same file name
	defer s.trials.Unlock()
	if err := s.data.Remove(device.TrialFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, device.Wrap(err, "make a trial file")
	}
	f, err := s.data.Create(device.TrialFile)
	if err != nil {
		return nil, device.Wrap(err, "make a trial file")
	}
	if err := s.data.Remove(device.TrialFile); err != nil {
		return nil, device.Wrap(errors.Join(err, f.Close()), "make a trial file")
	}
	t, err := device.NewTrial(f, size, enough)
	return t, device.Wrap(err, "make a trial file")
}
