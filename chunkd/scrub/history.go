package scrub

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"

	"google.golang.org/protobuf/proto"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// A scrub's history is a file in its device's directory: a CRC32C, little-endian, of the
// pb.ScrubDevice that follows. It is replaced by a rename.
const (
	historyFile = "FINDINGS"
	historyTemp = historyFile + ".new"
	maxHistory  = 1 << 20 // bytes
)

// load restores findings and totals from before a restart. A damaged file is ignored: the
// metadata service has the findings that were reported, and a cycle finds the rest again.
func (s *deviceScrub) load() {
	if s.dev.Dir == nil {
		return
	}
	h, err := readHistory(s.dev.Dir)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			s.owner.log.Warn("cannot read earlier scrub findings", "device", s.dev.ID, "err", err)
		}
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hashed.Store(h.Hashed)
	s.stats.Found, s.stats.FinishedUnix = h.Found, h.FinishedUnix
	for _, f := range h.Findings {
		s.findings = append(s.findings, finding{shard: f.Shard, at: layout.ShardOffset(f.Offset), kind: errs.Kind(f.Kind), text: withoutRemovalAdvice(f.Message),
			accepted: f.Taken, unsealed: f.Unsealed, restored: true})
	}
}

// save makes findings and totals durable. A failure, such as a full disk, does not stop the scrub.
func (s *deviceScrub) save() {
	if s.dev.Dir == nil || s.dev.Store.Err() != nil {
		return
	}
	s.saving.Lock()
	defer s.saving.Unlock()
	s.mu.Lock()
	h := &pb.ScrubDevice{Found: s.stats.Found, FinishedUnix: s.stats.FinishedUnix, Findings: findingsToPB(s.findings), Hashed: s.hashed.Load()}
	s.mu.Unlock()
	if err := writeHistory(s.dev.Dir, h); err != nil {
		s.owner.log.Warn("cannot save scrub findings", "device", s.dev.ID, "err", err)
	}
}

func readHistory(dir vfs.FS) (*pb.ScrubDevice, error) {
	f, err := dir.OpenRead(historyFile)
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	b := make([]byte, min(max(size, 0), maxHistory))
	if err == nil {
		_, err = f.ReadAt(b, 0)
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	if len(b) < crc32.Size || binary.LittleEndian.Uint32(b) != crc32.Checksum(b[crc32.Size:], stripe.Castagnoli) {
		return nil, errs.New(errs.Corrupt, "read "+historyFile, "checksum mismatch")
	}
	h := &pb.ScrubDevice{}
	return h, proto.Unmarshal(b[crc32.Size:], h)
}

func writeHistory(dir vfs.FS, h *pb.ScrubDevice) error {
	body, err := proto.Marshal(h)
	if err != nil {
		return err
	}
	if err := dir.Remove(historyTemp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := dir.Create(historyTemp)
	if err != nil {
		return err
	}
	sum := binary.LittleEndian.AppendUint32(nil, crc32.Checksum(body, stripe.Castagnoli))
	if _, err = f.WriteAt(append(sum, body...), 0); err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := dir.Rename(historyTemp, historyFile); err != nil {
		return err
	}
	return dir.SyncDir(".")
}
