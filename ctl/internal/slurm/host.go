package slurm

import (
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

// makeUserDir gives a directory to the job's user alone. Its parent must belong to root.
func makeUserDir(dir string, job Job) error {
	return errors.Join(os.MkdirAll(dir, 0o700), os.Chmod(dir, 0o700), os.Chown(dir, int(job.UID), int(job.GID)))
}

// writeLines creates a file that every user can read, atomically.
func writeLines(path, prefix string, lines []string) error {
	text := prefix + strings.Join(lines, "\n"+prefix) + "\n"
	if err := errors.Join(os.WriteFile(path+".new", []byte(text), 0o644), os.Chmod(path+".new", 0o644)); err != nil {
		return nodeFault{err}
	}
	return os.Rename(path+".new", path)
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
	if err := errors.Join(log.Chown(int(job.UID), int(job.GID)), cmd.Start()); err != nil {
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

// processIdentity tells a process from a later one with its PID. It is "" if there is none.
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
