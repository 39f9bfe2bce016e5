package audit

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"strake/internal/identity"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// targets are the tenants that a request concerns, each with the volumes that it names.
type targets map[string][]string

// targetsOf looks IDs up in the state before the call, which may have deleted the volume.
func targetsOf(before *state.View, request any) targets {
	t := targets{}
	switch r := request.(type) {
	case *pb.EndReservationRequest:
		if had, err := before.Reservation(r.GetJob()); err == nil {
			t.add(had.Tenant, "")
		}
	case *pb.CloneVolumeRequest:
		t.add(r.GetTenant(), r.GetVolume())
		t.add(r.GetToTenant(), r.GetToName())
	case proto.Message:
		t.collect(before, r.ProtoReflect())
	}
	return t
}

func (t targets) add(tenant, volume string) {
	tenant = cmp.Or(tenant, layout.DefaultTenant)
	list := t[tenant]
	if volume != "" {
		list = append(list, tenant+"/"+volume)
	}
	t[tenant] = list
}

func (t targets) collect(view *state.View, m protoreflect.Message) {
	if v, ok := volumeByID(view, m.Interface()); ok {
		t.add(v.Tenant, v.Name)
	} else if named, ok := m.Interface().(interface{ GetTenant() string }); ok {
		var volume string
		if r, ok := named.(interface{ GetVolume() string }); ok {
			volume = r.GetVolume()
		}
		t.add(named.GetTenant(), volume)
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil || f.IsMap():
		case f.IsList():
			for i := range v.List().Len() {
				t.collect(view, v.List().Get(i).Message())
			}
		default:
			t.collect(view, v.Message())
		}
		return true
	})
}

// volumeByID returns the volume that a request names by its ID.
func volumeByID(view *state.View, request any) (state.Volume, bool) {
	var id uint64
	switch r := request.(type) {
	case *pb.RemoveVolumeRequest:
		id = r.GetId()
	case *pb.UndeleteVolumeRequest:
		id = r.GetId()
	case *pb.OpenReport:
		id = r.GetId()
	case interface{ GetVolume() uint64 }:
		id = r.GetVolume()
	}
	return view.Volume(layout.VolumeID(id))
}

// noticesOf returns a copy of an entry for each tenant that its call concerns. Arguments that
// name another tenant or the operator's object store are reduced to the tenant's own volumes.
func noticesOf(e entry, before *state.View, request any) (list []entry) {
	all := targetsOf(before, request)
	_, policy := request.(*pb.SetPolicyRequest)
	for _, tenant := range slices.Sorted(maps.Keys(all)) {
		notice := e.noticeFor(tenant)
		if len(all) > 1 || policy {
			notice.Arguments = clean("volumes=" + strings.Join(all[tenant], ","))
		}
		list = append(list, notice)
	}
	return list
}

// noticeFor returns the copy of an entry for a tenant's log.
func (e entry) noticeFor(tenant string) entry {
	e.notice, e.ring = true, tenant+"/"+e.ring
	return e
}

// mayNameOthers reports whether a failed call of a caller that works for several tenants may
// have been meant for a tenant other than the one to which the call was confined.
func mayNameOthers(ctx context.Context, tenant string) bool {
	id := identity.FromContext(ctx)
	return id.Role == identity.Admin || len(id.Tenants) > 1 && pb.ClaimedTenant(ctx) != tenant
}
