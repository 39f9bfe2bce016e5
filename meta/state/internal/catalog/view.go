package catalog

import (
	"cmp"
	"iter"
	"strings"

	"github.com/tidwall/btree"

	"strake/internal/errs"
	"strake/internal/layout"
)

// View is an immutable view of the state. The results of its methods belong to the caller, except for the
// slices inside records, which are read-only.
type View struct{ t *Tables }

// View returns a View of t without copying it. t must not change while the View is being read.
func (t *Tables) View() View { return View{t} }

// Applied is the log index of the last command.
func (v *View) Applied() uint64 { return v.t.Applied }

// Version returns the lowest program version that can read this state; see state.Version.
func (v *View) Version() uint32 { return v.t.Version }

// Cell returns the cell's identity; ID 0 before FormCell.
func (v *View) Cell() Cell { return v.t.Cell }

// Server returns a server's record.
func (v *View) Server(id layout.ServerID) (Server, bool) { return value(v.t.Servers, id) }

// ServerByUUID finds a server by the identity that it registered with.
func (v *View) ServerByUUID(uuid layout.UUID) (Server, bool) {
	id, _ := v.t.ServerByUUID.Get(string(uuid[:]))
	return v.Server(id)
}

// Servers returns all servers in id order.
func (v *View) Servers() []Server { return values(v.t.Servers) }

// Device returns a device's record.
func (v *View) Device(id layout.DeviceID) (Device, bool) { return value(v.t.Devices, id) }

// Devices returns all devices in id order.
func (v *View) Devices() []Device { return values(v.t.Devices) }

// AllDevices iterates over the devices without allocating the list that Devices returns, which takes
// megabytes in a large cell.
func (v *View) AllDevices() iter.Seq[Device] {
	return func(yield func(Device) bool) {
		v.t.Devices.Scan(func(_ layout.DeviceID, d *Device) bool { return yield(*d) })
	}
}

// FleetSize counts the servers and the devices, in any state.
func (v *View) FleetSize() (servers, devices int) { return v.t.Servers.Len(), v.t.Devices.Len() }

// FleetChanged is a log index since which no record of a server or device has changed. It is
// for caches, and may differ between metadata servers.
func (v *View) FleetChanged() uint64 { return v.t.FleetChanged }

// Session returns a session's record.
func (v *View) Session(id layout.SessionID) (Session, bool) { return value(v.t.Sessions, id) }

// Sessions returns all sessions in id order.
func (v *View) Sessions() []Session { return values(v.t.Sessions) }

// Held returns the volumes whose lease the session holds.
func (v *View) Held(id layout.SessionID) (volumes []layout.VolumeID) {
	v.t.Held.Ascend(uint64(id), 0, func(m uint64) bool { volumes = append(volumes, layout.VolumeID(m)); return true })
	return volumes
}

// Volume returns a volume's record, even if it is removed or purged.
func (v *View) Volume(id layout.VolumeID) (Volume, bool) { return value(v.t.Volumes, id) }

// VolumeByName finds a volume that is not removed; tenant "" is "default".
func (v *View) VolumeByName(tenant, name string) (Volume, bool) {
	id, _ := v.t.Names.Get(VolumeRef{Tenant: tenant, Name: name}.key())
	return v.Volume(id)
}

// Resolve finds a volume. A removed volume is found only by ID, and a purged one only by ID while it is
// leased. The error is NotFound.
func (v *View) Resolve(ref VolumeRef) (Volume, error) {
	if leased, ok := v.t.Volumes.Get(ref.ID); ok && leased.Holder != 0 { // even if it is purged
		return *leased, nil
	}
	found, err := v.t.Resolve("look up volume", ref)
	if err != nil {
		return Volume{}, err
	}
	return *found, nil
}

// FormerIDs returns the IDs that a volume had before rollbacks, as long as snapshots keep their data.
func (v *View) FormerIDs(vol *Volume) []layout.VolumeID { return v.records(vol)[1:] }

// Open returns what a reader of the volume needs.
func (v *View) Open(ref VolumeRef) (OpenVolume, error) {
	found, err := v.t.Resolve("open volume", ref)
	if err != nil {
		return OpenVolume{}, err
	}
	return *v.t.Open(found), nil
}

// Volumes returns a page of the volumes that are not removed, ordered by "tenant/name" and starting above
// after. An empty tenant means all tenants.
func (v *View) Volumes(tenant, after string, most int) (page []Volume, more bool) {
	return v.volumePage(v.t.Names, tenant, after, most)
}

// RemovedVolumes returns a page of the volumes that can be undeleted, ordered by "tenant/name" and then ID.
// If after is "tenant/name", the page starts at the next name. If it is a RemovedKey, the page starts at the
// next volume.
func (v *View) RemovedVolumes(tenant, after string, most int) (page []Volume, more bool) {
	if strings.Count(after, "/") == 1 {
		after += "/~" // above every id
	}
	return v.volumePage(v.t.removedNames, tenant, after, most)
}

func (v *View) volumePage(names *btree.Map[string, layout.VolumeID], tenant, after string, most int) (page []Volume, more bool) {
	prefix := ""
	if tenant != "" {
		prefix = tenant + "/"
	}
	most = clampPage(most)
	names.Ascend(max(prefix, after), func(key string, id layout.VolumeID) bool {
		switch {
		case key == after:
			return true
		case !strings.HasPrefix(key, prefix):
			return false
		case len(page) == most:
			more = true
			return false
		}
		vol, _ := v.Volume(id)
		page = append(page, vol)
		return true
	})
	return page, more
}

func clampPage(most int) int {
	if most <= 0 || most > MaxPage {
		return MaxPage
	}
	return most
}

// key is the constraint for record IDs.
type key interface{ ~uint64 }

func value[K key, V any](m *btree.Map[K, *V], id K) (V, bool) {
	p, ok := m.Get(id)
	if !ok {
		var none V
		return none, false
	}
	return *p, true
}

func values[K key, V any](m *btree.Map[K, *V]) []V {
	out := make([]V, 0, m.Len())
	m.Scan(func(_ K, p *V) bool { out = append(out, *p); return true })
	return out
}

// LastSegment is the highest id of a segment handed out so far.
func (v *View) LastSegment() layout.SegmentID { return v.t.Last.Segment }

// Needed reports whether the head, a snapshot, a branch or a recent metadata backup refers to the segment.
func (v *View) Needed(s *Segment) bool {
	vol, ok := v.t.Volumes.Get(s.Volume)
	return ok && (v.t.Needed(s, vol) || s.State != Dropped && v.keptForBackup(s, vol))
}

// Freeing lists the volumes that need a FreeSegments command.
func (v *View) Freeing(after layout.VolumeID, most int) (page []Volume, more bool) {
	return v.volumesIn(v.t.freeing, after, most)
}

// Snapshots returns a page of a family's snapshots that are not removed, oldest first, with IDs above after.
func (v *View) Snapshots(family layout.VolumeID, after layout.SnapshotID, most int) (page []Frozen, more bool) {
	most = clampPage(most)
	v.t.ofFamily.Ascend(uint64(family), uint64(after), func(id uint64) bool {
		if len(page) == most {
			more = true
			return false
		}
		f, _ := v.t.Snapshots.Get(layout.SnapshotID(id))
		page = append(page, *f)
		return true
	})
	return page, more
}

// FindSnapshot finds a snapshot by its volume's reference and its own name. The error
// is NotFound.
func (v *View) FindSnapshot(ref VolumeRef, name string) (Frozen, error) {
	f, err := v.t.ResolveSnapshot("look up snapshot", ref, name)
	if err != nil {
		return Frozen{}, err
	}
	return *f, nil
}

// SnapshotByID returns a snapshot's record, even if it is removed but still in use.
func (v *View) SnapshotByID(id layout.SnapshotID) (Frozen, bool) { return value(v.t.Snapshots, id) }

// Undigested returns tags with IDs above after whose digest is not computed yet.
func (v *View) Undigested(after layout.SnapshotID, most int) (list []Frozen) {
	v.t.undigested.Ascend(all, uint64(after), func(id uint64) bool {
		f, _ := v.t.Snapshots.Get(layout.SnapshotID(id))
		list = append(list, *f)
		return len(list) < clampPage(most)
	})
	return list
}

// OpenSnapshot returns what a reader of a snapshot needs, in the form of a new branch of that snapshot.
func (v *View) OpenSnapshot(id layout.SnapshotID) (OpenVolume, error) {
	f := v.t.SnapshotOf(id)
	if f == nil {
		return OpenVolume{}, errs.New(errs.NotFound, "open snapshot", "there is no snapshot %d", id)
	}
	return *v.t.OpenSnapshot(f), nil
}

// StandOn returns up to MaxPage branches that depend on a snapshot, and whether any session has it open.
func (v *View) StandOn(id layout.SnapshotID) (branches []Volume, read bool) {
	v.t.Branches.Ascend(uint64(id), 0, func(b uint64) bool {
		vol, _ := v.Volume(layout.VolumeID(b))
		branches = append(branches, vol)
		return len(branches) < MaxPage
	})
	return branches, v.t.Pinned.Owns(uint64(id))
}

// CountSnapshots counts a family's snapshots that are not removed.
func (v *View) CountSnapshots(family layout.VolumeID) int { return v.t.CountSnapshots(family) }

// DevicesInService lists a server's devices, without those that were permanently removed.
func (v *View) DevicesInService(srv *Server) (ids []layout.DeviceID) {
	for _, id := range srv.Devices {
		if d, _ := v.Device(id); d.Wish != WishRemoved {
			ids = append(ids, id)
		}
	}
	return ids
}

// DeviceByUUID finds a device by the UUID in its superblock.
func (v *View) DeviceByUUID(uuid layout.UUID) (Device, bool) {
	id, ok := v.t.DeviceByUUID.Get(string(uuid[:]))
	if !ok {
		return Device{}, false
	}
	return v.Device(id)
}

// LastDevice is the highest device id that was given out.
func (v *View) LastDevice() layout.DeviceID { return v.t.Last.Device }

// Restoration identifies the latest restore or recovery of the cell. Each one has a
// higher number than those before it; 0 means that there was none.
func (v *View) Restoration() uint64 {
	if gaps := v.t.Cell.Restored; len(gaps) > 0 {
		return uint64(gaps[len(gaps)-1].Last)
	}
	return 0
}

// EachVolume visits the volumes that are not removed, in id order. visit must not
// change them.
func (v *View) EachVolume(visit func(*Volume)) {
	v.t.Volumes.Scan(func(_ layout.VolumeID, vol *Volume) bool {
		if !vol.Removed && !vol.Purged {
			visit(vol)
		}
		return true
	})
}

// TagsByDigest returns the tags that have a digest of either version, oldest first: those
// of a tenant or, if volume is not empty, of that volume. Tags that share a version 1
// digest may hold different data.
func (v *View) TagsByDigest(tenant, volume string, digest []byte) (found []Frozen) {
	tenant = cmp.Or(tenant, layout.DefaultTenant)
	family := layout.VolumeID(0)
	if volume != "" {
		of, _ := v.VolumeByName(tenant, volume)
		family = of.FamilyID()
		if family == 0 {
			return nil
		}
	}
	if len(digest) != DigestBytes {
		return nil
	}
	v.t.byDigest.Ascend(digestKey(digest, 0), func(key string, id layout.SnapshotID) bool {
		if !strings.HasPrefix(key, string(digest)) {
			return false
		}
		f, _ := v.t.Snapshots.Get(id)
		if of, _ := v.t.Volumes.Get(f.Volume); of.Tenant == tenant && (family == 0 || f.Family == family) {
			found = append(found, *f)
		}
		return true
	})
	return found
}

// Serves reports whether a device is recorded as available: it is neither down nor dead, and its server is
// up.
func (v *View) Serves(id layout.DeviceID) bool { return v.t.serves(id) }

func (t *Tables) serves(id layout.DeviceID) bool {
	d, ok := t.Devices.Get(id)
	if !ok || d.State == DeviceDead || d.State == DeviceDown {
		return false
	}
	server, _ := t.Servers.Get(d.Server)
	return server.Up
}
