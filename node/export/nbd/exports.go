package nbd

import (
	"cmp"
	"strings"

	"strake/node/export"
)

// exports is an immutable set of disks.
type exports struct {
	disks  []export.Disk
	byName map[string]export.Disk
}

func newExports(disks []export.Disk) exports {
	e := exports{disks, map[string]export.Disk{}}
	for _, d := range disks {
		e.byName[shortName(d.Name())] = d
	}
	for _, d := range disks { // to a tenant, v and default/v are different volumes
		e.byName[d.Name()] = d
	}
	return e
}

// shortName drops the default tenant, so that both spellings name the same export.
func shortName(name string) string { return strings.TrimPrefix(name, "default/") }

func (e exports) find(name string) export.Disk {
	return cmp.Or(e.byName[name], e.byName[shortName(name)])
}

// SetDisks replaces the disks that new clients can choose. None of them is the default export, because a
// client that reconnects could then get a different disk. Clients that are connected keep their disk.
func (s *Server) SetDisks(disks []export.Disk) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.exports = newExports(disks)
}

// InUse reports whether a client uses a disk, or may still choose it. Once it is false for a disk that SetDisks
// has dropped, the caller may close the disk.
func (s *Server) InUse(d export.Disk) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.users[d.Name()] > 0
}

// offer returns the current exports, and increments the user count of each.
func (s *Server) offer() exports {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.exports.disks {
		s.users[d.Name()]++
	}
	return s.exports
}

// count changes the number of users of some disks.
func (s *Server) count(change int, disks ...export.Disk) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range disks {
		s.users[d.Name()] += change
		if s.users[d.Name()] == 0 {
			delete(s.users, d.Name())
		}
	}
}
