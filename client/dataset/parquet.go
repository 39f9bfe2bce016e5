package dataset

import (
	"context"
	"errors"
	"io"
	"path"
	"slices"

	"strake/client/dataset/internal/extsort"
	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/packed"
	"strake/client/dataset/internal/parquet"
	"strake/client/dataset/internal/scan"
	"strake/internal/errs"
)

// This file brings Parquet files into an import. Unlike a compressed file's, their names in the
// dataset depend on their content.

// concernsParquet reports whether an entry is a Parquet file, or a link to one within the dataset.
func (it item) concernsParquet() bool {
	if it.Type() == index.TypeFile {
		return parquet.Match(it.name)
	}
	if it.Type() == index.TypeDir || it.leavesDataset() || scan.IsHidden(it.name) {
		return false
	}
	return parquet.Match(it.name) || parquet.Match(path.Base(it.Target+it.hardLink))
}

// refusesParquet reports whether the Parquet files of the inputs are a mistake, because the index would pass them over.
func (o *ImportOptions) refusesParquet() bool { return o.Index && !o.Parquet && !o.KeepParquet }

func errNeedsParquet(name string) error {
	return errs.New(errs.InvalidArgument, "", "%s is a Parquet file, whose rows are samples only with --parquet", quote(name)).
		WithHint("add --parquet to convert such files, or --parquet=false to store them as they are, without samples")
}

func errParquetInShard(name string) error {
	return errs.New(errs.InvalidArgument, "", "%s has Parquet files, each of which would be one sample, because a tar file is stored whole", quote(name)).
		WithHint("to convert their rows, unpack it or pass it on standard input, with --parquet; --parquet=false stores it as a shard")
}

// convert starts to convert an entry that concerns Parquet. A later call, or storeUnpacked, stores it.
func (im *importer) convert(ctx context.Context, it item) error {
	switch {
	case it.Type() != index.TypeFile:
		return im.refused.add(errs.New(errs.InvalidArgument, "", "%s is a link to a Parquet file, which --parquet renames", quote(it.name)).
			WithHint("leave the link out with --exclude; to keep its name instead, exclude its target and add --dereference"))
	case it.fromBase && im.replacedParquet[it.name]:
		return nil
	case it.readAt != nil:
		return im.convertFile(ctx, it)
	}
	// An archive's member can be read only once, and a Parquet file is read from its end.
	spool, err := extsort.TempFile(im.o.TempDir)
	if err != nil {
		return packed.TempFileError(err)
	}
	defer spool.Close()
	if _, err := io.Copy(spool, it.stream); err != nil {
		return packed.TempFileError(err)
	}
	it.readAt = func(_ context.Context, p []byte, offset int64) error {
		_, err := spool.ReadAt(p, offset)
		return packed.TempFileError(err)
	}
	if err := im.convertFile(ctx, it); err != nil {
		return err
	}
	return im.storeUnpacked(ctx, 0)
}

func (im *importer) convertFile(ctx context.Context, it item) error {
	file, err := parquet.Open(ctx, it.readAt, it.Size, im.o.Columns)
	if err != nil {
		return im.refused.add(errs.Wrap(err, "convert %s", quote(it.name)))
	}
	stored := parquet.Rename(it.name, file.Suffix())
	if im.excludes(stored, false, it.fromBase) {
		return nil
	}
	if im.base != nil && !it.fromBase {
		if err := im.replaceInBase(ctx, it.name, stored); err != nil {
			return im.refused.add(err)
		}
	}
	content := packed.Unpack(ctx, file.Convert, im.o.TempDir, spoolBytes)
	return im.enqueue(ctx, unpacking{item: it, stored: stored, verb: "convert", count: &im.result.ConvertedFiles, content: content})
}

// replaceInBase makes an input's Parquet file replace the base's file of the same name. It refuses
// the file if the base seems to have its rows in the other form, which a job would go on reading.
func (im *importer) replaceInBase(ctx context.Context, name, stored string) error {
	var inBase []string
	for _, candidate := range append(convertedNames(name), name) {
		switch _, err := im.base.Lookup(ctx, candidate); {
		case err == nil && !im.exclude.remove.Match(candidate, false):
			inBase = append(inBase, candidate)
		case err != nil && !errors.Is(err, ErrNoEntry):
			return err
		}
	}
	switch {
	case slices.Contains(inBase, name):
		im.replacedParquet[name] = true
	case len(inBase) == 1 && inBase[0] != stored && im.base.trailer.Options.Parquet:
		return errs.New(errs.InvalidArgument, "", "%s becomes %s, and would not replace %s of the base", quote(name), quote(stored), quote(inBase[0])).
			WithHint("drop the base's file with --remove, or select the same --columns as before")
	}
	return nil
}

// convertedNames returns the names that a Parquet file may get.
func convertedNames(name string) []string {
	return []string{parquet.Rename(name, parquet.LinesSuffix), parquet.Rename(name, parquet.ShardSuffix)}
}

// renamedHint returns what to add to the hint for a pattern that has matched no file of a dataset.
func renamedHint(pattern string) string {
	if !parquet.Match(pattern) {
		return ""
	}
	return "; --parquet has renamed its files to *" + parquet.LinesSuffix + " or *" + parquet.ShardSuffix
}
