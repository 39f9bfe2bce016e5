package iofs

import (
	"io/fs"
	"path"
	"time"
)

// Tree is a tree of files. It gets only names that satisfy fs.ValidPath, and its errors need not
// repeat them.
type Tree interface {
	// Open follows symbolic links, and returns the result of NewFile or NewDir.
	Open(name string) (fs.File, error)
	// Stat describes a symbolic link itself unless follow is set.
	Stat(name string, follow bool) (fs.FileInfo, error)
	// ReadLink returns the target of a symbolic link, and syscall.EINVAL for anything else.
	ReadLink(name string) (string, error)
}

// New returns the fs.FS of a tree. It also implements fs.StatFS and fs.ReadLinkFS.
func New(tree Tree) fs.FS { return treeFS{tree} }

type treeFS struct{ tree Tree }

func (t treeFS) Open(name string) (fs.File, error) { return call("open", name, t.tree.Open) }

func (t treeFS) Stat(name string) (fs.FileInfo, error) {
	return call("stat", name, func(name string) (fs.FileInfo, error) { return t.tree.Stat(name, true) })
}

func (t treeFS) Lstat(name string) (fs.FileInfo, error) {
	return call("lstat", name, func(name string) (fs.FileInfo, error) { return t.tree.Stat(name, false) })
}

func (t treeFS) ReadLink(name string) (string, error) { return call("readlink", name, t.tree.ReadLink) }

// call runs an operation if its name is valid, and returns any error as an *fs.PathError.
func call[T any](op, name string, run func(string) (T, error)) (result T, err error) {
	if !fs.ValidPath(name) {
		return result, PathError(op, name, fs.ErrInvalid)
	}
	result, err = run(name)
	return result, PathError(op, name, err)
}

// PathError wraps err in an *fs.PathError. It returns nil if err is nil.
func PathError(op, name string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: name, Err: err}
}

// Info returns an fs.FileInfo with the last element of name. Its method Sys returns sys.
func Info(name string, size int64, mode fs.FileMode, modTime time.Time, sys any) fs.FileInfo {
	return info{path.Base(name), size, mode, modTime, sys}
}

type info struct {
	name    string
	size    int64
	mode    fs.FileMode
	modTime time.Time
	sys     any
}

func (i info) Name() string       { return i.name }
func (i info) Size() int64        { return i.size }
func (i info) Mode() fs.FileMode  { return i.mode }
func (i info) ModTime() time.Time { return i.modTime }
func (i info) IsDir() bool        { return i.mode.IsDir() }
func (i info) Sys() any           { return i.sys }
