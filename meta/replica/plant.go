package replica

import (
	"errors"
	"io"
	"slices"

	"strake/internal/errs"
)

// Plant initializes an empty directory for the only member of a group, with a state that covers the log up to index.
// opts needs ID, FS, Machine and Logger. After an error the caller must empty the directory.
func Plant(opts Options, index uint64, state io.WriterTo) (err error) {
	const firstTerm = 1
	opts.Timing = opts.Timing.withDefaults()
	opts.Logger = loggerOr(opts.Logger)
	opts.Fatal = func(error) {}
	used := func(name string) bool { return name != "lost+found" } // a fresh file system has this entry
	if names, err := opts.FS.List("."); err != nil || slices.ContainsFunc(names, used) {
		return errors.Join(err, errs.New(errs.Conflict, "initialize the directory", "it is not empty").WithHint("use an empty directory"))
	}
	d, err := openDisk(opts)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.close()) }()
	sink, err := d.snaps.Create(1, index, firstTerm, configurationOf([]string{opts.ID}), 1, nil)
	if err != nil {
		return err
	}
	if _, err := state.WriteTo(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return err
	}
	return d.guard.SetUint64([]byte("CurrentTerm"), firstTerm)
}
