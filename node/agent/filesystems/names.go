package filesystems

import (
	"cmp"
	"context"
	"strings"
	"syscall"

	"strake/files/node"
	"strake/files/paths"
	"strake/internal/errnos"
	"strake/internal/errs"
)

// Path names a path in a file system. Paths are bytes, which JSON encodes in base64.
type Path struct {
	Name  string `json:"name"`
	Path  []byte `json:"path"`
	Class string `json:"class"`
}

func (r Path) String() string { return strings.TrimSuffix(r.Name+"/"+string(r.Path), "/") }

// Entry describes a name.
type Entry struct {
	Name    []byte `json:"name,omitempty"`
	Inode   uint64 `json:"inode"`
	Mode    uint32 `json:"mode"`
	UID     uint32 `json:"uid"`
	GID     uint32 `json:"gid"`
	Size    uint64 `json:"size"`
	Mtime   int64  `json:"mtime_ns"`
	Ctime   int64  `json:"ctime_ns"`
	Version uint64 `json:"version"`
	HasACL  bool   `json:"has_acl,omitempty"`
}

func entryOf(name []byte, a node.Attr) Entry {
	return Entry{name, uint64(a.Inode), a.Mode, a.UID, a.GID, a.Size, a.Mtime, a.Ctime, uint64(a.Version), a.AccessACL != ""}
}

// walk runs an operation on a path. If the file system turns out to be removed, it tries the one that now has its name.
func (p *Pool) walk(ctx context.Context, c Caller, verb string, r Path, do func(*shared, paths.Walker) error) error {
	for try := 0; ; try++ {
		s, err := p.use(ctx, c, r.Name, cmp.Or(r.Class, c.Class))
		if err != nil {
			return err
		}
		err = do(s, paths.Walker{FS: s.fs, User: c.User})
		p.release(s)
		if err == nil || try > 0 || !s.fs.Removed() {
			return typed(err, verb+" "+r.String())
		}
	}
}

// refusal is an error that has an errno, which proto/agent passes on.
type refusal struct {
	error
	errno syscall.Errno
}

func (r refusal) Unwrap() error { return r.error }
func (r refusal) Errno() int    { return int(r.errno) }

// typed gives an error of package node its kind and its operation.
func typed(err error, op string) error {
	if err == paths.ErrCrossesQuota {
		return refusal{errs.New(errs.InvalidArgument, op, "%v", err).WithHint("copy it, and remove the original"), syscall.EXDEV}
	}
	errno, bare := err.(syscall.Errno)
	if !bare {
		return errs.Wrap(err, "%s", op)
	}
	e := errs.New(errnos.Kind(errno), op, "%v", errno)
	switch errno {
	case syscall.EROFS:
		e.Hint = "a snapshot cannot be changed"
	case syscall.ENOSPC:
		e.Hint = "remove files, or raise the size with `strake fs set`"
	case syscall.EDQUOT:
		e.Hint = "remove files, or raise the quota of the owner or the directory with `strake fs quota set`"
	case syscall.EBUSY:
		e.Hint = "a file is written by one node at a time; the agent's log names the other"
	case syscall.ENFILE:
		e.Hint = "close some files; the agent's log says how many the user has open"
	case syscall.EXDEV:
		e.Message, e.Hint = "the path leaves the file system", "only a mount can follow .. above the top directory, or a link with an absolute target"
	}
	return refusal{e, errno}
}

// Stat holds the parameters of fs.stat.
type Stat struct {
	Path
	Follow bool `json:"follow"`
}

// Stat describes a path.
func (p *Pool) Stat(ctx context.Context, c Caller, r Stat) (e Entry, err error) {
	err = p.walk(ctx, c, "stat", r.Path, func(_ *shared, w paths.Walker) error {
		a, err := w.Stat(ctx, string(r.Path.Path), r.Follow)
		e = entryOf(nil, a)
		return err
	})
	return e, err
}

// ReadDir holds the parameters of fs.readdir.
type ReadDir struct {
	Path
	After []byte `json:"after"`
}

// Page is a part of a directory.
type Page struct {
	Entries []Entry `json:"entries"`
	More    bool    `json:"more"`
}

// ReadDir returns the entries after a name.
func (p *Pool) ReadDir(ctx context.Context, c Caller, r ReadDir) (page Page, err error) {
	err = p.walk(ctx, c, "list", r.Path, func(_ *shared, w paths.Walker) error {
		list, more, err := w.List(ctx, string(r.Path.Path), string(r.After))
		page = Page{make([]Entry, len(list)), more}
		for i, e := range list {
			page.Entries[i] = entryOf([]byte(e.Name), e.Attr)
		}
		return err
	})
	return page, err
}

// Mkdir holds the parameters of fs.mkdir.
type Mkdir struct {
	Path
	NewMode
}

// NewMode is the mode of a new file or directory.
type NewMode struct {
	Mode uint32 `json:"mode"`
	// Umask has the bits that the program's umask has removed from Mode. A default ACL applies in its place.
	Umask uint32 `json:"umask"`
}

// apply gives a walker the umask, and returns the mode that the program has asked for.
func (m NewMode) apply(w *paths.Walker) uint32 {
	w.User.Umask = m.Umask & 0o777 &^ m.Mode
	return m.Mode | w.User.Umask
}

// Mkdir creates a directory.
func (p *Pool) Mkdir(ctx context.Context, c Caller, r Mkdir) (struct{}, error) {
	return struct{}{}, p.walk(ctx, c, "create directory", r.Path, func(_ *shared, w paths.Walker) error {
		mode := r.apply(&w)
		return w.Mkdir(ctx, string(r.Path.Path), mode)
	})
}

// Remove removes a file, a link or an empty directory.
func (p *Pool) Remove(ctx context.Context, c Caller, r Path) (struct{}, error) {
	return struct{}{}, p.walk(ctx, c, "remove", r, func(_ *shared, w paths.Walker) error { return w.Remove(ctx, string(r.Path)) })
}

// Rename holds the parameters of fs.rename.
type Rename struct {
	Path
	To []byte `json:"to"`
}

// Rename moves a path within its file system.
func (p *Pool) Rename(ctx context.Context, c Caller, r Rename) (struct{}, error) {
	return struct{}{}, p.walk(ctx, c, "rename", r.Path, func(_ *shared, w paths.Walker) error { return w.Rename(ctx, string(r.Path.Path), string(r.To)) })
}
