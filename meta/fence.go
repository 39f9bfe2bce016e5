package meta

import (
	"errors"
	"fmt"

	"strake/internal/errs"
	"strake/internal/vfs"
	"strake/meta/replica/smallfile"
)

// fenceFile marks a directory that must never be served again, and holds the reason.
// The state in the directory is left as it is, so Recover can still read it.
const fenceFile = "fenced"

func writeFence(fs vfs.FS, why string) error {
	return errs.Wrap(smallfile.Write(fs, fenceFile, []byte(why)), "fence the directory")
}

// checkFence refuses a fenced directory.
func checkFence(fs vfs.FS) error {
	why, err := smallfile.Read(fs, fenceFile)
	if err != nil || why == nil {
		return errs.Wrap(err, "check whether the directory is fenced")
	}
	return errFenced(string(why))
}

func errFenced(why string) error {
	return errs.New(errs.Conflict, "serve metadata", "the directory is fenced: %s", why).
		WithHint("keep it, and give this server a new directory: `strake meta rm` it if it is still a member, start it with the cell's current --peers, then `strake meta add` it")
}

// superseded fences and stops this server, because witness has reported a later restore of its cell.
func (s *Server) superseded(witness string) {
	s.fenced.Do(func() {
		why := fmt.Sprintf("cell %x was restored or recovered into another directory, according to %s", s.cell(), witness)
		s.fail(errors.Join(errFenced(why), writeFence(s.fs, why)))
		go func() { _ = s.Close() }() // Close waits for the caller; the reason is already reported
	})
}
