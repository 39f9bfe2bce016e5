package chunkd

import (
	"strake/internal/layout"
	"strake/internal/version"
)

// levelFile records the highest format level that a device's data may use, encoded like restoredFile. It exists
// once the cell's upgrade is finalized, so that the level outlasts a restore of older metadata. If it is
// missing or damaged, the server relies on its other devices and on the leader.
const levelFile = "LEVEL"

// storesBlockHashes reports whether the devices may store block hashes, which release 0.4.0 cannot
// open. It is up to date before the server takes writes, and changes only from false to true.
func (s *Server) storesBlockHashes() bool {
	return version.Level(s.level.Load()) >= version.BlockHashes
}

// noteUnhashed records the number of a device's shards that lack block hashes, for the heartbeats.
func (s *Server) noteUnhashed(id layout.DeviceID, shards int) {
	for _, d := range s.devices {
		if d.store.Superblock().Device == id {
			d.unhashed.Store(uint64(shards))
		}
	}
}

// learnLevel raises the server's format level to a level that the cell has reached, capped at the newest
// that this program supports. Calls do not race: after startup only the heartbeat loop calls it.
func (s *Server) learnLevel(level version.Level) {
	if level > version.Base {
		s.level.Store(max(s.level.Load(), uint32(min(level, version.Newest))))
	}
}

// saveLevel updates the LEVEL files that are out of date.
func (s *Server) saveLevel() {
	level := version.Level(s.level.Load())
	for _, d := range s.devices {
		if d.level >= level {
			continue
		}
		d.level = level // After a failure, the next start tries again.
		if err := writeStateFile(d.fs, levelFile, encodeNumber(uint64(level))); err != nil {
			s.log.Warn("cannot record the format level on a device", "device", d.dir, "err", err)
		}
	}
}
