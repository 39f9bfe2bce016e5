package admin

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"hash"
	"io"
	"time"

	"strake/internal/errs"
	"strake/proto/pb"
)

// backupTimeout bounds the transfer of a backup.
const backupTimeout = 10 * time.Minute

// Backup writes a complete, consistent backup of the cell's metadata and returns its
// length in bytes. The output is verified against its trailing checksum; if Backup
// returns an error, discard the output. Volume data is not included.
func (c *Client) Backup(ctx context.Context, to io.Writer) (n int64, err error) {
	defer c.session.BeginWait("back up the metadata", "the metadata leader is sending its state")()
	w := &checksumWriter{to: to, sum: sha256.New()}
	err = c.session.Meta.DoWithin(ctx, backupTimeout, func(ctx context.Context, m pb.MetaClient) error {
		if w.n > 0 {
			return errs.New(errs.Conflict, "", "the leader was lost after %d bytes", w.n).WithHint("try again")
		}
		parts, err := m.Backup(ctx, &pb.BackupRequest{})
		if err != nil {
			return err
		}
		for {
			part, err := parts.Recv()
			if errors.Is(err, io.EOF) {
				return nil
			}
			if err != nil {
				return err
			}
			if err := w.write(part.Data); err != nil {
				return errs.As(err, errs.NoSpace, "write the backup")
			}
		}
	})
	if err == nil {
		err = w.end()
	}
	return w.n, errs.Wrap(err, "back up the metadata")
}

// checksumWriter passes bytes on, and checks that the last 32 are the SHA-256 of the
// others.
type checksumWriter struct {
	to   io.Writer
	n    int64
	held []byte // the last bytes received, up to 32, which may be the checksum
	sum  hash.Hash
}

func (w *checksumWriter) write(p []byte) error {
	if _, err := w.to.Write(p); err != nil {
		return err
	}
	w.n += int64(len(p))
	w.held = append(w.held, p...)
	if over := len(w.held) - sha256.Size; over > 0 {
		w.sum.Write(w.held[:over])
		w.held = append(w.held[:0], w.held[over:]...)
	}
	return nil
}

func (w *checksumWriter) end() error {
	if !bytes.Equal(w.held, w.sum.Sum(nil)) {
		return errs.New(errs.Corrupt, "", "the received backup does not match its checksum").WithHint("try again")
	}
	return nil
}
