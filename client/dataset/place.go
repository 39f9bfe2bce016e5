package dataset

import (
	"context"

	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/tarfmt"
	"strake/internal/errs"
)

const (
	// maxFileBytes keeps offsets far from overflow. No volume is this large.
	maxFileBytes = 1 << 56
	// hardLinkMark is the first byte of a hard link's value among the sorted entries. No index value starts
	// with this byte. The key is the link's target, so that the link sorts next to its target.
	hardLinkMark = 0
)

// add checks a member of an input, copies its data and records its entry.
func (im *importer) add(ctx context.Context, under string, it item) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	it.name = joinName(under, it.name)
	stored := im.storedName(it)
	isDir := it.Type() == index.TypeDir
	if it.fromBase && im.exclude.remove.Match(it.name, isDir) {
		return nil
	}
	if im.excludes(it.name, isDir, it.fromBase) || stored != it.name && im.excludes(stored, false, it.fromBase) {
		return nil
	}
	it = im.followDecompressed(it)
	if it.special {
		im.result.Skipped++
		return nil
	}
	if it.name == "" && isDir {
		return nil
	}
	if err := checkName(stored); err != nil {
		return err
	}
	im.count++
	if im.count > MaxEntries {
		return errs.New(errs.TooLarge, "", "a dataset holds at most %d entries", MaxEntries).WithHint("split it into several datasets")
	}
	it.Time = min(max(it.Time, 0), tarfmt.MaxNumber)
	switch {
	case im.o.Parquet && it.concernsParquet():
		return im.convert(ctx, it)
	case im.o.refusesParquet() && !it.fromBase && it.concernsParquet(): // checkSources cannot see into archives.
		return im.refused.add(errNeedsParquet(it.name))
	}
	if it.hardLink != "" {
		target := joinName(under, it.hardLink)
		if err := checkName(target); err != nil {
			return err
		}
		if im.exclude.match(target, false, false) {
			return errs.New(errs.InvalidArgument, "", "%s is a hard link to %s, which is excluded", quote(it.name), quote(target)).
				WithHint("exclude both or neither, or create the archive with `tar --hard-dereference`")
		}
		im.hardLinks++
		return im.entries.Add(target, append([]byte{hardLinkMark}, it.name...))
	}
	if stored != it.name {
		return im.decompress(ctx, it)
	}
	if err := im.record(ctx, it); err != nil {
		return err
	}
	return im.noteLink(under, it)
}

// excludes reports whether an entry is left out, and counts it if so.
func (im *importer) excludes(name string, isDir, fromBase bool) bool {
	if !im.exclude.match(name, isDir, fromBase) {
		return false
	}
	im.result.Excluded++
	if !fromBase {
		im.result.ExcludedFromInputs++
	}
	return true
}

func joinName(dir, name string) string {
	if dir != "" {
		name = dir + "/" + name
	}
	return cleanName(name)
}

func (im *importer) record(ctx context.Context, it item) (err error) {
	key := it.name
	switch it.Type() {
	case index.TypeDir:
		key += "/"
	case index.TypeSymlink:
		err = errs.Wrap(checkText("link target", it.Target), "%s", quote(it.name))
		if it.leavesDataset() {
			im.result.ExternalSymlinks++
		}
	default:
		it.Offset, err = im.copyFile(ctx, it)
	}
	if err != nil {
		return err
	}
	var value [48]byte
	return im.entries.Add(key, it.Append(value[:0]))
}

// copyFile writes a regular file's member, and returns the offset of its data. A file keeps
// its place if its name and size are unchanged; earlier tags keep the old content.
func (im *importer) copyFile(ctx context.Context, it item) (offset int64, _ error) {
	if it.Size > maxFileBytes {
		return 0, errs.New(errs.TooLarge, "", "%s claims to have %d bytes", quote(it.name), it.Size)
	}
	im.header = tarHeader(it.name, it.Value).Append(im.header[:0])
	old, found, err := im.previous.Find(ctx, im.previous.trailer.Files, it.name)
	if err != nil {
		return 0, err
	}
	var observe observer
	if im.indexer != nil {
		if observe, err = im.indexer.add(ctx, it); err != nil {
			return 0, err
		}
	}
	im.progress.Files++
	im.report(PhaseCopy)
	l, offset := inPlace, old.Offset
	if found && old.Size == it.Size {
		im.result.KeptFiles++
		if it.inVolume && it.Offset == offset {
			l = observing
		}
		if im.result.Resumed && it.matches != nil {
			it = im.preferStored(it, offset)
		}
	} else {
		l, offset = appending, im.end+int64(len(im.header))
		im.end = offset + tarfmt.Round(it.Size)
		if err := im.target.reserve(ctx, im.end); err != nil {
			return 0, err
		}
	}
	compare := im.changes.add(ctx, it, offset)
	if l == observing && observe == nil {
		return offset, nil
	}
	if err := im.copier.put(ctx, l, offset-int64(len(im.header)), im.header); err != nil {
		return 0, err
	}
	if l == appending {
		im.copier.open[l].filesEnd = im.end
	}
	if err := im.copier.putData(ctx, l, offset, it, observe, compare); err != nil {
		return 0, err
	}
	return offset, im.copier.putZeros(ctx, l, offset+it.Size, tarfmt.Round(it.Size)-it.Size)
}

// copyHardLinks stores each hard link of a tar input as a copy of its target, so that a
// later version can remove either one.
func (im *importer) copyHardLinks(ctx context.Context) error {
	if im.hardLinks == 0 || im.refused.count > 0 { // A refused file may be a link's target.
		return nil
	}
	copies := im.o.newSorter()
	defer copies.Close()
	var target, targetValue []byte
	err := im.entries.Each(func(key, value []byte) error {
		switch {
		case value[0] != hardLinkMark:
			target, targetValue = append(target[:0], key...), append(targetValue[:0], value...)
			return nil
		case string(key) != string(target):
			return errs.New(errs.InvalidArgument, "", "%s is a hard link to %s, which is not an earlier file of the archive",
				quote(string(value[1:])), quote(string(key))).WithHint("create the archive with `tar --hard-dereference`")
		}
		return copies.Add(string(value[1:]), targetValue)
	})
	if err == nil {
		err = im.copier.drain(ctx) // the targets must be readable
	}
	if err != nil {
		return err
	}
	return copies.Each(func(name, value []byte) error {
		v, err := index.DecodeValue(value)
		if err != nil {
			return err
		}
		return im.record(ctx, item{name: string(name), Value: v, readAt: func(ctx context.Context, p []byte, offset int64) error {
			return readAt(ctx, im.target.vol, p, v.Offset+offset)
		}})
	})
}
