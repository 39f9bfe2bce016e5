package filestress

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"runtime/debug"

	"golang.org/x/sys/unix"
)

// This file makes random calls on one descriptor, and records them. As in history.go, a cell is a 1 KiB
// unit of a file, and a stamp is the unique value with which a write fills its cells. Loads and stores are
// reads and writes through a shared mapping.

const (
	// usualCells is the part of a file that most accesses go to. Appends may go beyond it.
	usualCells = 12
	// mappedCells is the length of a mapping, whatever the size of the file.
	mappedCells = 64
	// maxWrite is the most cells of one write, which then touches up to three pages.
	maxWrite = 6
	// maxAccesses bounds the accesses between an open and its close.
	maxAccesses = 6
	// storeMark is the lowest byte of a store's stamp.
	storeMark = 0x80
)

// descriptor is an open file of a worker.
type descriptor struct {
	session
	w      *worker
	fd     int
	mapped []byte // nil before the first mapped access
}

// pinned holds descriptors that keep the round's files in existence without opening them. A local file system
// would otherwise reuse their inode numbers.
var pinned []int

func unpinFiles() {
	for _, fd := range pinned {
		unix.Close(fd)
	}
	pinned = nil
}

// open returns a descriptor. After an error, only the time of the open is set in it.
func (w *worker) open(path string, flags int) (*descriptor, unix.Errno) {
	d := &descriptor{w: w, session: session{Worker: w.Worker, Node: w.Node, Flags: flags}}
	var errno unix.Errno
	d.Open, errno = timed(func() (err error) {
		d.fd, err = w.openPath(path, flags)
		return err
	})
	if errno != 0 {
		return d, errno
	}
	// A plain fstat would refresh the size, and so hide a stale one.
	d.Inode = d.statx(unix.AT_STATX_DONT_SYNC).Ino
	if flags&unix.O_CREAT != 0 {
		pin, err := unix.Open(fmt.Sprintf("/proc/self/fd/%d", d.fd), unix.O_PATH, 0)
		if err != nil {
			w.fault("reopening a descriptor by its number failed: %v", err)
		}
		pinned = append(pinned, pin)
	}
	if flags&unix.O_TRUNC != 0 {
		d.record(access{Kind: truncate, Time: d.Open})
	}
	return d, 0
}

func (d *descriptor) statx(sync int) (st unix.Statx_t) {
	d.call("fstat", func() error { return unix.Statx(d.fd, "", unix.AT_EMPTY_PATH|sync, unix.STATX_BASIC_STATS, &st) })
	return st
}

// call runs a call that must succeed.
func (d *descriptor) call(what string, call func() error) span {
	return d.w.must(fmt.Sprintf("%s on inode %d with flags %#o", what, d.Inode, d.Flags), call)
}

func (d *descriptor) record(a access) { d.Accesses = append(d.Accesses, a) }

func (d *descriptor) useAndClose() {
	choices := []func(){d.fstat, d.seekEnd}
	if d.Flags&unix.O_ACCMODE != unix.O_WRONLY {
		choices = append(choices, d.read, d.read, d.read, d.load, d.load)
	}
	if d.writable() {
		choices = append(choices, d.write, d.write, d.write, d.write, d.truncate, d.sync)
	}
	if d.Flags&unix.O_ACCMODE == unix.O_RDWR {
		choices = append(choices, d.store, d.store)
	}
	if d.w.rand.IntN(100) < d.w.locking {
		d.lock()
	}
	for range d.w.rand.IntN(maxAccesses + 1) {
		choices[d.w.rand.IntN(len(choices))]()
	}
	if d.Locked != 0 {
		d.Linked = d.statx(unix.AT_STATX_FORCE_SYNC).Nlink > 0
	}
	if d.mapped != nil {
		d.call("munmap", func() error { return unix.Munmap(d.mapped) })
	}
	d.record(access{Kind: closeFile, Time: d.call("close", func() error { return unix.Close(d.fd) })})
	d.w.Sessions = append(d.w.Sessions, d.session)
}

func (d *descriptor) lock() {
	mode := shared
	if d.writable() {
		mode = exclusive
	}
	at := d.call("flock", func() error { return lockRequest{Kind: flock, Mode: mode, Waits: true}.send(d.fd) })
	d.Locked = at.End
	d.record(access{Kind: lockFile, Time: at})
}

func (d *descriptor) fstat() {
	var st unix.Stat_t
	at := d.call("fstat", func() error { return unix.Fstat(d.fd, &st) })
	d.record(access{Kind: fstatSize, Time: at, Cell: d.w.cellsIn(st.Size)})
}

func (d *descriptor) seek(whence int) (cell int, at span) {
	var offset int64
	at = d.call("lseek", func() (err error) {
		offset, err = unix.Seek(d.fd, 0, whence)
		return err
	})
	return d.w.cellsIn(offset), at
}

func (d *descriptor) seekEnd() {
	cell, at := d.seek(unix.SEEK_END)
	d.record(access{Kind: seekEnd, Time: at, Cell: cell})
}

// writeStamp returns a new stamp whose bytes are all below storeMark.
func (w *worker) writeStamp() uint64 {
	w.written++
	return uint64(w.Worker+1)<<16 | w.written/storeMark<<8 | w.written%storeMark
}

// storeStamp returns a new stamp that differs from all others in every byte. ok is false if the worker has
// used up its share of such stamps. A store changes only the bytes that differ from what its page held, so
// a stamp that shared a byte with the old content could mix with another node's stamp.
func (w *worker) storeStamp() (stamp uint64, ok bool) {
	value := uint64(storeMark + w.stored*w.Workers + w.Worker)
	w.stored++
	return value * 0x0101_0101_0101_0101, value <= 0xff
}

// stamped returns cells that are filled with a stamp.
func stamped(stamp uint64, count int) []byte {
	return bytes.Repeat(binary.LittleEndian.AppendUint64(nil, stamp), count*cellBytes/stampBytes)
}

// stampsOf returns the first and the last stamp of each cell. A local disk can show half of a write too.
func stampsOf(data []byte) (seen [][2]uint64) {
	for ; len(data) >= cellBytes; data = data[cellBytes:] {
		seen = append(seen, [2]uint64{binary.LittleEndian.Uint64(data), binary.LittleEndian.Uint64(data[cellBytes-stampBytes:])})
	}
	return seen
}

func (d *descriptor) write() {
	a := access{Kind: writeCells, Cell: d.w.rand.IntN(usualCells), Count: 1 + d.w.rand.IntN(maxWrite)}
	a.Stamp = d.w.writeStamp()
	data := stamped(a.Stamp, a.Count)
	var n int
	a.Time = d.call("write", func() (err error) {
		if d.Flags&unix.O_APPEND != 0 {
			n, err = unix.Write(d.fd, data)
		} else {
			n, err = unix.Pwrite(d.fd, data, int64(a.Cell)*cellBytes)
		}
		return err
	})
	if n != len(data) {
		d.w.fault("a write of %d bytes returned %d", len(data), n)
	}
	if d.Flags&unix.O_APPEND != 0 {
		end, _ := d.seek(unix.SEEK_CUR)
		a.Kind, a.Cell = appendCells, end-a.Count
	}
	d.record(a)
	if d.Flags&unix.O_DSYNC != 0 {
		d.record(access{Kind: syncWrites, Time: a.Time})
	}
}

func (d *descriptor) truncate() {
	cells := d.w.rand.IntN(usualCells)
	at := d.call("ftruncate", func() error { return unix.Ftruncate(d.fd, int64(cells)*cellBytes) })
	d.record(access{Kind: truncate, Time: at, Cell: cells})
}

func (d *descriptor) sync() {
	d.record(access{Kind: syncFile, Time: d.call("fsync", func() error { return unix.Fsync(d.fd) })})
}

func (d *descriptor) read() {
	a := access{Kind: readCells, Cell: d.w.rand.IntN(usualCells), Count: 1 + d.w.rand.IntN(maxWrite)}
	if d.w.rand.IntN(2) == 0 {
		a.Cell, a.Count = 0, mappedCells
	}
	data := make([]byte, a.Count*cellBytes)
	var n int
	a.Time = d.call("read", func() (err error) {
		n, err = unix.Pread(d.fd, data, int64(a.Cell)*cellBytes)
		return err
	})
	a.Seen = stampsOf(data[:d.w.cellsIn(int64(max(n, 0)))*cellBytes])
	d.record(a)
}

func (d *descriptor) load() {
	a := access{Kind: loadMapped}
	d.useMap(&a, func(cell []byte) { a.Seen = stampsOf(cell) })
}

func (d *descriptor) store() {
	stamp, ok := d.w.storeStamp()
	if !ok {
		return
	}
	a, data := access{Kind: storeMapped, Stamp: stamp}, stamped(stamp, 1)
	d.useMap(&a, func(cell []byte) { copy(cell, data) })
}

// useMap accesses a random cell of the file through a shared mapping. The time of the access includes the fstat
// that shows the cell to exist.
func (d *descriptor) useMap(a *access, use func(cell []byte)) {
	if d.mapped == nil {
		protection := unix.PROT_READ
		if d.writable() {
			protection |= unix.PROT_WRITE
		}
		d.call("mmap", func() (err error) {
			d.mapped, err = unix.Mmap(d.fd, 0, mappedCells*cellBytes, protection, unix.MAP_SHARED)
			return err
		})
	}
	d.fstat()
	size := d.Accesses[len(d.Accesses)-1]
	if d.mapped == nil || size.Cell == 0 {
		return
	}
	a.Cell, a.Count = d.w.rand.IntN(min(size.Cell, mappedCells)), 1
	a.Faulted = catchFault(func() { use(d.mapped[a.Cell*cellBytes:][:cellBytes]) })
	a.Time = span{size.Time.Start, now()}
	if a.Faulted {
		d.record(access{Kind: faultMapped, Time: a.Time, Cell: a.Cell})
	}
	if !a.Faulted || a.Kind == storeMapped { // a part of the store may have taken effect
		d.record(*a)
	}
}

func catchFault(access func()) (faulted bool) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() { faulted = recover() != nil }()
	access()
	return false
}
