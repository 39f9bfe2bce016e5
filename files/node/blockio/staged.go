package blockio

import (
	"context"
	"syscall"

	"strake/files"
	"strake/files/node/volumes"
	"strake/internal/errs"
)

// Staged is data that is on a data volume, and belongs to no file yet. It lets small changes of many files share one large
// write and one flush. Blocks that no file takes are freed when the session ends.
type Staged struct {
	pool    *volumes.Pool
	Volume  *volumes.Volume
	Address files.Address
	Data    []byte
}

// Stage writes whole blocks to fresh addresses. The caller must call Release, and leave data unchanged until then.
func (b *IO) Stage(ctx context.Context, data []byte) (*Staged, error) {
	if len(data)%files.BlockSize != 0 {
		return nil, syscall.EINVAL
	}
	s := &Staged{pool: b.cfg.Volumes, Data: data}
	if len(data) == 0 {
		return s, nil
	}
	var err error
	s.Volume, s.Address, err = b.cfg.Volumes.Allocate(ctx, files.Blocks(uint64(len(data))))
	if err != nil {
		return nil, err
	}
	if err := s.Volume.Handle().WriteAt(ctx, data, s.Address.Offset()); err != nil {
		s.Release()
		return nil, err
	}
	return s, nil
}

// Release ends the use of the data. Files keep the blocks that they have taken.
func (s *Staged) Release() {
	if s.Volume != nil {
		s.pool.Release(s.Volume)
	}
}

// Use counts one more user of the volume. It fails if the data may be gone, because the session or the volume's writer has ended.
func (s *Staged) Use() error {
	usable := s.pool.Use(s.Volume)
	if !usable {
		return errs.New(errs.LeaseLost, "", "the node has lost data volume %d", s.Volume.Number())
	}
	return nil
}
