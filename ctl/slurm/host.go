package slurm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// makeDirs creates directories that every user can enter, whatever the umask.
func makeDirs(dirs ...string) error {
	for _, dir := range dirs {
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o755)); err != nil {
			return nodeFault{err}
		}
	}
	return nil
}

// The rights that grant can give.
const (
	mayRead  = 4
	mayWrite = 2
	mayEnter = 1
)

// grant lets one user, and nobody else, use a file or directory that root still owns (I6 in doc.go). It sets a
// POSIX ACL, in the format of linux/posix_acl_xattr.h.
func grant(path string, uid uint32, rights uint16) error {
	const version, owner, namedUser, group, mask, other, noID = 2, 0x01, 0x02, 0x04, 0x10, 0x20, 1<<32 - 1
	type entry struct {
		Tag, Rights uint16
		ID          uint32
	}
	acl, err := binary.Append([]byte{version, 0, 0, 0}, binary.LittleEndian, []entry{
		{owner, rights | mayRead | mayWrite, noID}, {namedUser, rights, uid}, {group, 0, noID}, {mask, rights, noID}, {other, 0, noID}})
	if err == nil {
		err = unix.Setxattr(path, "system.posix_acl_access", acl, 0)
	}
	if err != nil {
		return nodeFault{fmt.Errorf("set the ACL of %s: %w", path, err)}
	}
	return nil
}

// writeLines creates a file that every user can read, atomically.
func writeLines(path, prefix string, lines []string) error {
	text := prefix + strings.Join(lines, "\n"+prefix) + "\n"
	if err := errors.Join(os.WriteFile(path+".new", []byte(text), 0o644), os.Chmod(path+".new", 0o644)); err != nil {
		return nodeFault{err}
	}
	return os.Rename(path+".new", path)
}

// readLines undoes writeLines. It returns nil for a file that can't be read.
func readLines(path, prefix string) (lines []string) {
	text, _ := os.ReadFile(path)
	for line := range strings.Lines(string(text)) {
		lines = append(lines, strings.TrimPrefix(strings.TrimSuffix(line, "\n"), prefix))
	}
	return lines
}

// startDetached starts a command as the job's user, to outlive the prolog. Its output goes to
// BASE.log, and its PID and start time to BASE.pid.
func startDetached(cmd *exec.Cmd, base string, job Job, groups []uint32) error {
	log, err := os.OpenFile(base+".log", os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Dir, cmd.Stdout, cmd.Stderr = "/", log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Credential: &syscall.Credential{Uid: job.UID, Gid: job.GID, Groups: groups}}
	if err := grant(log.Name(), job.UID, mayRead); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	return writeLines(base+".pid", "", []string{processIdentity(cmd.Process.Pid)})
}

// stopDetached kills the commands with PID files in a directory, if they still run.
func stopDetached(dir string) error {
	files, _ := filepath.Glob(filepath.Join(dir, "*.pid")) // the pattern is valid
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		identity := strings.TrimSpace(string(text))
		number, _, _ := strings.Cut(identity, " ")
		if pid, err := strconv.Atoi(number); err == nil && processIdentity(pid) == identity {
			_ = unix.Kill(pid, unix.SIGKILL) // it may have just ended
		}
	}
	return nil
}

// processIdentity returns a string that distinguishes a process from a later one with the same PID, or ""
// if the process does not exist.
func processIdentity(pid int) string {
	const startTime = 19 // counted from the field after the name; see proc_pid_stat(5)
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	fields := strings.Fields(string(stat[strings.LastIndex(string(stat), ")")+1:]))
	if len(fields) <= startTime {
		return ""
	}
	return fmt.Sprint(pid, " ", fields[startTime])
}

// unmountAll detaches whatever is mounted on a directory, with all mounts below it, even if it is
// in use or its daemon is dead. MNT_FORCE ends a FUSE daemon whose mount a stray process holds.
func unmountAll(dir string) error {
	for {
		switch err := unix.Unmount(dir, unix.MNT_DETACH|unix.MNT_FORCE|unix.UMOUNT_NOFOLLOW); err {
		case nil:
		case unix.EINVAL, unix.ENOENT: // nothing is left
			return nil
		default:
			return fmt.Errorf("unmount %s: %w", dir, err)
		}
	}
}
