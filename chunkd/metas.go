package chunkd

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"slices"
	"strings"

	"strake/internal/vfs"
)

// The METAS file in each device directory holds the metadata server addresses last reported by etcd or,
// without etcd, by the leader. It lets a chunk server find its cell when etcd is down at startup, or after all
// configured metadata servers were replaced. The file is only a hint. It is ignored if it is missing, corrupt
// or of another version, and etcd overrides it as soon as etcd responds.
//
//	strake metadata servers 1
//	HOST:PORT, one per line, 1 to maxMetas
//	CRC32C of all preceding bytes, 8 hexadecimal digits
const (
	metasFile         = "METAS"
	metasFirst        = "strake metadata servers 1\n"
	maxMetas          = 64
	maxStateFileBytes = 64 << 10 // largest file that readStateFile accepts
)

func encodeMetas(list []string) []byte {
	b := []byte(metasFirst + strings.Join(list, "\n") + "\n")
	return fmt.Appendf(b, "%08x\n", crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

// decodeMetas returns the addresses in b, or nil if b is not a valid encoding.
func decodeMetas(b []byte) []string {
	lines := strings.Split(string(b), "\n")
	if len(lines) < 4 || len(lines) > maxMetas+3 {
		return nil
	}
	list := lines[1 : len(lines)-2]
	if string(encodeMetas(list)) != string(b) {
		return nil
	}
	for _, a := range list {
		if _, _, err := net.SplitHostPort(a); err != nil {
			return nil
		}
	}
	return list
}

// loadSavedMetas loads the saved metadata addresses from the first device that has them.
func (s *Server) loadSavedMetas() {
	for _, d := range s.devices {
		if d.metas != nil {
			s.meta.Remember(d.metas)
			s.metas = d.metas
			return
		}
	}
}

// readStateFile reads a small file of a device; nil if that fails.
func readStateFile(fsys vfs.FS, name string) []byte {
	f, err := fsys.OpenRead(name)
	if err != nil {
		return nil
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || size > maxStateFileBytes {
		return nil
	}
	b := make([]byte, size)
	if _, err := f.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil
	}
	return b
}

func readMetas(fsys vfs.FS) []string { return decodeMetas(readStateFile(fsys, metasFile)) }

// learnMetas passes the leader's list of members to the metadata client and the recoverer.
func (s *Server) learnMetas(members []string) {
	s.meta.Learn(members)
	if s.cfg.Recoverer != nil {
		s.cfg.Recoverer.Follow(s.identity.cell, s.meta.Whereabouts())
	}
}

// saveMetas saves the metadata addresses on every device if they have changed. Write errors are only logged.
func (s *Server) saveMetas() {
	list := s.meta.Known()
	if len(list) == 0 || len(list) > maxMetas || slices.Equal(list, s.metas) {
		return
	}
	for _, d := range s.devices {
		if err := writeStateFile(d.fs, metasFile, encodeMetas(list)); err != nil {
			s.log.Warn("cannot record the metadata servers on a device", "device", d.dir, "err", err)
		}
	}
	s.metas = slices.Clone(list)
}

// writeStateFile replaces a small file of a device, durably.
func writeStateFile(fsys vfs.FS, name string, b []byte) error {
	temp := name + ".tmp"
	_ = fsys.Remove(temp)
	f, err := fsys.Create(temp)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, 0)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := fsys.Rename(temp, name); err != nil {
		return err
	}
	return fsys.SyncDir(".")
}
