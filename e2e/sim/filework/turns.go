package filework

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"syscall"
	"time"

	"strake/files"
	"strake/files/node"
)

// Nodes write two shared files without locks. They append records to logFile, and write them to fixed,
// disjoint places (slots) of slotFile. No node may lose or move another's record (F-turns in doc.go).

const (
	// A record begins with its number. The log's records have at most maxRecord bytes, and maxRecords of
	// them fit into maxFile.
	numberBytes, maxRecord = 2, 256
	maxRecords             = maxFile / maxRecord
	// The slots fill three blocks. slotStride is prime to their count, so it scatters the records over all of them.
	slotBytes, slotFileBytes = 16, 3 * files.BlockSize
	slotStride               = 101
)

// record is some bytes that one task writes once. Its times are those of the model's clock, and each is 0
// until its event has happened.
type record struct {
	data   []byte
	offset uint64 // of an append, only once it has returned
	began  int64
	ended  int64 // the write has succeeded
	acked  int64 // a sync or the close has succeeded
}

// newRecord returns a record with no zeros after its number, or nil if the file already has maxRecords.
func (p *program) newRecord(f sharedFile, size int) *record {
	number := len(p.records[f]) + 1
	if number > maxRecords {
		return nil
	}
	r := &record{data: binary.BigEndian.AppendUint16(nil, uint16(number)), began: p.tick()}
	for len(r.data) < size {
		r.data = append(r.data, byte(1+p.Rand.IntN(255)))
	}
	if f == slotFile {
		r.offset = uint64(number * slotStride * slotBytes % slotFileBytes)
	}
	p.records[f] = append(p.records[f], r)
	return r
}

// writeRecords writes a few records, slowly enough for other nodes' writes to interleave with them, and
// closes the handle.
func (p *program) writeRecords(h *node.Handle, f sharedFile, size int, write func(*record) error) {
	var written []*record
	acknowledge := func(err error) {
		for _, r := range written {
			if err == nil && r.acked == 0 {
				r.acked = p.tick()
			}
		}
	}
	for range 1 + p.Rand.IntN(5) {
		r := p.newRecord(f, size)
		if r == nil || write(r) != nil {
			break
		}
		r.ended = p.tick()
		written = append(written, r)
		p.Note("record", uint64(f), uint64(binary.BigEndian.Uint16(r.data)), r.offset)
		if p.Chance(100) {
			p.maybeInjectFault()
		}
		if p.Chance(700) {
			p.pause(time.Second)
		}
		if p.Chance(200) {
			acknowledge(h.Sync(background))
		}
	}
	acknowledge(h.Close(background))
}

func (p *program) appendRecords() {
	h, err := p.openShared(logFile, true)
	if err != nil {
		return
	}
	p.writeRecords(h, logFile, numberBytes+p.Rand.IntN(maxRecord-numberBytes), func(r *record) (err error) {
		reloads := h.Reloads()
		r.offset, _, err = h.AppendPiece(background, node.Piece{Data: r.data})
		if h.Reloads() != reloads {
			p.Rare("an append after another node's")
		}
		return err
	})
}

// fillSlots writes records into their slots, directly or as a shared map would. The kernel has one copy of each block
// for a whole node, so only one task of a node does this at a time.
func (p *program) fillSlots() {
	if p.fillingSlots {
		return
	}
	p.fillingSlots = true
	defer func() { p.fillingSlots = false }()
	h, err := p.openShared(slotFile, true)
	if err != nil {
		return
	}
	h.TrackPages()
	if err := h.Extend(background, slotFileBytes); err != nil {
		_ = h.Close(background) // no record was written
		return
	}
	copies := map[uint64][]byte{}
	p.writeRecords(h, slotFile, slotBytes, func(r *record) error {
		start := r.offset - r.offset%files.BlockSize
		mapped := p.Chance(600)
		if mapped && copies[start] == nil {
			copies[start] = make([]byte, files.BlockSize)
			if _, err := h.ReadPages(background, copies[start], start); err != nil {
				return err
			}
			p.pause(time.Second)
		}
		if copies[start] != nil {
			copy(copies[start][r.offset-start:], r.data)
		}
		if !mapped {
			_, err := h.WriteAt(background, r.data, r.offset)
			return err
		}
		if _, outdated, _ := h.CachedPages(); outdated {
			p.Rare("a block merged with another node's")
		}
		return h.WriteBack(background, copies[start], start)
	})
}

// readRecords reads the log or the slots, and checks them.
func (p *program) readRecords(f sharedFile) error {
	since := p.tick()
	var content []byte
	h, err := p.openShared(f, false)
	if err == nil {
		content, err = readAll(h)
		_ = h.Close(background) // it was only read
	}
	if err != nil && err != syscall.ENOENT {
		return err
	}
	found := p.recordsOfSlots
	if f == logFile {
		found = p.recordsOfLog
	}
	present := found(content)
	for i, r := range p.records[f] {
		if r.acked != 0 && r.acked < since && !slices.Contains(present, r) {
			p.Fail("F-turns: %s lacks record %d at %d, which was acknowledged", f.name(), i+1, r.offset)
		}
	}
	return nil
}

// recordAt returns the record with which some bytes begin, or nil.
func (m *Model) recordAt(f sharedFile, content []byte) *record {
	if len(content) < numberBytes {
		return nil
	}
	i := int(binary.BigEndian.Uint16(content)) - 1
	if i < 0 || i >= len(m.records[f]) || !bytes.HasPrefix(content, m.records[f][i].data) {
		return nil
	}
	return m.records[f][i]
}

// recordsOfLog returns the records of the log, which must be whole, in order, and at the offsets that were
// returned to their writers.
func (m *Model) recordsOfLog(content []byte) (present []*record) {
	var lastBegan int64
	for offset := 0; offset < len(content); {
		r := m.recordAt(logFile, content[offset:])
		switch {
		case r == nil || slices.Contains(present, r):
			m.Fail("F-turns: the log has no new, whole record at %d", offset)
			return present
		case r.ended != 0 && r.offset != uint64(offset):
			m.Fail("F-turns: the record that was appended at %d is at %d", r.offset, offset)
		case r.ended != 0 && r.ended < lastBegan:
			m.Fail("F-turns: the record at %d follows one that was appended after it", offset)
		}
		present = append(present, r)
		lastBegan = max(lastBegan, r.began)
		offset += len(r.data)
	}
	return present
}

// recordsOfSlots returns the records in the slots, each of which must be empty or hold the record that
// belongs there.
func (m *Model) recordsOfSlots(content []byte) (present []*record) {
	for offset := 0; offset < len(content); offset += slotBytes {
		slot := content[offset:min(len(content), offset+slotBytes)]
		if r := m.recordAt(slotFile, slot); r != nil && r.offset == uint64(offset) {
			present = append(present, r)
		} else if cmp.Or(slot...) != 0 {
			m.Fail("F-turns: the slot at %d has bytes that nobody wrote there", offset)
		}
	}
	return present
}
