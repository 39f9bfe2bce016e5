package tenancy

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/audit"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// maxReservations keeps one tenant from filling the cell's table of reservations.
const maxReservations = state.MaxReservations / 8

// ownVolume requires that the volumes which a request names are the caller's: by the field
// tenant at any depth, and by the numeric fields id and volume.
func ownVolume(c *call, request proto.Message) error {
	r := request.ProtoReflect()
	for _, name := range []protoreflect.Name{"id", "volume"} {
		if f := field(r, name, protoreflect.Uint64Kind); f != nil && r.Has(f) && !c.owns(layout.VolumeID(r.Get(f).Uint())) {
			return errs.New(errs.NotFound, "", "there is no volume %d", r.Get(f).Uint()).WithHint("`strake volume ls` lists them")
		}
	}
	return walk(request, func(m proto.Message) error {
		if named, ok := m.(interface{ GetTenant() string }); ok && named.GetTenant() != c.tenant {
			return c.errForeign(named.GetTenant())
		}
		return nil
	})
}

// errForeign depends only on the request, so it does not tell whether the object exists.
func (c *call) errForeign(other string) error {
	return audit.AsDenial(errs.New(errs.NotFound, "", "tenant %s has no access to such a volume or tag of tenant %.63s", c.tenant, other).
		WithHint("other tenants can share tags for reading and cloning; `strake tag shares` lists them"))
}

func (c *call) owns(id layout.VolumeID) bool {
	v, ok := c.view.Volume(id)
	return ok && v.Tenant == c.tenant
}

func (c *call) ownsSegment(id uint64) bool {
	s, ok := c.view.Segment(layout.SegmentID(id))
	return ok && c.owns(s.Volume)
}

func (c *call) ownsSession(id uint64) bool {
	s, ok := c.view.Session(layout.SessionID(id))
	return ok && s.Tenant == c.tenant
}

func ownSession(c *call, request proto.Message) error {
	if id := request.(interface{ GetSession() uint64 }).GetSession(); !c.ownsSession(id) {
		return errs.New(errs.LeaseLost, "", "session %d has ended", id).WithHint("open a new session")
	}
	return nil
}

func ownTenant(c *call, request proto.Message) error {
	if name := request.(interface{ GetTenant() string }).GetTenant(); name != c.tenant {
		return errNoTenant(name)
	}
	return nil
}

// checkTarget refuses to create something for another tenant.
func (c *call) checkTarget(name string) error {
	if name != c.tenant {
		return errs.New(errs.PermissionDenied, "", "tenant %s may not create anything for tenant %.63s", c.tenant, name).
			WithHint("leave the tenant out, or name %s", c.tenant)
	}
	return nil
}

// class returns wanted if the tenant may use that class, and otherwise the tenant's default class.
func (c *call) class(wanted layout.Class) layout.Class {
	if allowed := allowedClasses(c.view, c.record); allowed != nil && !slices.Contains(allowed, wanted) {
		return allowed[0]
	}
	return wanted
}

func (c *call) errClass() error {
	return errs.New(errs.PermissionDenied, "", "tenant %s may not use this class", c.tenant).
		WithHint("its classes are %s", strings.Join(c.record.Classes, ", "))
}

func (c *call) createVolume(r *pb.CreateVolumeRequest) error {
	// Clients send training when the user names no class. Replies then show the tenant's default.
	if class := layout.Class(r.Class); class != 0 && class != layout.ClassTraining && c.class(class) != class {
		return c.errClass()
	}
	if allowed := c.record.Geometries; len(allowed) > 0 && r.Geometry.GetK()+r.Geometry.GetM() == 0 {
		r.Geometry = wire.GeometryOut(allowed[0])
	}
	return cmp.Or(c.checkTarget(r.Tenant), c.checkGeometry(r.Geometry.GetK(), r.Geometry.GetM()))
}

func (c *call) checkGeometry(k, m uint32) error {
	allowed := c.record.Geometries
	if len(allowed) == 0 || slices.ContainsFunc(allowed, func(g layout.Geometry) bool { return uint32(g.K) == k && uint32(g.M) == m }) {
		return nil
	}
	return errs.New(errs.PermissionDenied, "", "tenant %s may not use the geometry %d+%d", c.tenant, k, m).
		WithHint("its geometries are %s", strings.Join(geometryNames(allowed), ", "))
}

func geometryNames(list []layout.Geometry) (names []string) {
	for _, g := range list {
		names = append(names, g.String())
	}
	return names
}

// GeometryOfClone returns the geometry that a confined caller's new clone must get, if it may not keep its origin's.
func GeometryOfClone(ctx context.Context, view *state.View, id layout.VolumeID) (_ layout.Geometry, differs bool) {
	record, _ := state.Tenants.Get(view, Of(ctx))
	if v, _ := view.Volume(id); len(record.Geometries) > 0 && !slices.Contains(record.Geometries, v.Geometry) {
		return record.Geometries[0], true
	}
	return layout.Geometry{}, false
}

func (c *call) setVolumeQoS(r *pb.SetVolumeQosRequest) error {
	if class := layout.Class(r.Class); class != 0 && c.class(class) != class {
		return c.errClass()
	}
	return nil
}

func (c *call) getVolumeShares(r *pb.GetVolumeSharesRequest) error {
	if len(r.Demands) > qos.MaxShareVolumes {
		return nil // the handler refuses it
	}
	r.Demands = slices.DeleteFunc(r.Demands, func(d *pb.VolumeDemand) bool {
		_, ok := Access(c.view, c.tenant, layout.VolumeID(d.GetVolume()))
		return !ok
	})
	return nil
}

func (c *call) listVolumes(r *pb.ListVolumesRequest) error {
	if r.Tenant != c.tenant {
		c.answer = &pb.ListVolumesReply{}
	}
	return nil
}

func (c *call) markTagReady(r *pb.MarkTagReadyRequest) error {
	if f, _ := c.view.SnapshotByID(layout.SnapshotID(r.Snapshot)); !c.owns(f.Volume) {
		c.answer = &pb.MarkTagReadyReply{} // as for a tag that was removed meanwhile
	}
	return nil
}

// ownSeals drops the seals of segments that are not the tenant's. The state machine skips those
// of deleted segments in the same way.
func (c *call) ownSeals(seals []*pb.Seal) []*pb.Seal {
	return slices.DeleteFunc(seals, func(s *pb.Seal) bool { return !c.ownsSegment(s.GetSegment()) })
}

func (c *call) sealSegments(r *pb.SealSegmentsRequest) error {
	if v, _ := c.view.Volume(layout.VolumeID(r.Volume)); uint64(v.Epoch) != r.Epoch || len(r.Seals) == 0 {
		return nil // the state machine refuses it before it looks at a segment
	}
	r.Seals = c.ownSeals(r.Seals)
	if len(r.Seals) == 0 {
		c.answer = &pb.SealSegmentsReply{}
	}
	return nil
}

func (c *call) closeEpoch(r *pb.CloseEpochRequest) error {
	r.Seals = c.ownSeals(r.Seals)
	return nil
}

func (c *call) recordRoot(r *pb.RecordRootRequest) error {
	r.MapLists = c.ownSeals(r.MapLists)
	if k := r.Compaction; k != nil {
		k.Released = slices.DeleteFunc(k.Released, func(id uint64) bool { return !c.ownsSegment(id) })
	}
	return nil
}

func (c *call) getSegments(r *pb.GetSegmentsRequest) error {
	if len(r.Ids) > state.MaxSegmentList {
		return nil // the handler refuses it
	}
	known := map[layout.VolumeID]Rights{}
	r.Ids = slices.DeleteFunc(r.Ids, func(id uint64) bool {
		s, ok := c.view.Segment(layout.SegmentID(id))
		if _, seen := known[s.Volume]; !seen {
			known[s.Volume], _ = Access(c.view, c.tenant, s.Volume)
		}
		return !ok || !known[s.Volume].Covers(&s)
	})
	return nil
}

// reportShards also drops reports about shared tags: a reader could otherwise have the owner's
// shards marked lost.
func (c *call) reportShards(r *pb.ReportShardsRequest) error {
	r.Reports = slices.DeleteFunc(r.Reports, func(s *pb.ShardReport) bool { return !c.ownsSegment(s.GetShard().GetSegment()) })
	if !c.ownsSession(r.Session) {
		r.Session = math.MaxUint64 // no session has it; 0 would mark the report as a scrub's
	}
	return nil
}

// ownJob puts the tenant in front of the name of a job, unless it is already there.
func ownJob(c *call, request proto.Message) error {
	return walk(request, func(m proto.Message) error {
		r := m.ProtoReflect()
		if f := field(r, "job", protoreflect.StringKind); f != nil && r.Has(f) {
			prefix := c.tenant + "/"
			r.Set(f, protoreflect.ValueOfString(prefix+strings.TrimPrefix(r.Get(f).String(), prefix)))
		}
		return nil
	})
}

// grantedJob runs after ownJob. If the prefixed job name has no reservation, but an administrator has
// reserved the name without the prefix for this tenant, it changes the request to that name.
func grantedJob(c *call, request proto.Message) error {
	r := request.ProtoReflect()
	f := field(r, "job", protoreflect.StringKind)
	job := r.Get(f).String()
	if _, err := c.view.Reservation(job); err == nil {
		return nil
	}
	if has, err := c.view.Reservation(strings.TrimPrefix(job, c.tenant+"/")); err == nil && cmp.Or(has.Tenant, layout.DefaultTenant) == c.tenant {
		r.Set(f, protoreflect.ValueOfString(has.Job))
	}
	return nil
}

func (c *call) reserve(r *pb.ReserveRequest) error {
	want := r.GetReservation()
	if want == nil {
		return nil // the handler refuses it
	}
	if class, err := c.view.ClassByName(want.Class); err == nil && c.class(class.Number) != class.Number {
		return c.errClass()
	}
	if want.CheckpointBytes != 0 && c.class(layout.ClassCheckpoint) != layout.ClassCheckpoint {
		return c.errClass()
	}
	others := slices.DeleteFunc(c.view.Reservations(), func(has state.Reservation) bool {
		return has.Job == want.Job || !strings.HasPrefix(has.Job, c.tenant+"/")
	})
	if len(others) >= maxReservations {
		return errs.New(errs.Overloaded, "", "tenant %s has %d reservations, the maximum", c.tenant, len(others)).WithHint("remove unused ones")
	}
	return c.checkTarget(want.Tenant)
}
