package dataset

import (
	"context"
	"io"
	"math"

	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/packed"
	"strake/internal/errs"
)

const (
	// parallelUnpacks is how many files are decompressed at once. It is a constant because it affects
	// where the files go, and so the version's digest.
	parallelUnpacks = 8
	// parallelLargeUnpacks takes its place if each file may need 2 GiB of memory.
	parallelLargeUnpacks = 2
	// spoolBytes limits the temporary space for each of those files.
	spoolBytes = 512 << 20
)

// unpacking is a compressed file that is queued to be stored.
type unpacking struct {
	item
	content *packed.Unpacked
}

func (o *ImportOptions) window() packed.Window {
	if o.LargeWindow {
		return packed.LargeWindow
	}
	return packed.DefaultWindow
}

// storedName returns the name that an item gets in the dataset. Decompression renames the links to
// compressed files too, because they would otherwise dangle.
func (im *importer) storedName(it item) string {
	if !im.o.Decompress || it.Type() == index.TypeDir {
		return it.name
	}
	if it.Type() != index.TypeFile {
		if _, compressed := packed.PlainName(it.Target + it.hardLink); !compressed || it.leavesDataset() {
			return it.name
		}
	}
	name, _ := packed.PlainName(it.name)
	return name
}

// followDecompressed makes a link lead to the decompressed form of its target.
func (im *importer) followDecompressed(it item) item {
	if im.o.Decompress && it.Type() != index.TypeFile && !it.leavesDataset() {
		it.name = im.storedName(it)
		it.Target, _ = packed.PlainName(it.Target)
		it.hardLink, _ = packed.PlainName(it.hardLink)
	}
	return it
}

// decompress starts to decompress a regular file. A later call, or storeUnpacked, stores it.
func (im *importer) decompress(ctx context.Context, it item) error {
	if it.readAt == nil { // An archive's member can be read only once, and only now.
		content := packed.Unpack(ctx, func(context.Context) io.Reader { return it.stream }, im.o.window(), im.o.TempDir, math.MaxInt64)
		return im.store(ctx, unpacking{it, content})
	}
	im.unpacking = append(im.unpacking, unpacking{it, packed.Unpack(ctx, it.reader, im.o.window(), im.o.TempDir, spoolBytes)})
	if im.o.LargeWindow {
		return im.storeUnpacked(ctx, parallelLargeUnpacks-1)
	}
	return im.storeUnpacked(ctx, parallelUnpacks-1)
}

// storeUnpacked stores the oldest files that are being decompressed, until only keep are left.
func (im *importer) storeUnpacked(ctx context.Context, keep int) error {
	for len(im.unpacking) > keep {
		oldest := im.unpacking[0]
		im.unpacking = im.unpacking[1:]
		if err := im.store(ctx, oldest); err != nil {
			return err
		}
	}
	return nil
}

func (im *importer) store(ctx context.Context, u unpacking) error {
	defer u.content.Close()
	stream, size, err := u.content.Open(ctx)
	if err != nil {
		return im.refused.add(errs.Wrap(err, "decompress %s", quote(u.name)))
	}
	im.result.DecompressedFiles++
	return im.record(ctx, item{name: im.storedName(u.item), Value: index.Value{Mode: u.Mode, Time: u.Time, Size: size}, stream: stream})
}
