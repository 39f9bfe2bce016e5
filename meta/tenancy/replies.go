package tenancy

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"strake/internal/layout"
	"strake/proto/pb"
)

// filter removes from a reply what the tenant may not see.
func (c *call) filter(reply proto.Message) {
	switch r := reply.(type) {
	case *pb.GetSegmentsReply, *pb.ListSegmentsReply, *pb.AllocateSegmentsReply:
		return // these replies are large, and their requests were already checked
	case *pb.ListReservationsReply:
		r.Reservations = slices.DeleteFunc(r.Reservations, func(one *pb.Reservation) bool { return one.Tenant != c.tenant })
	case *pb.ListEventsReply:
		since := uint64(removedAt(c.view, c.tenant).UnixMilli())
		r.Events = slices.DeleteFunc(r.Events, func(e *pb.Event) bool { return since > 0 && e.AtUnixMs <= since })
	}
	_ = walk(reply, func(m proto.Message) error { // it cannot fail
		switch m := m.(type) {
		case *pb.Volume:
			c.filterVolume(m)
		case *pb.Snapshot:
			c.filterSnapshot(m)
		}
		return nil
	})
}

func (c *call) filterVolume(v *pb.Volume) {
	if v.Tenant != c.tenant { // the volume of a shared tag; its current state is not shared
		*v = pb.Volume{Id: v.Id, Tenant: v.Tenant, Name: v.Name, SizeBytes: v.SizeBytes, Geometry: v.Geometry,
			Class: v.Class, ClassName: v.ClassName, Limit: v.Limit, QosChanges: v.QosChanges, RootNumber: v.RootNumber, Covers: v.Covers}
	}
	if class, ok := c.view.ClassByNumber(c.class(layout.Class(v.Class))); ok {
		v.Class, v.ClassName = uint32(class.Number), class.Name
	}
	if origin, ok := c.view.SnapshotByID(layout.SnapshotID(v.Origin)); ok {
		of, _ := c.view.Volume(origin.Volume)
		v.OriginName = layout.VolumeName{Tenant: of.Tenant, Volume: of.Name, Snapshot: origin.Name}.In(c.tenant)
		if of.Tenant != c.tenant && !sharedWith(c.view, c.tenant, &origin) {
			v.OriginName = "a snapshot of another tenant"
		}
	}
}

func (c *call) filterSnapshot(s *pb.Snapshot) {
	if s.Tenant != c.tenant {
		s.Holds = nil
		if s.EvictedUrl != "" {
			s.EvictedUrl, s.EvictedDigest = "its owner's archive", nil
		}
	}
	s.Clones = slices.DeleteFunc(s.Clones, func(name string) bool {
		of, _, qualified := strings.Cut(name, "/")
		return qualified && of != c.tenant || !qualified && c.tenant != layout.DefaultTenant
	})
}
