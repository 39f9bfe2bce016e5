package audit

import (
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/logfilter"
	"strake/meta/state"
	"strake/proto/pb"
	"strake/proto/rpcpolicy"
)

// Entries are kept in ring buffers (rings), whose names are stored in the replicated state. Joins, renewals
// and each call that can destroy data or change access (rpcpolicy.Policy.Lasting) have their own ring,
// which is named after the call.
const (
	ringOther              = "ok"
	ringFailed             = "failed"
	ringDenied             = "denied"
	ringWrites             = "writes"
	ringFileWrites         = "file-writes"
	ringCheckpoints        = "checkpoints"
	ringCheckpointRemovals = "checkpoint-removals"
	ringHousekeeping       = "housekeeping"
)

// call is a finished call.
type call struct {
	caller  identity.Identity
	tenant  string // the tenant that the caller is confined to
	before  *state.View
	method  string
	request any // nil if it was not read
	result  errs.Kind
	denied  bool
}

// ringOfFailure returns the ring for a failed call. Denials have their own ring, so that routine errors
// cannot evict them.
func ringOfFailure(failure error) string {
	if isDenial(failure) {
		return ringDenied
	}
	return ringFailed
}

// isRecorded reports whether a call of this kind goes into the log. It must be cheap, because it runs for
// every call.
func (c call) isRecorded() bool {
	if c.denied {
		return true
	}
	switch r := c.request.(type) { // these are audited only in some forms
	case *pb.AcquireLeaseRequest:
		session, _ := c.before.Session(layout.SessionID(r.GetSession()))
		ofTheCell := c.caller.Role == identity.Chunk && session.Janitor
		return r.GetForce() || c.result == errs.OK && c.caller.Name != "" && !ofTheCell
	case *pb.OpenReport:
		return c.method == pb.Witness_OpenForWriting_FullMethodName && c.caller.Name != ""
	case *pb.CloseEpochRequest:
		return r.GetAcceptLoss()
	case *pb.ReserveRequest:
		return !r.GetDryRun() // a job that waits for bandwidth repeats it
	case *pb.FinalizeCellRequest:
		return !r.GetDryRun()
	case *pb.RebalanceRequest:
		return r.GetChange() != pb.RebalanceRequest_NONE
	}
	policy, known := rpcpolicy.Of(c.method)
	return policy.Audited() || !known
}

// describe returns the arguments of a call that is recorded, and its ring. The ring is empty if the call gets no entry after all.
// The arguments include the name by which users know the volume, even if the request gives its ID or names
// an internal volume that strake created for it.
func (c call) describe() (args *arguments, ring string) {
	fields, args := &arguments{}, &arguments{}
	if m, ok := c.request.(proto.Message); ok {
		fields.add(m.ProtoReflect())
	}
	volumes := c.volumes(fields.String())
	if len(volumes) > 0 {
		if known := c.knownName(volumes[0]); known != "" {
			args.addText("volume_name", known)
		}
	}
	ring = c.ring(volumes)
	leasesFileVolume := ring == ringFileWrites && c.method == pb.Meta_AcquireLease_FullMethodName
	if !leasesFileVolume {
		args.WriteString(fields.String())
	}
	args.secrets = fields.secrets
	return args, ring
}

// volumes returns the volumes that the call names, as TENANT/VOLUME. A tenant cannot learn the name of
// another tenant's volume by guessing its ID.
func (c call) volumes(fields string) []string {
	if v, ok := volumeByID(c.before, c.request); ok && (c.result == errs.OK || c.tenant == "" || c.tenant == v.Tenant) {
		return []string{v.Tenant + "/" + v.Name}
	}
	return logfilter.VolumesIn(fields)
}

func (c call) lookUp(volume string) state.Volume {
	if v, ok := volumeByID(c.before, c.request); ok {
		return v
	}
	tenant, name, _ := strings.Cut(volume, "/")
	v, _ := c.before.VolumeByName(tenant, name)
	return v
}

// knownName returns the name under which users know a volume, or "" if the request already has that name.
func (c call) knownName(volume string) string {
	tenant, _, _ := strings.Cut(volume, "/")
	if checkpoint, ok := layout.ParseCheckpointVolume(volume); ok {
		return tenant + "/" + checkpoint.Run
	}
	if c.tenant != "" && c.tenant != tenant && c.result != errs.OK {
		return ""
	}
	v := c.lookUp(volume)
	if index, ok := c.before.Volume(v.FileSystem.Of); ok && v.Tenant == tenant {
		return tenant + "/" + index.Name
	}
	if _, byID := volumeByID(c.before, c.request); byID && v.Tenant == tenant {
		return volume
	}
	return ""
}

// ring chooses the call's ring, which determines the entries that can evict it from the log.
func (c call) ring(volumes []string) string {
	all := func(is func(string) bool) bool {
		return len(volumes) > 0 && !slices.ContainsFunc(volumes, func(v string) bool { return !is(v) })
	}
	policy, _ := rpcpolicy.Of(c.method)
	lease, opens := c.request.(*pb.AcquireLeaseRequest)
	_, reported := c.request.(*pb.OpenReport)
	switch {
	case c.denied:
		return ringDenied
	case all(c.isUnpublishedRank):
		return "" // the entries of the manifest's volume stand for the whole checkpoint
	case c.result != errs.OK:
		return ringFailed
	case all(isOfCheckpoint) && policy.Lasting() && !opens:
		return ringCheckpointRemovals
	case all(isOfCheckpoint):
		return ringCheckpoints
	case all(isOfRestore) || c.isRetention():
		return ringHousekeeping
	case opens && c.caller.Role == identity.Chunk && all(c.isOfFileSystem):
		return "" // a name server has started
	case (opens || reported) && all(c.isOfFileSystem):
		return ringFileWrites
	case opens && !lease.GetForce() || reported:
		return ringWrites
	case policy.Lasting():
		return path.Base(c.method)
	}
	return ringOther
}

func isOfCheckpoint(volume string) bool {
	_, ok := layout.ParseCheckpointVolume(volume)
	return ok
}

func isOfRestore(volume string) bool { return layout.IsScratchVolume(path.Base(volume)) }

func (c call) isOfFileSystem(volume string) bool {
	v := c.lookUp(volume)
	return v.IsIndex() || v.IsData()
}

// isUnpublishedRank reports whether a volume holds a rank of a checkpoint that is being saved, or has been withdrawn.
func (c call) isUnpublishedRank(volume string) bool {
	checkpoint, _ := layout.ParseCheckpointVolume(volume)
	tenant, save, _ := strings.Cut(checkpoint.Save, "/")
	_, unpublished := c.before.FindSnapshot(state.VolumeRef{Tenant: tenant, Name: save}, "published")
	return checkpoint.IsRank && unpublished != nil
}

// isRetention reports whether a policy has removed a snapshot. Without TLS, only the snapshot's name shows that.
func (c call) isRetention() bool {
	r, ok := c.request.(*pb.RemoveSnapshotRequest)
	return ok && layout.IsScheduledSnapshot(r.GetName()) && (c.caller.Role == identity.Chunk || c.caller.Name == "")
}
