package dataset

import (
	"context"
	"errors"
	"math/rand/v2"

	"strake/client"
	"strake/client/dataset/internal/index"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// rewindAttempts bounds how often a rewind is tried if garbage collection takes the volume's lease in between.
const rewindAttempts = 3

// alignWithBase gives the volume the content of the base, if later imports have overwritten or
// removed some of its files. The new version then shares those files with the base. If the cell
// refuses, as it does until it is finalized, the import stores them again.
func (im *importer) alignWithBase(ctx context.Context, tag string) error {
	t, b := im.target, im.base
	if err := b.compare(ctx, t); err != nil {
		return err
	}
	for attempt := 0; attempt < rewindAttempts && b.needsRewind(ctx, t, tag); attempt++ {
		epoch := t.vol.Position().Epoch
		if err := t.vol.CloseContext(ctx); err != nil { // A volume with a writer cannot be rewound.
			return err
		}
		refusal := rewind(ctx, t.cell, b.tag.Name(), epoch)
		if err := t.reopen(ctx, im.o); err != nil {
			return err
		}
		if err := b.compare(ctx, t); err != nil {
			return err
		}
		if !errors.Is(refusal, errs.Busy) && !errors.Is(refusal, errs.LeaseHeld) {
			break
		}
	}
	return nil
}

func (b *base) needsRewind(ctx context.Context, t *target, tag string) bool {
	// Leave out the block in which the base's last file ends, because merely appending a file changes that
	// block.
	intact := b.shares(0, b.trailer.FilesEnd-blockSize)
	resumes := t.trailer.State != index.Complete && t.trailer.TagName() == tag
	if !b.inVolume || intact || resumes {
		return false
	}
	// If the base is a snapshot that no import took, it may contain writes by other programs. Do not rewind
	// to such a base, because inspect would then refuse the volume as modified.
	rewound := &target{cell: t.cell, vol: b.tag, trailer: b.trailer}
	return rewound.checkUnmodified(ctx) == nil
}

// rewind replaces a volume's content with a snapshot's, unless the volume has had a writer since epoch.
func rewind(ctx context.Context, cell *client.Cell, snapshot string, epoch uint64) error {
	n, err := layout.ParseVolumeNameIn(cell.Tenant(), snapshot)
	if err != nil {
		return err
	}
	request := &pb.RollbackVolumeRequest{Command: rand.Uint64() | 1, Tenant: n.Tenant, Volume: n.Volume, Snapshot: n.Snapshot, RewindEpoch: epoch}
	_, err = pb.NewMetaClient(cell.Internal().Leader()).RollbackVolume(ctx, request)
	return err
}

// reopen takes the lease of a closed target again, and finds out what the volume holds now.
func (t *target) reopen(ctx context.Context, o *ImportOptions) error {
	vol, err := t.cell.Open(ctx, t.vol.Name(), client.OpenOptions{Write: true, Force: o.Force, Class: o.Class})
	if err != nil {
		return err
	}
	t.vol = vol
	return t.inspect(ctx)
}
