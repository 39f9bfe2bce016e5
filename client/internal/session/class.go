package session

import (
	"cmp"
	"context"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/proto/pb"
)

// ClassNumber returns the number of a QoS class; "" means training. It asks the metadata
// service unless the class is built in. An unknown name is InvalidArgument.
func (s *Session) ClassNumber(ctx context.Context, op, name string) (layout.Class, error) {
	name = cmp.Or(name, layout.ClassTraining.String())
	for _, b := range qos.Builtin() {
		if b.Name == name {
			return b.Number, nil
		}
	}
	r, err := Call(ctx, s, "list classes", pb.MetaClient.ListClasses, &pb.ListClassesRequest{})
	if err != nil {
		return 0, errs.Wrap(err, "%s", op)
	}
	var names []string
	for _, c := range r.Classes {
		if c.Name == name {
			s.NoteClass(layout.Class(c.Number), name)
			return layout.Class(c.Number), nil
		}
		names = append(names, c.Name)
	}
	unknown := errs.New(errs.InvalidArgument, op, "no class %q", name).WithHint("the classes are %s", strings.Join(names, ", "))
	return 0, errs.UnknownName.Mark(unknown)
}

// ReadClass is ClassNumber for a single read of a volume. It caches the answer, and it
// requires a name.
func (s *Session) ReadClass(ctx context.Context, volume, name string) (layout.Class, error) {
	if n, ok := s.classNumbers.Load(name); ok {
		return n.(layout.Class), nil
	}
	op := "read " + volume
	if name == "" {
		return 0, errs.New(errs.InvalidArgument, op, "the class name is empty").WithHint("give a class name; `strake class ls` lists them")
	}
	n, err := s.ClassNumber(ctx, op, name)
	if err == nil {
		s.classNumbers.Store(name, n)
	}
	return n, err
}

// NoteClass records the name of a class, for ClassName.
func (s *Session) NoteClass(class layout.Class, name string) { s.classNames.Store(class, name) }

// ClassName names a class that is built in, was looked up, or was noted.
func (s *Session) ClassName(class layout.Class) string {
	if name, ok := s.classNames.Load(class); ok {
		return name.(string)
	}
	return class.String()
}

// VolumeClass returns the name of a volume's default class.
func VolumeClass(v *pb.Volume) string {
	if name := v.GetClassName(); name != "" {
		return name
	}
	return layout.Class(v.GetClass()).String()
}
