package doctor

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"strake/ctl/hostio"
	"strake/internal/errs"
)

// This file writes support bundles: archives of diagnostics that are safe to hand to others.
//
// Two things keep secrets out. Callers list what to collect, and list nothing that is meant to
// hold a secret. And everything, names and error messages included, passes through a Redactor, which
// catches secrets that have leaked into a log or a setting.

// itemTimeout bounds the collection of one item.
const itemTimeout = 30 * time.Second

// BundleItem is a file of a bundle. An item whose name ends in .json must be JSON, and is still valid JSON after
// redaction.
type BundleItem struct {
	Name    string
	Collect func(context.Context) ([]byte, error)
}

// FixedItem returns an item whose content is known.
func FixedItem(name string, content []byte) BundleItem {
	return BundleItem{name, func(context.Context) ([]byte, error) { return content, nil }}
}

// Bundle describes an archive.
type Bundle struct {
	Name     string // the name of the archive's top directory
	Version  string // this program's version
	Items    []BundleItem
	Redactor *Redactor
	Progress func(item string)
}

// BundleManifest is the file manifest.json.
type BundleManifest struct {
	Version string        `json:"strake"`
	Created time.Time     `json:"created"`
	Files   []string      `json:"files"`
	Missing []MissingItem `json:"missing"`
}

// MissingItem is an item that could not be collected.
type MissingItem struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// WriteBundle collects the items and writes them to w as a tar.gz. An item that fails or hangs is
// listed in the manifest. Errors: Unavailable if w fails, and those of ctx.
func WriteBundle(ctx context.Context, w io.Writer, b Bundle) (BundleManifest, error) {
	m := BundleManifest{Version: b.Version, Created: time.Now().UTC().Truncate(time.Second), Files: []string{}, Missing: []MissingItem{}}
	zipped := gzip.NewWriter(w)
	archive := tar.NewWriter(zipped)
	add := func(name string, content []byte) error {
		err := archive.WriteHeader(&tar.Header{Name: b.Name + "/" + name, Mode: 0o600, Size: int64(len(content)), ModTime: m.Created})
		if err == nil {
			_, err = archive.Write(content)
		}
		return errs.As(err, errs.Unavailable, "write the bundle")
	}
	for _, item := range b.Items {
		name := b.Redactor.Text(item.Name)
		b.Progress(name)
		content, err := b.collect(ctx, item)
		if ctx.Err() != nil {
			return m, context.Cause(ctx)
		} else if err != nil {
			m.Missing = append(m.Missing, MissingItem{name, b.Redactor.Text(err.Error())})
			continue
		}
		if err := add(name, content); err != nil {
			return m, err
		}
		m.Files = append(m.Files, name)
	}
	manifest, err := json.MarshalIndent(m, "", "  ")
	return m, errs.As(cmp.Or(err, add("manifest.json", append(manifest, '\n')), archive.Close(), zipped.Close()), errs.Unavailable, "write the bundle")
}

// collect returns an item's content without secrets.
func (b Bundle) collect(ctx context.Context, item BundleItem) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, itemTimeout, fmt.Errorf("no result within %v", itemTimeout))
	defer cancel()
	return hostio.Await(ctx, func() ([]byte, error) {
		content, err := item.Collect(ctx)
		switch {
		case err != nil:
			return nil, err
		case strings.HasSuffix(item.Name, ".json"):
			return b.Redactor.JSON(content)
		}
		return []byte(b.Redactor.Text(string(content))), nil
	})
}
