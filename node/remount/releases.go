package remount

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"

	"github.com/prometheus/procfs"

	"strake/files"
	"strake/files/fusemount"
	"strake/internal/errs"
	"strake/internal/version"
)

// This file refuses a restart from or to a release before version.OldestPeerRelease, while the mount still works.
// Such a release does not identify itself in a restart, so its program is asked for its version.

// checkMountRelease runs in a trial, whose parent is the mount's process.
func checkMountRelease(ctx context.Context) error {
	parent, ok := parentProgram()
	if !ok {
		return nil // fusemount.Inherit refuses the mount instead, and its standby takes over.
	}
	if printed := versionOf(ctx, parent).Version; version.IsTooOld(printed) {
		// The mount passes on only the message, so that has the remedy too.
		return errs.New(errs.Version, "", "the mount runs strake %s; remount it with release %s first, or unmount it and mount it again", printed, version.OldestPeerRelease)
	}
	return nil
}

// checkProgramRelease runs in the mount's process.
func (p *Process) checkProgramRelease(ctx context.Context, path, name string) error {
	const hint = "the mount goes on as before; unmount it, and mount it again with that program"
	switch printed := versionOf(ctx, path); {
	case version.IsTooOld(printed.Version):
		return errs.New(errs.Version, "", "%s is strake %s, and a mount can return only as far as %s", name, printed.Version, version.OldestPeerRelease).WithHint(hint)
	case p.Connection.HasACLs() && printed.Formats.FileSystem < files.ACLFormat:
		return errs.New(errs.Version, "", "%s does not support ACLs, which the kernel expects of a mount that release 0.7.0 or later has made", name).WithHint(hint)
	case p.Format != nil && printed.Formats.FileSystem < files.FormatVersion:
		// The trial starts no session, so the name server has had no chance to refuse the program.
		format, err := p.Format(ctx)
		if err == nil && printed.Formats.FileSystem < format {
			return errs.New(errs.Version, "", "%s does not support the file system's format %d", name, format).WithHint(hint)
		}
		return err
	}
	return nil
}

// parentProgram returns the path of the parent's program. It reports false for a parent of another user,
// which has adopted this process because the mount has ended.
func parentProgram() (path string, ok bool) {
	self, err := procfs.Self()
	if err != nil {
		return "", false
	}
	stat, err := self.Stat()
	if err != nil {
		return "", false
	}
	parent, err := procfs.NewProc(stat.PPID)
	if err != nil {
		return "", false
	}
	const savedUID = 2
	status, err := parent.NewStatus()
	return fmt.Sprintf("/proc/%d/exe", stat.PPID), err == nil && status.UIDs[savedUID] == uint64(os.Geteuid())
}

// build is a part of the output of strake version.
type build struct {
	Version string
	Formats struct {
		FileSystem int `json:"file-system"`
	}
}

// versionOf returns what a program prints of its version, which may be nothing.
func versionOf(ctx context.Context, path string) (printed build) {
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	var stdout bytes.Buffer
	cmd := exec.CommandContext(ctx, path, "version", "-o", "json")
	cmd.Args[0], cmd.Dir, cmd.Stdout = "strake", "/", &stdout
	cmd.Cancel = func() error { return fusemount.AsOriginalUser(cmd.Process.Kill) }
	if fusemount.AsOriginalUser(cmd.Start) == nil && cmd.Wait() == nil {
		_ = json.Unmarshal(stdout.Bytes(), &printed)
	}
	return printed
}
