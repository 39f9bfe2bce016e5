package names

import (
	"strake/files"
	"strake/proto/filespb"
)

// This file has the rows that account for the addresses of the data volumes. Each granted address is in exactly one of
// them until it is discarded (invariant F2 of package files).

// span is consecutive blocks of a data volume.
type span struct {
	volume  files.VolumeNumber
	address files.Address
	count   uint64
}

func spanIn(r *filespb.Range) span {
	return span{files.VolumeNumber(r.GetVolume()), files.Address(r.GetAddress()), r.GetCount()}
}

func (s span) message() *filespb.Range {
	return &filespb.Range{Volume: uint64(s.volume), Address: uint64(s.address), Count: s.count}
}

// limit returns the address after the last block.
func (s span) limit() files.Address { return s.address.Plus(s.count) }

// extent maps blocks of a file to a span.
type extent struct {
	block uint64 // its first block in the file
	span
	born files.Clock // of the commit that added it
}

// end returns the block of the file after the extent.
func (e extent) end() uint64 { return e.block + e.count }

// clip returns the part of e within a range of the file, which may be empty.
func (e extent) clip(from, to uint64) extent {
	from, to = max(from, e.block), min(to, e.end())
	part := span{e.volume, e.address.Plus(from - e.block), to - min(from, to)}
	return extent{from, part, e.born}
}

func extentPrefix(file files.Inode) string { return pack(extents, uint64(file)) }

// extentKey orders a file's extents by their ends, so that the one that holds a block is the first after that block.
func extentKey(file files.Inode, end uint64) string { return pack(extentPrefix(file), end) }

func (e extent) encode() string {
	return pack("", e.count, uint64(e.volume), uint64(e.address), uint64(e.born))
}

func extentOf(key, value string) extent {
	k, v := keyDecoder(key), decoder{value}
	k.inode()
	end, count := k.number(), v.number()
	return extent{block: end - count, span: span{v.volume(), v.address(), count}, born: v.clock()}
}

// volume is a data volume.
type volume struct {
	number files.VolumeNumber
	owner  files.Session // the session that may write it, or 0
	next   files.Address // the first address that was never granted
	blocks uint64        // in extents, or in garbage that is not yet to be discarded
	// flushed is a position in the volume's log that is past the writes of all its extents.
	flushed files.Position
	retired bool // it is never granted again
}

func volumeKey(number files.VolumeNumber) string { return pack(volumes, uint64(number)) }

func (v volume) encode() string {
	var retired uint64
	if v.retired {
		retired = 1
	}
	return pack("", uint64(v.owner), uint64(v.next), v.blocks, v.flushed.Epoch, v.flushed.Seq, retired)
}

func volumeOf(key, value string) volume {
	k, v := keyDecoder(key), decoder{value}
	return volume{
		number:  k.volume(),
		owner:   v.session(),
		next:    v.address(),
		blocks:  v.number(),
		flushed: files.Position{Epoch: v.number(), Seq: v.number()},
		retired: v.number() != 0,
	}
}

// An unclaimed row holds granted addresses that no commit has claimed. Like an extent, it is found by its end.
func unclaimedPrefix(number files.VolumeNumber) string { return pack(unclaimed, uint64(number)) }

func unclaimedKey(number files.VolumeNumber, end files.Address) string {
	return pack(unclaimedPrefix(number), uint64(end))
}

func encodeUnclaimed(start files.Address) string { return pack("", uint64(start)) }

func unclaimedOf(key, value string) (number files.VolumeNumber, start, end files.Address) {
	k, v := keyDecoder(key), decoder{value}
	return k.volume(), v.address(), k.address()
}

// dropped is a span that was part of a file from one clock until another.
type dropped struct {
	span
	born, dead files.Clock
}

// A garbage row holds a dropped span that an open file or a snapshot may still need. The oldest comes first.
func (d dropped) garbageKey() string {
	return pack(garbage, uint64(d.dead), uint64(d.volume), uint64(d.address))
}

func (d dropped) encodeGarbage(file files.Inode) string {
	return pack("", d.count, uint64(d.born), uint64(file))
}

func garbageOf(key, value string) (d dropped, file files.Inode) {
	k, v := keyDecoder(key), decoder{value}
	d = dropped{dead: k.clock(), span: span{k.volume(), k.address(), v.number()}, born: v.clock()}
	return d, v.inode()
}

// A held row holds a dropped span under the ID of the newest snapshot that needs it.
func heldPrefix(snapshot uint64) string { return pack(held, snapshot) }

func (d dropped) heldKey(snapshot uint64) string {
	return pack(heldPrefix(snapshot), uint64(d.volume), uint64(d.address))
}

func (d dropped) encodeHeld() string { return pack("", d.count, uint64(d.born), uint64(d.dead)) }

func heldOf(key, value string) (d dropped, snapshot uint64) {
	k, v := keyDecoder(key), decoder{value}
	snapshot = k.number()
	return dropped{span: span{k.volume(), k.address(), v.number()}, born: v.clock(), dead: v.clock()}, snapshot
}

// A discard row holds a span that nothing needs, until its discard is flushed.
func discardPrefix(number files.VolumeNumber) string { return pack(discards, uint64(number)) }

func (s span) discardKey() string    { return pack(discardPrefix(s.volume), uint64(s.address)) }
func (s span) encodeDiscard() string { return pack("", s.count) }

func discardOf(key, value string) span {
	k, v := keyDecoder(key), decoder{value}
	return span{k.volume(), k.address(), v.number()}
}
