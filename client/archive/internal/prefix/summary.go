package prefix

import (
	"bytes"
	"cmp"
	"context"

	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/transfer"
	"strake/client/archive/internal/versions"
	"strake/client/dataset"
	"strake/internal/errs"
	"strake/internal/layout"
)

// Summarize returns the summary of a complete archive in the directory n.
func (p Prefix) Summarize(ctx context.Context, n layout.VolumeName, r repo.Record) (versions.Archive, error) {
	a := versions.Summarize(n.Volume, r.Stored(), r.Manifest)
	a.Key = r.Snapshot
	if a.Source != "" || a.Digest == "" {
		return a, nil
	}
	var err error
	a.Source, err = importedAs(ctx, &transfer.Reader{Repo: p.Repo(n), Image: r.Manifest.Images[0]}, a.Stored, a.WithoutID())
	if errs.KindOf(err).Retryable() || ctx.Err() != nil {
		return a, cmp.Or(err, ctx.Err())
	}
	return a, nil // Any other error either means that this is not a dataset, or will surface when the archive is read.
}

// importedAs returns the first of the candidates that is the name under which a dataset was imported, or
// "". The dataset's last block has that name in a field that is padded with zeros, and that follows a zero
// byte.
func importedAs(ctx context.Context, image *transfer.Reader, candidates ...string) (string, error) {
	if _, err := dataset.Open(ctx, image, dataset.Options{}); err != nil {
		return "", err
	}
	trailer := make([]byte, format.BlockBytes)
	if err := image.ReadAt(ctx, trailer, image.Size()-format.BlockBytes); err != nil {
		return "", err
	}
	for _, name := range candidates {
		field := make([]byte, 1+layout.MaxName+1)
		copy(field[1:], name)
		if bytes.Contains(trailer, field) {
			return name, nil
		}
	}
	return "", nil
}
