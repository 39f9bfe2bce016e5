package codec

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state/internal/catalog"
	"strake/proto/stripe"
)

// Read reads a snapshot whose version is at most newest, buffering one frame at a time. It validates each
// record alone and against the earlier ones, so a restored state has no dangling references. Errors: Corrupt,
// Version, and the reader's own.
func Read(r io.Reader, newest uint32) (*catalog.Tables, error) {
	s := &restorer{t: catalog.New(), r: r, newest: newest}
	if err := s.start(); err != nil {
		return nil, err
	}
	for s.section != SectionEnd {
		payload, err := s.frame()
		if err != nil {
			return nil, err
		}
		if err := s.take(payload); err != nil {
			return nil, err
		}
	}
	if n, err := io.ReadFull(r, make([]byte, 1)); n != 0 || err != io.EOF {
		return nil, corrupt("bytes after the end (%v)", err)
	}
	s.segments.Flush()
	s.putVolumes()
	if err := s.t.CheckRecords(); err != nil {
		return nil, errs.As(err, errs.Corrupt, "restore snapshot")
	}
	return s.t, nil
}

type restorer struct {
	t       *catalog.Tables
	r       io.Reader
	version uint32
	newest  uint32 // the newest version that this program reads
	section byte
	counts  [sections]uint64
	buf     []byte

	// volumes accumulates the segment counters. putVolumes stores them after all segments are read.
	volumes     map[layout.VolumeID]*catalog.Volume
	lastVolume  layout.VolumeID
	lastSegment layout.SegmentID
	segments    *catalog.SegmentLoader
	devices     map[layout.DeviceID]bool // faster to search than the table
}

func corrupt(format string, args ...any) error {
	return errs.New(errs.Corrupt, "restore snapshot", format, args...).
		WithHint("use another server's snapshot")
}

func (s *restorer) start() error {
	s.volumes, s.segments, s.devices = map[layout.VolumeID]*catalog.Volume{}, s.t.LoadSegments(), map[layout.DeviceID]bool{}
	var b [16]byte
	if _, err := io.ReadFull(s.r, b[:]); err != nil {
		return errs.As(err, errs.Corrupt, "restore snapshot header")
	}
	le := binary.LittleEndian
	if string(b[:8]) != snapshotMagic || crc32.Checksum(b[:12], stripe.Castagnoli) != le.Uint32(b[12:]) {
		return corrupt("not a snapshot, or its header is corrupt")
	}
	s.version = le.Uint32(b[8:])
	if s.version < FirstVersion || s.version > s.newest {
		return errs.New(errs.Version, "restore snapshot", "version %d, this program reads %d to %d", s.version, FirstVersion, s.newest).WithHint(NewerProgram)
	}
	s.t.Version = max(s.version, catalog.FirstCounted)
	return nil
}

// frame reads and verifies one frame. The payload that it returns is valid until the next call.
func (s *restorer) frame() ([]byte, error) {
	var head [FrameHeader]byte
	if _, err := io.ReadFull(s.r, head[:]); err != nil {
		return nil, errs.As(err, errs.Corrupt, "restore snapshot frame")
	}
	n := int(binary.LittleEndian.Uint32(head[4:]))
	if head[1]|head[2]|head[3] != 0 || n == 0 || n > maxFrame || s.rank(head[0]) < max(s.rank(s.section), 1) {
		return nil, corrupt("frame of section %d with %d bytes after section %d", head[0], n, s.section)
	}
	if head[0] == SectionCell && s.section == SectionCell || s.section == 0 && head[0] != SectionCell {
		return nil, corrupt("the cell record is not the first and only record of its frame")
	}
	s.buf = slices.Grow(s.buf[:0], n+4)[:n+4]
	if _, err := io.ReadFull(s.r, s.buf); err != nil {
		return nil, errs.As(err, errs.Corrupt, "restore snapshot frame of section %d", head[0])
	}
	sum := crc32.Update(crc32.Checksum(head[:], stripe.Castagnoli), stripe.Castagnoli, s.buf[:n])
	if sum != binary.LittleEndian.Uint32(s.buf[n:]) {
		return nil, corrupt("a frame of section %d does not match its checksum", head[0])
	}
	s.section = head[0]
	return s.buf[:n], nil
}

// rank returns a section's position in sectionOrder, or -1 if the snapshot's version has no such section.
func (s *restorer) rank(section byte) int {
	if int(section) >= sectionsOf(s.version) {
		return -1
	}
	return bytes.IndexByte(sectionOrder[:], section)
}

// take reads the records of one frame.
func (s *restorer) take(payload []byte) error {
	for len(payload) > 0 {
		rest, err := s.record(payload)
		if err != nil {
			return err
		}
		payload = rest
		if s.section != SectionEnd {
			s.counts[s.section]++
		} else if len(payload) > 0 {
			return corrupt("more than one end marker")
		}
	}
	return nil
}

func (s *restorer) record(b []byte) (rest []byte, err error) {
	switch s.section {
	case SectionCell:
		return restoreAs(b, s.putCell)
	case SectionServers:
		return restoreAs(b, s.putServer)
	case SectionDevices:
		return restoreAs(b, s.putDevice)
	case SectionSessions:
		return restoreAs(b, s.putSession)
	case SectionVolumes:
		return restoreAs(b, s.putVolume)
	case SectionFrozen:
		return restoreAs(b, s.putSnapshot)
	case SectionSegments:
		return s.putSegment(b)
	case SectionRecent:
		return restoreAs(b, s.putRecent)
	case SectionRows:
		return restoreAs(b, s.putRow)
	}
	if s.version < catalog.FirstCounted {
		return restoreAs(b, s.endOld)
	}
	return restoreAs(b, s.end)
}

// restoreAs decodes one CBOR record and passes it to put. It rejects non-canonical encodings.
func restoreAs[R any](b []byte, put func(*R) error) (rest []byte, err error) {
	r := new(R)
	rest, err = must(decMode, errDec).UnmarshalFirst(b, r)
	if err != nil {
		return nil, DecodeError(err, "restore record")
	}
	again, err := Marshal(r)
	if err != nil || !bytes.Equal(again, b[:len(b)-len(rest)]) {
		return nil, corrupt("a record's encoding is not canonical")
	}
	return rest, put(r)
}

// Skip reads exactly one snapshot from r, by the lengths of its frames. It
// verifies nothing else. Errors: Corrupt, and the reader's own.
func Skip(r io.Reader) error {
	const fileHeader, frameSum = 16, 4
	if _, err := io.CopyN(io.Discard, r, fileHeader); err != nil {
		return err
	}
	for head := [FrameHeader]byte{}; head[0] != SectionEnd; {
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return err
		}
		n := int64(binary.LittleEndian.Uint32(head[4:]))
		if n == 0 || n > maxFrame {
			return corrupt("frame of section %d with %d bytes", head[0], n)
		}
		if _, err := io.CopyN(io.Discard, r, n+frameSum); err != nil {
			return err
		}
	}
	return nil
}

func (s *restorer) putCell(r *CellRecord) error {
	if s.counts[SectionCell] > 0 {
		return corrupt("two cell records")
	}
	if r.Cell.ID != 0 && catalog.CheckShardLength("restore", r.Cell.ShardLength) != nil {
		return corrupt("cell with shards of %d bytes", r.Cell.ShardLength)
	}
	s.t.Cell, s.t.Last, s.t.Applied = r.Cell, r.Last, r.Applied
	s.t.Classes, s.t.Reservations, s.t.QoSChanged = r.Classes, r.Reservations, r.QoSChanged
	s.t.RowsChanged = r.RowsChanged
	return errs.As(catalog.CheckQoS(s.t), errs.Corrupt, "restore snapshot")
}

func (s *restorer) putServer(r *catalog.Server) error {
	last, _, _ := s.t.Servers.Max()
	if r.ID <= last || r.ID > s.t.Last.Server || s.serverTaken(r.UUID) {
		return corrupt("server %d after %d", r.ID, last)
	}
	s.t.PutServer(r)
	return nil
}

func (s *restorer) serverTaken(u layout.UUID) bool {
	_, ok := s.t.ServerByUUID.Get(string(u[:]))
	return ok
}

func (s *restorer) deviceTaken(u layout.UUID) bool {
	_, ok := s.t.DeviceByUUID.Get(string(u[:]))
	return ok
}

func (s *restorer) putDevice(r *catalog.Device) error {
	last, _, _ := s.t.Devices.Max()
	owner, ok := s.t.Servers.Get(r.Server)
	if r.ID <= last || r.ID > s.t.Last.Device || s.deviceTaken(r.UUID) || !ok || r.State > catalog.DeviceDead || !slices.Contains(owner.Devices, r.ID) {
		return corrupt("device %d of server %d after device %d", r.ID, r.Server, last)
	}
	s.t.PutDevice(r)
	s.devices[r.ID] = true
	return nil
}

func (s *restorer) putSession(r *catalog.Session) error {
	if last, _, _ := s.t.Sessions.Max(); r.ID <= last || r.ID > s.t.Last.Session {
		return corrupt("session %d after %d", r.ID, last)
	}
	s.t.PutSession(r)
	return nil
}

func (s *restorer) putVolume(r *catalog.Volume) error {
	_, held := s.t.Sessions.Get(r.Holder)
	if r.ID <= s.lastVolume || r.ID > s.t.Last.Volume || r.Holder != 0 && !held || r.Check() != nil {
		return corrupt("volume %d after %d", r.ID, s.lastVolume)
	}
	if _, taken := s.t.Names.Get(catalog.NameKey(r.Tenant, r.Name)); taken && !r.Removed {
		return corrupt("two volumes called %s", r.FullName())
	}
	s.lastVolume = r.ID
	s.volumes[r.ID] = r
	s.t.PutVolume(r) // putVolumes adds the segment counters later
	return nil
}

func (s *restorer) putSegment(b []byte) (rest []byte, err error) {
	id, n := binary.Uvarint(b)
	size, m := binary.Uvarint(b[max(n, 0):])
	if n <= 0 || m <= 0 || size > uint64(len(b)-n-m) || layout.SegmentID(id) <= s.lastSegment || layout.SegmentID(id) > s.t.Last.Segment {
		return nil, corrupt("segment %d of %d bytes after %d", id, size, s.lastSegment)
	}
	if n != len(binary.AppendUvarint(nil, id)) || m != len(binary.AppendUvarint(nil, size)) {
		return nil, corrupt("segment %d: a number is not in its shortest encoding", id)
	}
	end := n + m + int(size)
	record := string(b[n+m : end])
	seg, err := catalog.Unpack(layout.SegmentID(id), record)
	if err != nil {
		return nil, err
	}
	v := s.volumes[seg.Volume]
	if v == nil || v.CheckSegment(seg) != nil {
		return nil, corrupt("segment %d does not belong to volume %d", id, seg.Volume)
	}
	for _, p := range seg.Placements {
		if !s.devices[p.Device] {
			return nil, corrupt("segment %d on device %d, which does not exist", id, p.Device)
		}
	}
	s.lastSegment = seg.ID
	s.segments.Put(seg, record, v)
	return b[end:], nil
}

func (s *restorer) putRecent(r *catalog.Remembered) error {
	last, _, _ := s.t.RecentOrder.Max()
	_, twice := s.t.Recent.Get(r.ID)
	if r.Index <= last || r.Index > s.t.Applied || r.ID == 0 || twice || s.t.Recent.Len() == catalog.MaxRecent {
		return corrupt("remembered command %d at index %d after %d", r.ID, r.Index, last)
	}
	s.t.PutRemembered(r)
	return nil
}

func (s *restorer) putRow(r *catalog.Row) error {
	if last, _, _ := s.t.Rows.Max(); string(r.Key) <= last || len(r.Value) == 0 || r.Check() != nil {
		return corrupt("row %d is out of order or has an impossible size", s.counts[SectionRows])
	}
	s.t.PutRow(*r)
	return nil
}

// putSnapshot restores a snapshot. Volumes are read earlier, so CheckRecords verifies their origins at the
// end.
func (s *restorer) putSnapshot(r *catalog.Frozen) error {
	last, _, _ := s.t.Snapshots.Max()
	v := s.volumes[r.Volume]
	if r.ID <= last || r.ID > s.t.Last.Snapshot || v == nil || r.Check() != nil {
		return corrupt("snapshot %d of volume %d after %d", r.ID, r.Volume, last)
	}
	if _, taken := s.t.SnapshotNames.Get(catalog.SnapshotKey(r.Family, r.Name)); taken && !r.Removed {
		return corrupt("two snapshots of volume %d called %s", r.Family, r.Name)
	}
	s.t.PutSnapshot(r)
	return nil
}

// endOld reads the end marker of a version 1 snapshot.
func (s *restorer) endOld(counts *[SectionEnd]uint64) error {
	return s.end(new(append(counts[:], 0)))
}

func (s *restorer) end(counts *[]uint64) error {
	if !slices.Equal(*counts, s.counts[:sectionsOf(s.version)]) {
		return corrupt("records are missing: %v of %v", s.counts, *counts)
	}
	return nil
}

// putVolumes stores the volumes again, now with their segment counters.
func (s *restorer) putVolumes() {
	s.t.Volumes.Copy().Scan(func(id layout.VolumeID, _ *catalog.Volume) bool {
		s.t.PutVolume(s.volumes[id])
		return true
	})
}
