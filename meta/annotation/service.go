package annotation

import (
	"cmp"
	"context"
	"strings"

	"strake/files"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
	"strake/proto/pb"
)

const (
	maxName      = 128      // bytes
	maxValue     = 60 << 10 // bytes
	maxPerVolume = 256
	pageBytes    = 1 << 20 // page size of a listing; a page ends after the item that exceeds it
	pruneRows    = 8       // rows that each change examines for pruning
)

// rows has the keys TENANT/VOLUME/NAME.
const rows table.Table[row] = "annotations"

type row struct {
	Family layout.VolumeID `cbor:"1,keyasint"` // identifies the volume across rollbacks
	Volume layout.VolumeID `cbor:"2,keyasint"` // its ID when the row was written
	Value  string          `cbor:"3,keyasint"`
}

// Service implements pb.AnnotationsServer.
type Service struct {
	pb.UnimplementedAnnotationsServer
	Store *consensus.Store

	pruned string // the key at which pruning continues; guarded by Store.Update
}

func prefixOf(v state.Volume) string { return v.Tenant + "/" + v.Name + "/" }

// lookUp returns a volume and the value of one of its annotations.
func lookUp(view *state.View, tenant, volume, name string) (state.Volume, string, error) {
	v, err := view.Resolve(state.VolumeRef{Tenant: cmp.Or(tenant, layout.DefaultTenant), Name: volume})
	if r, ok := rows.Get(view, prefixOf(v)+name); err == nil && ok && r.Family == v.FamilyID() {
		return v, r.Value, nil
	}
	return v, "", err
}

// Value returns an annotation of a volume, or "".
func Value(view *state.View, v *state.Volume, name string) string {
	_, value, _ := lookUp(view, v.Tenant, v.Name, name)
	return value
}

// Set gives a volume an annotation that the metadata service itself maintains.
func Set(tx *consensus.Tx, v *state.Volume, name, value string) {
	rows.Put(tx, prefixOf(*v)+name, row{Family: v.FamilyID(), Volume: v.ID, Value: value})
}

// visible splits a row's key, and reports whether its volume exists.
func visible(view *state.View, key string, r row) (*pb.ListAnnotationsReply_Item, bool) {
	parts := strings.SplitN(key, "/", 3)
	v, ok := view.VolumeByName(parts[0], parts[1])
	return &pb.ListAnnotationsReply_Item{Tenant: parts[0], Volume: parts[1], Name: parts[2], Value: r.Value}, ok && v.FamilyID() == r.Family
}

// GetAnnotation implements pb.AnnotationsServer.
func (s *Service) GetAnnotation(ctx context.Context, r *pb.GetAnnotationRequest) (*pb.GetAnnotationReply, error) {
	view, err := s.Store.Read(ctx)
	if err != nil {
		return nil, err
	}
	_, value, err := lookUp(view, r.GetTenant(), r.GetVolume(), r.GetName())
	return &pb.GetAnnotationReply{Value: value}, err
}

// ListAnnotations implements pb.AnnotationsServer.
func (s *Service) ListAnnotations(ctx context.Context, r *pb.ListAnnotationsRequest) (*pb.ListAnnotationsReply, error) {
	view, err := s.Store.Read(ctx)
	if err != nil {
		return nil, err
	}
	reply, size := &pb.ListAnnotationsReply{}, 0
	for key, row := range rows.From(view, "", r.GetFrom()) {
		if size > pageBytes {
			reply.Next = key
			break
		}
		if item, ok := visible(view, key, row); ok && strings.HasPrefix(item.Name, r.GetPrefix()) {
			reply.Items, size = append(reply.Items, item), size+len(key)+len(row.Value)
		}
	}
	return reply, nil
}

// SetAnnotation implements pb.AnnotationsServer.
func (s *Service) SetAnnotation(ctx context.Context, r *pb.SetAnnotationRequest) (*pb.SetAnnotationReply, error) {
	if r.GetName() == "" || len(r.GetName()) > maxName {
		return nil, errs.New(errs.InvalidArgument, "", "the name has %d bytes, and must have 1 to %d", len(r.GetName()), maxName)
	}
	if len(r.GetValue()) > maxValue {
		return nil, errs.New(errs.TooLarge, "", "the value has %d bytes, and at most %d are allowed", len(r.GetValue()), maxValue)
	}
	return &pb.SetAnnotationReply{}, s.Store.Update(ctx, state.CommandID(r.GetCommand()), func(tx *consensus.Tx) error {
		v, old, err := lookUp(tx.View, r.GetTenant(), r.GetVolume(), r.GetName())
		key := prefixOf(v) + r.GetName()
		switch {
		case err != nil:
			return err
		case old != r.GetOld():
			return errs.New(errs.Conflict, "", "it has changed since it was read")
		case r.GetValue() == "":
			rows.Delete(tx, key)
		case old == "" && rows.Count(tx, prefixOf(v)) >= maxPerVolume:
			return errs.New(errs.TooLarge, "", "the volume has %d annotations, the maximum", maxPerVolume)
		default:
			Set(tx, &v, r.GetName(), r.GetValue())
		}
		s.prune(tx, key)
		return nil
	})
}

// prune examines the next few rows, except the one that tx writes, and deletes those of purged volumes.
func (s *Service) prune(tx *consensus.Tx, written string) {
	from, examined := s.pruned, 0
	s.pruned = ""
	for key, r := range rows.From(tx, "", from) {
		examined++
		if examined > pruneRows {
			s.pruned = key
			return
		}
		v, exists := tx.View.Volume(r.Volume)
		if _, ok := visible(tx.View, key, r); !ok && (!exists || v.Purged) && key != written {
			rows.Delete(tx, key)
		}
	}
}

// Rename makes a volume's annotations follow it to a new name. It refuses if the volume has an annotation
// from a program such as the CSI driver, because that program refers to the volume by name.
func Rename(tx *consensus.Tx, v *state.Volume, name string) error {
	prefix := prefixOf(*v)
	for key, r := range rows.All(tx, prefix) {
		if r.Family != v.FamilyID() {
			continue
		}
		annotation := key[len(prefix):]
		restored := annotation == files.RestoreAnnotation && !strings.HasPrefix(r.Value, files.Restoring)
		if !restored && annotation != files.CheckedAnnotation && annotation != files.FormatAnnotation {
			return errs.New(errs.Busy, "", "Kubernetes, a restore or another program knows it by its name").WithHint("clone a snapshot of it under the new name")
		}
		rows.Delete(tx, key)
		rows.Put(tx, v.Tenant+"/"+name+"/"+annotation, r)
	}
	return nil
}
