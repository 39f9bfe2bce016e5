package doctor

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"

	"strake/internal/layout"
	"strake/internal/vfs"
)

const (
	// fullPercent is the usage above which a file system is reported as nearly full.
	fullPercent = 85
	// packagedDevice is the device of the packaged configuration, which systemd creates.
	packagedDevice = "/var/lib/strake/device"
	asRoot         = "run strake doctor as root, or as the user strake"
)

// mountEscapes undoes the escapes in /proc/self/mountinfo.
var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// mount is the file system that holds a directory.
type mount struct {
	*procfs.MountInfo
	path string // the directory or its nearest visible ancestor, without symbolic links
}

// mountOf finds the file system that holds dir, or would hold it if it were created.
func (m Machine) mountOf(dir string) (found mount, err error) {
	for found.path, err = m.resolve(dir); err != nil && dir != filepath.Dir(dir); found.path, err = m.resolve(dir) {
		dir = filepath.Dir(dir)
	}
	self, err := m.process(0)
	if err != nil {
		return found, err
	}
	all, err := self.MountInfo()
	for _, info := range all { // of two mounts at one place, the later is on top
		info.MountPoint = mountEscapes.Replace(info.MountPoint)
		inside := strings.HasPrefix(found.path+"/", strings.TrimSuffix(info.MountPoint, "/")+"/")
		if inside && (found.MountInfo == nil || len(info.MountPoint) >= len(found.MountPoint)) {
			found.MountInfo = info
		}
	}
	if err == nil && found.MountInfo == nil {
		err = errors.New("no mount holds it")
	}
	return found, err
}

// has reports whether the file system was mounted with an option.
func (m mount) has(option string) bool {
	_, mounted := m.Options[option]
	_, super := m.SuperOptions[option]
	return mounted || super
}

// checkDirectory checks one directory of a service, and its file system.
func (e *Exam) checkDirectory(f *findings, s Service, dir string) {
	if !e.checkAccess(f, s, dir) {
		return
	}
	m, err := e.mountOf(dir)
	if err != nil {
		f.add(Unchecked, "the file system of %s: %v", dir, err).fix("mount /proc")
		return
	}
	before := len(f.list)
	checkMount(f, s, dir, m)
	space, err := e.Usage(m.path)
	switch {
	case err != nil:
		f.add(Unchecked, "the free space of %s: %v", dir, err).fix(asRoot)
	case s.Role != Node && space.Free*100 < space.Total*(100-fullPercent): // a cache is meant to fill its drive
		f.add(Warning, "%s has only %s of %s free", dir, layout.SizeText(space.Free), layout.SizeText(space.Total)).
			fix("free space or add drives; see \"A full cell\" in docs/guides/space.md")
	case len(f.list) == before:
		f.add(OK, "%s is on %s, with %s free", dir, m.FSType, layout.SizeText(space.Free))
	}
}

// checkAccess reports a directory that the service cannot use. It returns whether there is
// a file system to look at.
func (e *Exam) checkAccess(f *findings, s Service, dir string) bool {
	info, err := os.Stat(e.Root + dir)
	switch {
	case errors.Is(err, fs.ErrNotExist) && (s.Role != Chunk || dir == packagedDevice):
		return true // it is created at the first start
	case errors.Is(err, fs.ErrNotExist):
		f.add(Problem, "the device %s does not exist", dir).fix("mount its drive, or correct the path")
	case errors.Is(err, fs.ErrPermission):
		f.add(Unchecked, "%s is hidden from this user; what follows is about its parent", dir).fix(asRoot)
		return true
	case err != nil:
		f.add(Problem, "%v", err).fix("check the path, and look for disk errors: dmesg")
	case !info.IsDir():
		f.add(Problem, "%s is not a directory", dir).fix("create an ext4 or XFS file system, mount it, and name the mount point")
	default:
		owner := int(info.Sys().(*syscall.Stat_t).Uid)
		if s.PID == 0 && e.ServiceUser != 0 && owner != e.ServiceUser && info.Mode()&0o022 == 0 {
			f.add(Warning, "%s does not belong to the user strake, so the systemd unit cannot write to it", dir).fix("chown strake: %s", dir)
		}
		return true
	}
	return false
}

func checkMount(f *findings, s Service, dir string, m mount) {
	const reformat = "put it on ext4 or XFS"
	switch why := vfs.UnfitType(m.FSType); {
	case m.FSType == "ext4" || m.FSType == "xfs":
	case m.FSType == "tmpfs" || m.FSType == "ramfs":
		f.add(Warning, "%s is on %s, and a reboot loses it", dir, m.FSType).fix(reformat)
	case why != "" && s.Role == Chunk:
		f.add(Problem, "%s is on %s: %s", dir, m.FSType, why).fix(reformat + "; if it holds data, first run: strake server drain ID")
	default:
		f.add(Warning, "%s is on %s, which strake is not tested on", dir, m.FSType).fix(reformat)
	}
	if m.has("ro") {
		f.add(Problem, "%s is mounted read-only", m.MountPoint).fix("look for disk errors with dmesg, then: mount -o remount,rw %s", m.MountPoint)
	}
	if s.Role == Chunk && m.MountPoint == "/" {
		f.add(Warning, "the device %s is on the root file system", dir).fix("mount its drive; for production, give each device a drive of its own")
	}
}

// checkSharing reports directories of servers that are on one file system.
func (e *Exam) checkSharing(_ context.Context, f *findings) {
	first := map[string]string{}
	for _, s := range append(e.with(Chunk), e.with(Meta)...) {
		named := map[string]string{} // by their paths without symbolic links
		for _, dir := range s.Dirs {
			m, err := e.mountOf(dir)
			if err != nil || s.Role == Chunk && !e.exists(dir) {
				continue // checkDirectory reports it
			}
			if other, twice := named[m.path]; twice && s.Role == Chunk {
				f.add(Problem, "the devices %s and %s are the same directory, so the chunk server cannot start", other, dir).fix("name each directory once")
				continue
			}
			named[m.path] = dir
			switch other := first[m.MajorMinorVer]; {
			case other == "" && s.Role == Chunk:
				first[m.MajorMinorVer] = dir
			case other != "" && s.Role == Chunk:
				f.add(Warning, "the devices %s and %s share a file system, and fail together", other, dir).fix("give each device a drive of its own")
			case other != "":
				f.add(Warning, "the Raft log in %s shares a file system with the device %s, whose load can stall it", dir, other).
					fix("put the metadata directory on a drive of its own")
			}
		}
	}
}
