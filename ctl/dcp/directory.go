package dcp

import (
	"bufio"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"strake/internal/errnos"
	"strake/internal/errs"
)

const (
	metadataFile = ".metadata"
	// partial is the suffix of a file's name until the export is complete.
	partial    = ".strake-partial"
	writeBytes = 1 << 20
)

// directory is the target of an export. It is locked against other exports.
type directory struct {
	*os.File
	mode os.FileMode // the mode for new files and directories
}

func openDirectory(path string, private bool) (d directory, err error) {
	d.mode = 0o777
	if private {
		d.mode = 0o700
	}
	if err = os.MkdirAll(path, d.mode); err == nil {
		d.File, err = os.Open(path)
	}
	if err != nil {
		return d, fileError(err)
	}
	// Some network file systems cannot lock a directory, which is no reason to fail.
	if errors.Is(unix.Flock(int(d.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK) {
		return d, errors.Join(errs.New(errs.Busy, "", "another export is writing to %s", path), d.Close())
	}
	names, err := d.Readdirnames(0)
	foreign := slices.IndexFunc(names, func(name string) bool { return !strings.HasSuffix(name, partial) && name != "lost+found" })
	err = fileError(err)
	if foreign >= 0 {
		err = errs.New(errs.AlreadyExists, "", "%s is not empty: it has %s", path, names[foreign]).WithHint("name a new or empty directory")
	}
	if err != nil {
		return d, errors.Join(err, d.Close())
	}
	return d, nil
}

// write stores a file durably under a temporary name.
func (d directory) write(name string, content func(io.Writer) error) error {
	path := filepath.Join(d.Name(), name+partial)
	_ = os.Remove(path) // a file left by an interrupted export may have another mode
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, d.mode&0o666)
	if err != nil {
		return fileError(err)
	}
	w := bufio.NewWriterSize(f, writeBytes)
	if err = content(w); err == nil {
		err = w.Flush()
	}
	if err == nil {
		err = f.Sync()
	}
	return fileError(errors.Join(err, f.Close()))
}

// complete renames the data files to their final names, and then the one that makes the export whole.
func (d directory) complete(files []string, last string) error {
	for _, names := range [][]string{files, {last}} {
		for _, name := range names {
			if err := os.Rename(filepath.Join(d.Name(), name+partial), filepath.Join(d.Name(), name)); err != nil {
				return fileError(err)
			}
		}
		if err := d.Sync(); err != nil && !errors.Is(err, unix.EINVAL) { // not every file system syncs directories
			return fileError(err)
		}
	}
	return nil
}

// close deletes the partial files of this export and of earlier ones. If that fails, the next export tries
// again.
func (d directory) close() {
	entries, _ := os.ReadDir(d.Name())
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), partial) {
			_ = os.Remove(filepath.Join(d.Name(), e.Name()))
		}
	}
	_ = d.Close()
}

// fileError gives an error of the local file system its kind.
func fileError(err error) error {
	switch {
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return errs.As(err, errs.NoSpace, "write the directory")
	case errnos.DeniedByOS(err), errors.Is(err, unix.EROFS):
		return errs.As(err, errs.PermissionDenied, "write the directory")
	case errors.Is(err, unix.ENOTDIR):
		return errs.As(err, errs.InvalidArgument, "write the directory")
	}
	return err
}
