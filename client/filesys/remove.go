package filesys

import (
	"cmp"
	"context"
	"errors"
	"path"
	"strings"
	"syscall"

	"strake/client/internal/iofs"
)

// RemoveAll removes a path and everything below it, as os.RemoveAll does. It removes symbolic links
// instead of following them, and succeeds if the path does not exist. It removes all that it can,
// and returns the first error. Several nodes may call it for the same path at once.
//
// It refuses the top directory, and a path that ends in "." or "..", with EINVAL. It works by
// paths, so do not use it on a tree in which an untrusted user may replace a directory by a link.
func (f *FS) RemoveAll(ctx context.Context, name string) error {
	if name == "" {
		return nil
	}
	trimmed := strings.TrimRight(name, "/") // A slash would follow a link.
	if base := path.Base(trimmed); base == "." || base == ".." {
		return iofs.PathError("removeall", name, syscall.EINVAL)
	}
	return f.removeTree(ctx, trimmed)
}

func (f *FS) removeTree(ctx context.Context, name string) error {
	err := unlessGone(f.Remove(ctx, name))
	if err == nil {
		return nil
	}
	attr, statErr := f.walker.Stat(ctx, name, false)
	if statErr != nil {
		return unlessGone(iofs.PathError("remove", name, statErr))
	}
	if !fileInfo(name, attr).IsDir() {
		return err
	}
	children, err := f.ReadDir(ctx, name)
	first := unlessGone(err)
	for _, child := range children {
		first = cmp.Or(first, f.removeTree(ctx, name+"/"+child))
		if ctx.Err() != nil {
			break
		}
	}
	return cmp.Or(first, unlessGone(f.Remove(ctx, name)))
}

func unlessGone(err error) error {
	if errors.Is(err, syscall.ENOENT) {
		return nil
	}
	return err
}
