package calibrate

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// This file finds the disk under a device's directory, and estimates its capacity from the kernel's counters.
// Those include the work of every device and program on the disk, and exclude the page cache.

const (
	sectorBytes = 512
	// devices has a directory for each block device, which is named after its number.
	devices = "sys/dev/block/"
	// maxLayers bounds the layers of device mapper and RAID above a disk.
	maxLayers = 8
)

// The indexes of Work.
const (
	ReadBytes = iota
	WriteBytes
	ReadOps
	WriteOps
)

// Work is a disk's totals, or its rates per second.
type Work [4]float64

// Disk is a whole block device, or a file system that has no block device. The zero value is an unknown disk.
type Disk struct {
	ID         string // unique among machines; empty if unknown
	WriteCache bool   // the disk has a volatile write cache, which a sync must flush
	Requests   int    // length of the disk's request queue in the kernel; 0 if unknown
	root       fs.FS
	stat       string
}

// FindDisk returns the disk of a device number. root is the machine's root directory.
func FindDisk(root fs.FS, device uint64) Disk {
	number := diskBelow(root, fmt.Sprintf("%d:%d", unix.Major(device), unix.Minor(device)), maxLayers)
	dir := devices + number
	d := Disk{root: root, stat: dir + "/stat", WriteCache: readText(root, dir+"/queue/write_cache") == "write back"}
	d.Requests, _ = strconv.Atoi(readText(root, dir+"/queue/nr_requests")) // A stacked device may have no queue.
	if boot := readText(root, "proc/sys/kernel/random/boot_id"); boot != "" && number != "" {
		d.ID = boot + "/" + number
	}
	return d
}

// diskBelow returns the number of the disk that holds a partition, or a stacked device such as those of dm-crypt and LVM.
// A device that spans several disks counts as a disk itself.
func diskBelow(root fs.FS, number string, layers int) string {
	dir := devices + number
	if target, err := fs.ReadLink(root, dir); err == nil && readText(root, dir+"/partition") != "" {
		number = readText(root, path.Join(devices, target, "../dev"))
		dir = devices + number
	}
	lower, _ := fs.ReadDir(root, dir+"/slaves") // A physical disk has no lower devices.
	if len(lower) == 0 || layers == 0 {
		return number
	}
	var disks []string
	for _, entry := range lower {
		disks = append(disks, diskBelow(root, readText(root, path.Join(dir, "slaves", entry.Name(), "dev")), layers-1))
	}
	if len(slices.Compact(disks)) > 1 || disks[0] == "" {
		return number
	}
	return disks[0]
}

// Totals returns what the disk has done so far, or zero if the kernel does not count it.
func (d Disk) Totals() (w Work) {
	if d.root == nil {
		return w
	}
	var skip float64
	if _, err := fmt.Sscan(readText(d.root, d.stat), &w[ReadOps], &skip, &w[ReadBytes], &skip, &w[WriteOps], &skip, &w[WriteBytes]); err != nil {
		return Work{}
	}
	w[ReadBytes], w[WriteBytes] = w[ReadBytes]*sectorBytes, w[WriteBytes]*sectorBytes
	return w
}

func readText(root fs.FS, name string) string {
	text, _ := fs.ReadFile(root, name) // empty if there is none
	return strings.TrimSpace(string(text))
}
