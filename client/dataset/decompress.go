package dataset

import (
	"context"
	"io"
	"math"

	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/packed"
)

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
	u := unpacking{item: it, stored: im.storedName(it), verb: "decompress", count: &im.result.DecompressedFiles}
	if it.readAt == nil { // An archive's member can be read only once, and only now.
		once := func(context.Context) io.Reader { return it.stream }
		u.content = packed.Unpack(ctx, packed.Decompressor(once, im.o.window()), im.o.TempDir, math.MaxInt64)
		return im.store(ctx, u)
	}
	u.content = packed.Unpack(ctx, packed.Decompressor(it.reader, im.o.window()), im.o.TempDir, spoolBytes)
	return im.enqueue(ctx, u)
}
