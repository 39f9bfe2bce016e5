package codec

import (
	"encoding/binary"
	"hash/crc32"
	"io"

	"strake/internal/layout"
	"strake/meta/state/internal/catalog"
	"strake/proto/stripe"
)

// A snapshot is a header followed by frames. Integers are little-endian. The format is frozen:
//
//	 0  8  magic "STRKMETA"
//	 8  4  version of the state, at least 2; see state.Version. Version 1, which has no
//	       sections above 8, can still be read
//	12  4  CRC32C of the 12 bytes before
//	then frames:
//	 0  1  section      1  3  zero
//	 4  4  length n of the payload, 1 to 1 MiB
//	 8  n  payload
//	 .. 4  CRC32C of all bytes of the frame before
//
// Sections come in the order below. A section may span many frames, but a record is never split.
//
//	1  cell      CBOR: identity, last ids, applied index; one record
//	2  servers   CBOR records by id       3  devices   the same
//	4  sessions  the same                 5  volumes   the same
//	9  snapshots of volumes: CBOR records by id
//	6  segments  by id: uvarint id, uvarint length, the record (see catalog/pack.go)
//	7  recent    CBOR: remembered commands by log index
//	10 rows      since version 9: CBOR records by key
//	8  end       CBOR: how many records each section had, by its number
//
// Everything else is derived. There is no compression and no timestamp, so equal states have equal bytes.
const (
	snapshotMagic = "STRKMETA"
	FrameHeader   = 8
	maxFrame      = 1 << 20
	frameTarget   = 64 << 10 // a frame is written once it has this much

	SectionCell     = 1
	SectionServers  = 2
	SectionDevices  = 3
	SectionSessions = 4
	SectionVolumes  = 5
	SectionSegments = 6
	SectionRecent   = 7
	SectionEnd      = 8
	SectionFrozen   = 9
	SectionRows     = 10
	sections        = 11 // one more than the highest
)

// sectionsOf returns one more than the highest section of a version.
func sectionsOf(version uint32) int {
	switch {
	case version < catalog.FirstCounted:
		return SectionEnd + 1
	case version < catalog.RowsVersion:
		return SectionRows
	}
	return sections
}

// sectionOrder is the order in which sections come.
var sectionOrder = [...]byte{0, SectionCell, SectionServers, SectionDevices, SectionSessions, SectionVolumes,
	SectionFrozen, SectionSegments, SectionRecent, SectionRows, SectionEnd}

// CellRecord is section 1.
type CellRecord struct {
	Cell    catalog.Cell    `cbor:"1,keyasint"`
	Last    catalog.LastIDs `cbor:"2,keyasint"`
	Applied uint64          `cbor:"3,keyasint"`

	// These fields are optional in every version, and are omitted when empty.
	Classes      catalog.ClassTable       `cbor:"4,keyasint,omitempty"`
	Reservations catalog.ReservationTable `cbor:"5,keyasint,omitempty"`
	QoSChanged   uint64                   `cbor:"6,keyasint,omitempty"`
	RowsChanged  uint64                   `cbor:"7,keyasint,omitempty" since:"9"`
}

// Write writes the tables as a stream.
func Write(w io.Writer, t *catalog.Tables) (int64, error) {
	f := &frameWriter{w: w}
	f.start(t.Version)
	f.record(SectionCell, CellRecord{t.Cell, t.Last, t.Applied, t.Classes, t.Reservations, t.QoSChanged, t.RowsChanged})
	t.Servers.Scan(func(_ layout.ServerID, r *catalog.Server) bool { return f.record(SectionServers, r) })
	t.Devices.Scan(func(_ layout.DeviceID, r *catalog.Device) bool { return f.record(SectionDevices, r) })
	t.Sessions.Scan(func(_ layout.SessionID, r *catalog.Session) bool { return f.record(SectionSessions, r) })
	t.Volumes.Scan(func(_ layout.VolumeID, r *catalog.Volume) bool { return f.record(SectionVolumes, r) })
	t.Snapshots.Scan(func(_ layout.SnapshotID, r *catalog.Frozen) bool { return f.record(SectionFrozen, r) })
	t.Segments.Scan(func(id layout.SegmentID, r string) bool { return f.segment(id, r) })
	t.RecentOrder.Scan(func(_ uint64, id catalog.CommandID) bool {
		r, _ := t.Recent.Get(id)
		return f.record(SectionRecent, r)
	})
	t.Rows.Scan(func(key, value string) bool {
		return f.record(SectionRows, catalog.Row{Key: []byte(key), Value: []byte(value)})
	})
	f.record(SectionEnd, f.counts[:sectionsOf(t.Version)])
	f.flush()
	return f.written, f.err
}

// frameWriter gathers records into frames. It writes nothing after the first error.
type frameWriter struct {
	w       io.Writer
	section byte
	buf     []byte // the frame that is being gathered, header included
	counts  [sections]uint64
	written int64
	err     error
}

func (f *frameWriter) start(version uint32) {
	b := binary.LittleEndian.AppendUint32([]byte(snapshotMagic), version)
	f.write(binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, stripe.Castagnoli)))
}

// record adds a CBOR record. It returns false once an error has occurred.
func (f *frameWriter) record(section byte, r any) bool {
	b, err := Marshal(r)
	if err != nil && f.err == nil {
		f.err = err
	}
	return f.add(section, b)
}

func (f *frameWriter) segment(id layout.SegmentID, record string) bool {
	var head [2 * binary.MaxVarintLen64]byte
	b := binary.AppendUvarint(head[:0], uint64(id))
	b = binary.AppendUvarint(b, uint64(len(record)))
	return f.add(SectionSegments, b, []byte(record))
}

func (f *frameWriter) add(section byte, parts ...[]byte) bool {
	if section != f.section || len(f.buf) >= frameTarget {
		f.flush()
		f.section = section
		f.buf = append(f.buf[:0], section, 0, 0, 0, 0, 0, 0, 0)
	}
	for _, p := range parts {
		f.buf = append(f.buf, p...)
	}
	if section != SectionEnd {
		f.counts[section]++
	}
	return f.err == nil
}

func (f *frameWriter) flush() {
	if len(f.buf) == 0 {
		return
	}
	binary.LittleEndian.PutUint32(f.buf[4:], uint32(len(f.buf)-FrameHeader))
	f.write(binary.LittleEndian.AppendUint32(f.buf, crc32.Checksum(f.buf, stripe.Castagnoli)))
	f.buf = f.buf[:0]
}

func (f *frameWriter) write(b []byte) {
	if f.err != nil {
		return
	}
	n, err := f.w.Write(b)
	f.written += int64(n)
	f.err = err
}
