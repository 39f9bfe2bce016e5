package fusemount

import (
	"slices"
	"strings"

	"github.com/prometheus/procfs"
)

// Unescape decodes the octal escapes that the kernel uses in the mount table.
func Unescape(text string) string {
	return strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\043`, "#", `\134`, `\`).Replace(text)
}

// TableOptions is what a line of fstab adds to a mount's entry in the mount table.
type TableOptions struct {
	// Source, if not empty, replaces Options.Name. `mount -a` recognizes a line that is mounted by its source.
	Source string
	NoExec bool
}

// tableEntry identifies a mount in the mount table. Its bind mounts have the same device, and its ID is used again once it is
// unmounted. It is a stored format: later releases must read what this one has written.
type tableEntry struct {
	ID     int
	Device string
}

// entryAt returns the newest mount on a directory, or the zero value.
func entryAt(dir string) tableEntry {
	table, _ := procfs.GetMounts() // There may be no /proc.
	for _, m := range slices.Backward(table) {
		if m.FSType == Type && Unescape(m.MountPoint) == dir {
			return tableEntry{m.MountID, m.MajorMinorVer}
		}
	}
	return tableEntry{}
}

// locate returns the directory that a mount is on now. If the table cannot tell, it returns the original
// mount point.
func (e tableEntry) locate(first string) (dir string, mounted bool) {
	table, err := procfs.GetMounts()
	if err != nil || e == (tableEntry{}) {
		return first, true
	}
	for _, m := range table {
		if e == (tableEntry{m.MountID, m.MajorMinorVer}) {
			return Unescape(m.MountPoint), true
		}
	}
	return "", false
}
