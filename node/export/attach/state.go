package attach

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"strake/client"
)

// stateDir is the directory of one attachment.
type stateDir string

func (h Host) dirOf(name string) stateDir {
	return stateDir(filepath.Join(h.RunDir, url.PathEscape(shortName(name))))
}

// LogPath is where the background daemon of an attachment should write its log.
func (h Host) LogPath(name string) string { return h.dirOf(name).file("log") }

func (d stateDir) file(name string) string { return filepath.Join(string(d), name) }

// lock creates the directory and takes it for this process, until the returned file
// is closed. Error: client.ErrBusy.
func (d stateDir) lock() (*os.File, error) {
	for {
		if err := os.MkdirAll(string(d), 0o755); err != nil {
			return nil, err
		}
		f, err := os.OpenFile(d.file("lock"), os.O_RDWR|os.O_CREATE, 0o644)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil {
			f.Close()
			return nil, client.NewError(client.ErrBusy, "", "another process on this machine has attached it, or is doing so").
				WithHint("see `strake attach ls`")
		}
		var st unix.Stat_t
		if err := unix.Fstat(int(f.Fd()), &st); err != nil || st.Nlink > 0 {
			return f, err
		}
		f.Close() // its last holder removed the directory meanwhile
	}
}

// locked reports whether a process holds the directory.
func (d stateDir) locked() bool {
	f, err := os.Open(d.file("lock"))
	if err != nil {
		return false
	}
	defer f.Close()
	holder := unix.Flock_t{Type: unix.F_RDLCK}
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &holder) == nil && holder.Type != unix.F_UNLCK
}

// load returns the record as it was saved. Error: fs.ErrNotExist.
func (d stateDir) load() (a Attachment, err error) {
	b, err := os.ReadFile(d.file("record"))
	if err != nil {
		return a, err
	}
	if err := json.Unmarshal(b, &a); err != nil {
		return a, fmt.Errorf("%s is corrupt: %w", d.file("record"), err)
	}
	return a, nil
}

// current returns the record, corrected for a daemon that has died.
func (d stateDir) current() (Attachment, error) {
	a, err := d.load()
	if err != nil || d.locked() {
		return a, err
	}
	return withoutDaemon(a), nil
}

func withoutDaemon(a Attachment) Attachment {
	a.PID, a.NoSpace, a.Warning = 0, "", ""
	switch {
	case a.State == Failed:
	case a.deviceGone():
		a.State, a.Problem = Failed, "the daemon is not running, and the device was removed"
	case resumable(a.Driver):
		a.State, a.Problem = Paused, fmt.Sprintf("the daemon is not running; I/O waits until `strake attach %s` is run again", a.Name)
	default:
		a.State, a.Problem = Failed, "the daemon is not running, and a loop device can't be resumed"
	}
	return a
}

// save replaces the record atomically. It needs no sync: the directory is on tmpfs.
func (d stateDir) save(a Attachment) error {
	b, err := json.Marshal(a)
	if err != nil {
		return err
	}
	if err := os.WriteFile(d.file("record.new"), b, 0o644); err != nil {
		return err
	}
	return os.Rename(d.file("record.new"), d.file("record"))
}

// remove deletes the directory. The lock file goes last, so that the next holder starts clean.
func (d stateDir) remove() error {
	for _, name := range []string{"record", "record.new", "position", "control", "log", "lock"} {
		if err := os.Remove(d.file(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	_ = os.Remove(string(d)) // it fails if the next holder is already there
	return nil
}
