package chunkd

import (
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

// restoredFile holds the number of the latest restore of the cell that a device took part
// in. Metadata servers from before that restore refuse the device. A file that is missing
// or damaged counts as no restore.
//
//	NUMBER CRC32C, in decimal and in 8 hexadecimal digits
const restoredFile = "RESTORED"

func encodeNumber(n uint64) []byte {
	b := strconv.AppendUint(nil, n, 10)
	return fmt.Appendf(b, " %08x\n", crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

// decodeNumber returns 0 if b is not a valid output of encodeNumber.
func decodeNumber(b []byte) uint64 {
	text, _, _ := strings.Cut(string(b), " ")
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || string(encodeNumber(n)) != string(b) {
		return 0
	}
	return n
}

// learnRestored records a restore. Calls do not race: after startup only the heartbeat loop calls it.
func (s *Server) learnRestored(n uint64) { s.restored.Store(max(s.restored.Load(), n)) }

// saveStateFiles updates the METAS, LEVEL and RESTORED files on the devices if they are out of date.
func (s *Server) saveStateFiles() {
	s.saveMetas()
	s.saveLevel()
	n := s.restored.Load()
	for _, d := range s.devices {
		if d.restored >= n {
			continue
		}
		d.restored = n // after a failure, the next start tries again
		if err := writeStateFile(d.fs, restoredFile, encodeNumber(n)); err != nil {
			s.log.Warn("cannot record the cell's restore on a device", "device", d.dir, "err", err)
		}
	}
}
