package dataset

import (
	"cmp"
	"context"

	"strake/client/dataset/internal/index"
	"strake/internal/errs"
)

// copyInputs stores the entries of the inputs, and those of the base that remain.
func (im *importer) copyInputs(ctx context.Context, inputs []Input) error {
	if im.base != nil {
		if err := im.addBaseDirectories(ctx); err != nil {
			return err
		}
	}
	for _, in := range inputs {
		err := errs.Wrap(im.copyInput(ctx, in), "%s", in.label)
		if len(inputs) > 1 && !im.copier.failed { // One run finds all the bad archives.
			err = im.refused.add(err)
		}
		if err != nil {
			return err
		}
	}
	if err := im.storeUnpacked(ctx, 0); err != nil {
		return err
	}
	if err := im.copyHardLinks(ctx); err != nil {
		return err
	}
	if im.base != nil && (im.progress.Files > 0 || len(inputs) == 0) { // empty inputs are a mistake
		if err := im.addBaseFiles(ctx); err != nil {
			return err
		}
	}
	if im.progress.Files == 0 {
		return cmp.Or(im.refused.err(), im.errNoFiles())
	}
	err := im.copier.drain(ctx)
	for _, in := range inputs {
		if err == nil && in.remote != nil && im.refused.count == 0 {
			err = errs.Wrap(in.remote.CheckUnchanged(ctx), "%s", in.label)
		}
	}
	return err
}

func (im *importer) copyInput(ctx context.Context, in Input) error {
	under := joinName(im.o.Prefix, in.under)
	skip := func(name string, isDir bool) bool {
		return len(im.o.Exclude) > 0 && im.excludes(joinName(under, name), isDir, false)
	}
	im.exclude.beginInput(in.label)
	return in.each(ctx, im.o, skip, func(it item) error {
		isDir := it.Type() == index.TypeDir
		if isDir && cleanName(it.name) == "" {
			im.restrictTop(under, it.Mode)
		}
		switch {
		case isDir && it.name == "":
			return nil
		case it.single && it.name == in.under:
			return im.add(ctx, im.o.Prefix, it)
		}
		im.exclude.noteKept(it.name, isDir)
		return im.add(ctx, under, it)
	})
}

// restrictTop records the mode of a directory whose contents go into the dataset's directory top. If
// several go into one, it gets only the permissions that they all have, so that no file becomes less private.
func (im *importer) restrictTop(top string, mode int64) {
	if earlier, found := im.topModes[top]; found {
		mode &= earlier
	}
	im.topModes[top] = mode | 0o500 // An archive may give its root no permissions at all.
}

func (im *importer) errNoFiles() error {
	hint := "check the path, and that its file system is mounted"
	if im.result.ExcludedFromInputs > 0 && im.base != nil {
		hint = "check the patterns of --exclude; --remove leaves out files of the base alone"
	} else if im.result.Excluded > 0 {
		hint = "check the patterns of --exclude"
	} else if im.result.ExternalSymlinks > 0 {
		hint = "use --dereference to import the files that the symbolic links point to"
	}
	return errs.New(errs.InvalidArgument, "", "the sources contain no regular files").WithHint("%s", hint)
}
