package eventlog

import (
	"fmt"
	"strings"

	"strake/internal/layout"
	"strake/meta/state"
)

// sentences formats events as text. It looks up names in the state as it is after the event's command.
type sentences struct{ view *state.View }

func (s sentences) volume(id layout.VolumeID) string {
	v, ok := s.view.Volume(id)
	switch index, _ := s.view.Volume(v.FileSystem.Of); {
	case !ok:
		return fmt.Sprint("volume ", id)
	case v.IsData():
		return "a data volume of file system " + index.FullName()
	case v.IsIndex():
		return "file system " + v.FullName()
	}
	return "volume " + v.FullName()
}

func (s sentences) snapshot(id layout.SnapshotID) string {
	f, ok := s.view.SnapshotByID(id)
	if !ok {
		return "a snapshot"
	}
	if f.Kind == state.TagSnapshot {
		return "tag " + f.Name
	}
	return "snapshot " + f.Name
}

func (s sentences) server(id layout.ServerID) string {
	if server, ok := s.view.Server(id); ok {
		return fmt.Sprintf("chunk server %d at %s", id, server.DataAddress)
	}
	return fmt.Sprint("chunk server ", id)
}

func either(first bool, a, b string) string {
	if first {
		return a
	}
	return b
}

// sentence returns a text as a sentence.
func sentence(text string) string { return strings.ToUpper(text[:1]) + text[1:] + "." }

// of returns the text of an event, or "" for one that it does not know.
func (s sentences) of(e state.Event) string {
	return s.ofVolume(e) + s.ofSnapshot(e) + s.ofLease(e) + s.ofCell(e)
}

func (s sentences) ofVolume(e state.Event) string {
	switch e := e.(type) {
	case state.VolumeCreated:
		return s.volume(e.Volume) + " was created"
	case state.VolumeResized:
		return fmt.Sprintf("%s was resized from %s to %s", s.volume(e.Volume), layout.SizeText(e.Old), layout.SizeText(e.New))
	case state.VolumeRenamed:
		return fmt.Sprintf("%s was renamed from %s", s.volume(e.Volume), e.Old)
	case state.GeometryChanged:
		return fmt.Sprintf("the geometry of %s was changed from %v to %v", s.volume(e.Volume), e.Old, e.New)
	case state.VolumeRemoved:
		return s.volume(e.Volume) + " was removed"
	case state.VolumeUndeleted:
		return s.volume(e.Volume) + " was undeleted"
	case state.VolumePurged:
		return s.volume(e.Volume) + " was purged"
	case state.VolumeGone:
		return "the last data of " + s.volume(e.Volume) + " was deleted"
	case state.VolumeCloned:
		return s.volume(e.Volume) + " was created as a clone"
	case state.VolumeRolledBack:
		return s.volume(e.Volume) + " was rolled back to " + s.snapshot(e.Snapshot)
	case state.VolumeFlattened:
		return s.volume(e.Volume) + " no longer depends on its origin"
	}
	return ""
}

func (s sentences) ofSnapshot(e state.Event) string {
	tag := func(id layout.SnapshotID) string {
		f, _ := s.view.SnapshotByID(id)
		return s.snapshot(id) + " of " + s.volume(f.Volume)
	}
	switch e := e.(type) {
	case state.SnapshotCreated:
		return tag(e.Snapshot) + " was created"
	case state.SnapshotRemoved:
		return "snapshot " + e.Name + " of " + s.volume(e.Volume) + " was removed"
	case state.SnapshotGone:
		return "a removed snapshot of " + s.volume(e.Volume) + " no longer holds data"
	case state.TagHeld:
		return tag(e.Snapshot) + either(e.Released, " was released by ", " is held by ") + e.By
	case state.TagReady:
		return tag(e.Snapshot) + " has its digest"
	}
	return ""
}

func (s sentences) ofLease(e state.Event) string {
	switch e := e.(type) {
	case state.LeaseTaken:
		session, _ := s.view.Session(e.Session)
		return s.volume(e.Volume) + either(e.Old != 0, " was taken from its writer by ", " was opened for writing by ") + either(session.Owner != "", session.Owner, "a client")
	case state.LeaseReleased:
		return s.volume(e.Volume) + " was closed by its writer"
	case state.LeaseExpired:
		return "the writer of " + s.volume(e.Volume) + " is gone"
	case state.EpochClosed:
		return s.volume(e.Volume) + " was recovered"
	case state.RecoveryBlocked:
		return "the recovery of " + s.volume(e.Volume) + " is blocked: " + e.Reason
	case state.LossAccepted:
		return fmt.Sprintf("the loss of the writes to %s after seq %d was accepted by %s", s.volume(e.Volume), e.Cut, e.By)
	}
	return ""
}

func (s sentences) ofCell(e state.Event) string {
	switch e := e.(type) {
	case state.CellFormed:
		return "the cell was formed"
	case state.CellRestored:
		return "the cell was restored from a backup"
	case state.ServerRegistered:
		return s.server(e.Server) + either(e.New, " has joined", " has started")
	case state.ServerWentUp:
		return s.server(e.Server) + " is up"
	case state.ServerWentDown:
		return s.server(e.Server) + " is down"
	case state.ServerForgotten:
		return s.server(e.Server) + " was removed"
	case state.DeviceStateChanged:
		return fmt.Sprintf("device %d is %v, and was %v", e.Device, e.New, e.Old)
	case state.DrainBegun:
		return fmt.Sprintf("the drain of device %d has begun", e.Device)
	case state.DeviceRemoved:
		return fmt.Sprintf("device %d was removed", e.Device)
	case state.ShardReplaced:
		return fmt.Sprintf("shard %v has moved from device %d to device %d", e.Shard, e.Old.Device, e.New.Device)
	case state.ShardLost:
		return fmt.Sprintf("shard %v is missing or corrupt", e.Shard)
	case state.ShardRepaired:
		return fmt.Sprintf("shard %v was repaired", e.Shard)
	case state.RebalanceBegan:
		return "rebalancing has begun"
	case state.RebalanceEnded:
		return "rebalancing " + either(e.Why == "", "was stopped", "has ended: "+e.Why)
	case state.ClassChanged:
		return "class " + e.Name + " was changed"
	case state.ClassRemoved:
		return "class " + e.Name + " was removed"
	case state.ReservationMade:
		return "bandwidth was reserved for job " + e.Job
	case state.ReservationEnded:
		return "the reservation of job " + e.Job + either(e.Expired, " has expired", " has ended")
	}
	return ""
}
