package hostio

import (
	"archive/tar"
	"bufio"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	tarRecord    = 512
	maxOwnerName = 32 // longer user and group names do not fit a tar header
)

// openDirectory makes the source a directory's tar stream. A first pass computes the
// stream's size and checks that every file is readable.
func (s *Source) openDirectory(dir string, o SourceOptions) error {
	var size counter
	if err := walk(dir, o.Note, size.add); err != nil {
		return err
	}
	r, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.CloseWithError(pack(w, dir, o))
	}()
	s.Size, s.Archive = int64(size)+2*tarRecord, true
	s.reader, s.closer = r, packer{r, done}
	return nil
}

// packer ends the goroutine that packs a directory, and waits for it.
type packer struct {
	r    *io.PipeReader
	done chan struct{}
}

// Close implements io.Closer.
func (p packer) Close() error {
	err := p.r.Close()
	<-p.done
	return err
}

// counter adds up the length of a tar stream.
type counter int64

// Write implements io.Writer.
func (c *counter) Write(p []byte) (int, error) {
	*c += counter(len(p))
	return len(p), nil
}

func (c *counter) add(path string, h *tar.Header) error {
	if h.Typeflag == tar.TypeReg {
		if err := unix.Faccessat(unix.AT_FDCWD, path, unix.R_OK, unix.AT_EACCESS); err != nil {
			return err
		}
	}
	*c += counter((h.Size + tarRecord - 1) / tarRecord * tarRecord)
	return tar.NewWriter(c).WriteHeader(h)
}

// pack writes a directory as `tar c -C DIR .` does, in name order.
func pack(w io.Writer, dir string, o SourceOptions) error {
	buffered := bufio.NewWriterSize(w, 32<<10)
	t, buf := tar.NewWriter(buffered), make([]byte, 1<<20)
	quiet := func(string) {} // the first pass reported what is left out
	err := walk(dir, quiet, func(path string, h *tar.Header) error {
		if err := t.WriteHeader(h); err != nil || h.Size == 0 {
			return err
		}
		f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
		if err != nil {
			return err
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil {
			return err
		}
		_, err = io.CopyBuffer(t, &sizedFile{f: f, name: path, opened: info, options: o, end: h.Size}, buf)
		return err
	})
	if err != nil {
		return err
	}
	return errors.Join(t.Close(), buffered.Flush())
}

// walker visits the entries of a tar stream.
type walker struct {
	root  string // ends in a slash, so that a symbolic link to a directory is followed
	note  func(string)
	visit func(path string, h *tar.Header) error
	links map[inode]string // the first name of each file that has several
}

type inode struct{ device, number uint64 }

func walk(dir string, note func(string), visit func(path string, h *tar.Header) error) error {
	w := walker{root: strings.TrimRight(dir, "/") + "/", note: note, visit: visit, links: map[inode]string{}}
	return w.entry("")
}

// entry visits a name below the root and, for a directory, its content.
func (w *walker) entry(name string) error {
	path := w.root + name
	info, err := os.Lstat(path)
	if err != nil {
		return readError(err, path)
	}
	if info.Mode()&fs.ModeSocket != 0 {
		w.note(path + " is left out: tar cannot store a socket")
		return nil
	}
	h, err := w.header(name, info)
	if err == nil {
		err = w.visit(path, h)
	}
	if err != nil || !info.IsDir() {
		return readError(err, path)
	}
	children, err := os.ReadDir(path)
	if errors.Is(err, fs.ErrPermission) && info.Name() == "lost+found" {
		w.note("the content of " + path + " is left out: permission denied")
		return nil
	}
	if err != nil {
		return readError(err, path)
	}
	for _, child := range children {
		if err := w.entry(strings.TrimPrefix(name+"/"+child.Name(), "/")); err != nil {
			return err
		}
	}
	return nil
}

// header describes a file in GNU tar's default format, which keeps whole seconds.
func (w *walker) header(name string, info fs.FileInfo) (h *tar.Header, err error) {
	link := ""
	if info.Mode()&fs.ModeSymlink != 0 {
		if link, err = os.Readlink(w.root + name); err != nil {
			return nil, err
		}
	}
	if h, err = tar.FileInfoHeader(info, link); err != nil {
		return nil, err
	}
	h.Name, h.Format = name, tar.FormatGNU
	h.ModTime, h.AccessTime, h.ChangeTime = h.ModTime.Truncate(time.Second), time.Time{}, time.Time{}
	if len(h.Uname) > maxOwnerName || len(h.Gname) > maxOwnerName {
		h.Uname, h.Gname = "", "" // the numeric ids remain
	}
	switch st := sysStat(info); {
	case name == "":
		h.Name = "./"
	case info.IsDir():
		h.Name += "/"
	case st.Nlink > 1:
		id := inode{st.Dev, st.Ino}
		if first, seen := w.links[id]; seen {
			h.Typeflag, h.Linkname, h.Size = tar.TypeLink, first, 0
		} else {
			w.links[id] = name
		}
	}
	return h, nil
}
