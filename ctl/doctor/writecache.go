package doctor

import (
	"context"
	"path/filepath"
	"strings"
)

// maxStack bounds the layers of device mapper and RAID above a drive.
const maxStack = 8

// checkWriteCaches finds the drives below the servers' directories, and reports those that
// keep writes in volatile memory.
func (e *Exam) checkWriteCaches(_ context.Context, f *findings) {
	seen := map[string]bool{}
	for _, s := range e.with(Meta, Chunk) {
		for _, dir := range s.Dirs {
			m, err := e.mountOf(dir)
			if err != nil || s.Role == Chunk && !e.exists(dir) && dir != packagedDevice || seen[m.MajorMinorVer] {
				continue
			}
			seen[m.MajorMinorVer] = true
			drives := e.drivesBelow(filepath.Join("/sys/dev/block", m.MajorMinorVer), maxStack)
			if len(drives) == 0 {
				f.add(Unchecked, "no block device is visible below %s (%s)", dir, m.FSType).fix("put it on a local drive, or run strake doctor outside the container")
			}
			for _, drive := range drives {
				e.checkWriteCache(f, drive, dir, m)
			}
		}
	}
}

// drivesBelow returns the sysfs directories of the whole drives that make up a block device.
func (m Machine) drivesBelow(device string, depth int) (drives []string) {
	device, err := m.resolve(device)
	if err != nil || depth == 0 {
		return nil
	}
	if m.exists(device, "partition") {
		device = filepath.Dir(device)
	}
	for _, name := range m.list(device, "slaves") {
		drives = append(drives, m.drivesBelow(filepath.Join(device, "slaves", name), depth-1)...)
	}
	if drives == nil {
		return []string{device}
	}
	return drives
}

func (e *Exam) checkWriteCache(f *findings, drive, dir string, m mount) {
	name, kernel := filepath.Base(drive), e.read(drive, "queue/write_cache")
	// queue/write_cache is what the kernel believes, and can be overridden. These are what the drive says.
	reported := e.read(drive, "cache_type")
	for _, disk := range e.list(drive, "device/scsi_disk") {
		reported = e.read(drive, "device/scsi_disk", disk, "cache_type")
	}
	switch {
	case kernel == "":
		f.add(Unchecked, "%s, below %s, does not say whether it has a volatile write cache", name, dir).fix("look it up in the drive's data sheet")
	case kernel == "write through" && strings.HasPrefix(reported, "write back"):
		f.add(Problem, "%s, below %s, has a volatile write cache that the kernel does not flush: a power cut loses acknowledged writes", name, dir).
			fix("echo 'write back' > /sys/block/%s/queue/write_cache, and remove the rule that changes it", name)
	case kernel == "write through":
		f.add(OK, "%s, below %s, reports no volatile write cache", name, dir)
	case m.has("nobarrier") || m.SuperOptions["barrier"] == "0":
		f.add(Problem, "%s has a volatile write cache, and %s is mounted without barriers: a power cut loses acknowledged writes", name, m.MountPoint).
			fix("mount -o remount,barrier %s, and remove the option from /etc/fstab", m.MountPoint)
	default:
		f.add(Warning, "%s, below %s, has a volatile write cache; that is safe, but each durable write waits for a flush", name, dir).
			fix("for the lowest write latency, use drives with power-loss protection")
	}
}
