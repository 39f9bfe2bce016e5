package fusemount

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// compareWait bounds the comparison of two descriptors. The comparison waits for a process that is in exec,
// which may in turn wait for the mount.
const compareWait = time.Second

// Opened describes some opens of a file.
type Opened struct {
	Device string // as MAJOR:MINOR; "" stands for any
	Inode  uint64
	Access int // O_RDONLY, O_WRONLY or O_RDWR
}

type descriptor struct {
	thread uint32
	number int
}

// CountOpens returns the number of distinct open files, matching wanted, for which a thread and its
// ancestors have descriptors. It sends no request to any mount.
func CountOpens(thread uint32, wanted Opened) int {
	var distinct []descriptor
	for ; thread > 1; thread = numberIn(statusOf(thread), "PPid") {
		list, _ := descriptorsOf(thread, wanted) // Descriptors that the mount may not see are not counted.
		for _, d := range list {
			if !slices.ContainsFunc(distinct, d.sharesOpenWith) {
				distinct = append(distinct, d)
			}
		}
	}
	return len(distinct)
}

func descriptorsOf(thread uint32, wanted Opened) (list []descriptor, _ error) {
	err := AsOriginalUser(func() error {
		entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", thread))
		for _, entry := range entries {
			number, _ := strconv.Atoi(entry.Name())
			if d := (descriptor{thread, number}); d.matches(wanted) {
				list = append(list, d)
			}
		}
		return err
	})
	return list, err
}

func (d descriptor) matches(wanted Opened) bool {
	info := labeled(readProc(d.thread, fmt.Sprint("fdinfo/", d.number)))
	flags, err := strconv.ParseInt(info["flags"], 8, 64)
	if err != nil || int(flags)&(unix.O_ACCMODE|unix.O_PATH) != wanted.Access {
		return false
	}
	// Linux shows the inode here from 5.14 on, which spares other file systems the statx.
	if inode, shown := info["ino"]; shown && inode != strconv.FormatUint(wanted.Inode, 10) {
		return false
	}
	// The device is the same in bind mounts and other namespaces, unlike the mount's ID. With an empty
	// mask, FUSE reports it even to a user who may not enter the mount.
	var st unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, fmt.Sprintf("/proc/%d/fd/%d", d.thread, d.number), unix.AT_STATX_DONT_SYNC, 0, &st) != nil {
		return false
	}
	sameDevice := wanted.Device == "" || wanted.Device == fmt.Sprintf("%d:%d", st.Dev_major, st.Dev_minor)
	return sameDevice && (st.Mask&unix.STATX_INO == 0 || st.Ino == wanted.Inode)
}

// sharesOpenWith reports whether two descriptors are duplicates. If the kernel does not say, equal
// numbers count as inherited.
func (d descriptor) sharesOpenWith(other descriptor) bool {
	const kcmpFile = 0
	likely := d.number == other.number
	answer := make(chan bool, 1)
	go AsOriginalUser(func() error {
		order, _, errno := unix.Syscall6(unix.SYS_KCMP, uintptr(d.thread), uintptr(other.thread), kcmpFile, uintptr(d.number), uintptr(other.number), 0)
		answer <- errno == 0 && order == 0 || errno != 0 && likely
		return nil
	})
	select {
	case same := <-answer:
		return same
	case <-time.After(compareWait):
		return likely
	}
}
