package transfer

import (
	"context"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/checkpoint"
)

// SaveCheckpoint saves an archived checkpoint into a cell.
func SaveCheckpoint(ctx context.Context, r repo.Repo, m *format.Manifest, metadata []byte, cell *client.Cell,
	run string, o checkpoint.BeginOptions, class string, progress func(int64)) error {
	about := m.Checkpoint
	save, err := checkpoint.BeginWith(ctx, cell, run, about.Step, o)
	if err != nil {
		return err
	}
	for rank := 0; err == nil && rank < len(about.RankBytes); rank++ {
		if about.RankBytes[rank] > 0 {
			err = restoreRank(ctx, r, m.Images[rank+1], cell, save.ID(), rank, class, progress)
		}
	}
	if err == nil {
		_, err = save.Commit(ctx, about.RankBytes, metadata)
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), ReleaseTimeout)
		defer cancel()
		_ = save.Close(ctx) // err says why the restore failed
		_, _ = checkpoint.Prune(ctx, cell, run, 0)
	}
	return err
}

func restoreRank(ctx context.Context, r repo.Repo, image format.Image, cell *client.Cell, id string, rank int, class string, progress func(int64)) error {
	name, err := checkpoint.CreateRankVolume(ctx, cell, id, rank, image.Size)
	if err != nil {
		return err
	}
	vol, err := cell.Open(ctx, name, client.OpenOptions{Write: true, Class: class})
	if err != nil {
		return err
	}
	return CloseVolume(ctx, vol, Download(ctx, r, image, Strictly(r), vol, progress))
}

// ReadMetadata returns the metadata of an archived checkpoint.
func ReadMetadata(ctx context.Context, r repo.Repo, m *format.Manifest) ([]byte, error) {
	if m.Checkpoint.MetadataBytes > checkpoint.MaxMetadataBytes {
		return nil, format.Corrupt("its metadata is too large")
	}
	p := make([]byte, m.Checkpoint.MetadataBytes)
	return p, (&Reader{Repo: r, Image: m.Images[0]}).ReadBatch(ctx, []client.Range{{Offset: m.Checkpoint.MetadataOffset, Buf: p}})
}
