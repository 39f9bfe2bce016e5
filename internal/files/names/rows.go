package names

import (
	"math/bits"
	"syscall"

	"strake/internal/files/filespb"
)

// The tables, by the first byte of their keys.
const (
	headerRow, inodes, entries, targets, extents, ages = "H", "i", "e", "l", "x", "o"
	sessions, replies, locks, grants                   = "s", "r", "k", "w"
	volumes, unclaimed, garbage, held, discards        = "v", "u", "g", "h", "d"
)

const smallNumbers = 248

// pack returns a prefix followed by numbers.
func pack(prefix string, numbers ...uint64) string {
	b := append(make([]byte, 0, 64), prefix...)
	for _, n := range numbers {
		if n < smallNumbers {
			b = append(b, byte(n))
			continue
		}
		length := (bits.Len64(n) + 7) / 8
		b = append(b, byte(smallNumbers-1+length))
		for length--; length >= 0; length-- {
			b = append(b, byte(n>>(8*length)))
		}
	}
	return string(b)
}

// unpack reads numbers, and returns the text after them.
func unpack(s string, numbers ...*uint64) string {
	for _, n := range numbers {
		if *n = 0; s == "" {
			continue
		}
		length := int(s[0]) - (smallNumbers - 1)
		if length <= 0 {
			*n = uint64(s[0])
		}
		for s = s[1:]; length > 0 && s != ""; length, s = length-1, s[1:] {
			*n = *n<<8 | uint64(s[0])
		}
	}
	return s
}

// header holds the counters of a file system.
type header struct{ clock, lastInode, lastVolume, used, names uint64 }

func (h header) encode() string { return pack("", h.clock, h.lastInode, h.lastVolume, h.used, h.names) }

// The stages of a file. Only those of a cache are ever hidden.
const (
	visible = iota
	hiddenWriting
	hiddenClosed
)

type inode struct {
	number                          uint64
	mode, uid, gid                  uint64
	size, blocks, extents, version  uint64
	parent                          uint64 // of a directory
	writer                          uint64 // the session that has its lock
	stage, mtime, ctime, accessTime uint64
}

func (in *inode) is(kind uint64) bool { return in.mode&syscall.S_IFMT == kind }

func (in *inode) encode() string {
	return pack("", in.mode, in.uid, in.gid, in.size, in.blocks, in.extents, in.version, in.parent, in.writer, in.stage,
		in.mtime, in.mtime^in.ctime, in.mtime^in.accessTime)
}

func inodeOf(number uint64, value string) (in inode) {
	unpack(value, &in.mode, &in.uid, &in.gid, &in.size, &in.blocks, &in.extents, &in.version, &in.parent, &in.writer, &in.stage,
		&in.mtime, &in.ctime, &in.accessTime)
	in.number, in.ctime, in.accessTime = number, in.mtime^in.ctime, in.mtime^in.accessTime
	return in
}

func (in *inode) attr() *filespb.Attr {
	return &filespb.Attr{Inode: in.number, Mode: uint32(in.mode), Uid: uint32(in.uid), Gid: uint32(in.gid), Size: in.size, Blocks: in.blocks,
		Atime: int64(in.accessTime), Mtime: int64(in.mtime), Ctime: int64(in.ctime), Version: in.version}
}

type extent struct{ block, count, volume, address, born uint64 }

func (e extent) end() uint64 { return e.block + e.count }

// clip returns the part of e within a range of the file, which may be empty.
func (e extent) clip(from, to uint64) extent {
	from, to = max(from, e.block), min(to, e.end())
	return extent{from, to - min(from, to), e.volume, e.address + from - e.block, e.born}
}

func extentOf(key, value string) (inode uint64, e extent) {
	unpack(key[1:], &inode, &e.block)
	unpack(value, &e.count, &e.volume, &e.address, &e.born)
	e.block -= e.count
	return inode, e
}

type volume struct{ number, owner, next, blocks, epoch, seq, retired uint64 }

func (v volume) encode() string {
	return pack("", v.owner, v.next, v.blocks, v.epoch, v.seq, v.retired)
}

func volumeOf(key, value string) (v volume) {
	unpack(key[1:], &v.number)
	unpack(value, &v.owner, &v.next, &v.blocks, &v.epoch, &v.seq, &v.retired)
	return v
}
