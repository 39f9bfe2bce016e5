package executable

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// Running refers to the program of the calling process, even if its file was moved or replaced.
const Running = "/proc/self/exe"

// maxLinks is how many symbolic links Linux follows in one path.
const maxLinks = 40

// Protected reports whether only root and this process's user can change the content at an absolute path. It resolves the path
// below top, which is "/" or the root directory of another process.
func Protected(top, path string) bool {
	if !filepath.IsAbs(path) {
		return false
	}
	at, links := "/", 0
	for rest := strings.Split(path, "/"); len(rest) > 0; {
		next := filepath.Join(at, rest[0])
		rest = rest[1:]
		info, err := os.Lstat(top + next)
		if err != nil || othersCanChange(info) || next == "/proc" { // A process ID can pass to another user.
			return false
		}
		if info.Mode().Type() != fs.ModeSymlink {
			at = next
			continue
		}
		links++
		target, err := os.Readlink(top + next)
		if err != nil || links > maxLinks {
			return false
		}
		rest = append(strings.Split(target, "/"), rest...)
		if filepath.IsAbs(target) {
			at = "/"
		}
	}
	return true
}

// othersCanChange reports whether another user can write a file, or replace our entries in a directory.
func othersCanChange(info fs.FileInfo) bool {
	if owner := int(info.Sys().(*syscall.Stat_t).Uid); owner != 0 && owner != os.Geteuid() {
		return true
	}
	mode := info.Mode()
	if mode.Type() == fs.ModeSymlink || mode.IsDir() && mode&fs.ModeSticky != 0 {
		return false
	}
	return mode&0o022 != 0 // With an access control list, the group's bits bound what it grants.
}

// SameFile reports whether two paths lead to one file.
func SameFile(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

// Own returns a path by which a child of this process runs the same program. It prefers the real path,
// because process listings show it.
func Own() string {
	path, err := os.Executable()
	if err != nil || !Protected("/", path) || !SameFile(path, Running) {
		return Running
	}
	return path
}

// RestoreName gives the process the name of its command, if Linux has named it after a link in /proc.
func RestoreName() {
	const file = "/proc/self/comm"
	text, _ := os.ReadFile(file) // Only process listings depend on the name.
	if name := strings.TrimSpace(string(text)); name == filepath.Base(Running) || strings.Trim(name, "0123456789") == "" {
		_ = os.WriteFile(file, []byte(filepath.Base(os.Args[0])), 0)
	}
}
