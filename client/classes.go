package client

import (
	"context"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/proto/pb"
)

// Rate is bytes and operations per second. A zero field is unset.
type Rate struct {
	Bytes int64 `json:"bytes_per_s"`
	Ops   int64 `json:"ops_per_s"`
}

// Class is a quality-of-service class. Its reservation and limit apply cell-wide, to
// each tenant separately.
type Class struct {
	Number      uint32        `json:"number"`
	Name        string        `json:"name"`
	Builtin     bool          `json:"builtin"`
	Weight      int64         `json:"weight"` // relative share of the unreserved capacity
	Reservation Rate          `json:"reservation"`
	Limit       Rate          `json:"limit"`
	Target      time.Duration `json:"target_ns"` // of one request at a device while the class is in use; 0: none
	SLO         time.Duration `json:"slo_p99_ns"`
	SLOBytes    int64         `json:"slo_bytes"` // the objective is for requests of at most that; 0: any
	Changed     uint64        `json:"changed"`   // the version of these settings; 0 for the built-in ones
}

// Classes lists the cell's classes, ordered by number.
func (c *Cell) Classes(ctx context.Context) ([]Class, error) {
	r, err := call(ctx, c, "list classes", func(ctx context.Context, m pb.MetaClient) (*pb.ListClassesReply, error) {
		return m.ListClasses(ctx, &pb.ListClassesRequest{})
	})
	var list []Class
	for _, p := range r.GetClasses() {
		list = append(list, classOf(p))
	}
	return list, err
}

// Class finds a class. Error: ErrNotFound.
func (c *Cell) Class(ctx context.Context, name string) (Class, error) {
	list, err := c.Classes(ctx)
	if err != nil {
		return Class{}, err
	}
	var names []string
	for _, one := range list {
		if one.Name == name {
			return one, nil
		}
		names = append(names, one.Name)
	}
	return Class{}, errs.New(errs.NotFound, "look up class "+name, "there is no class of that name").WithHint("the classes are %s", strings.Join(names, ", "))
}

// SetClass replaces a class's settings if class.Changed matches its current version.
// Chunk servers apply them within a second. Errors: ErrInvalidArgument, ErrNotFound,
// ErrConflict if the class has changed since it was read.
func (c *Cell) SetClass(ctx context.Context, class Class) (Class, error) {
	return c.setClass(ctx, "set class "+class.Name, class, false)
}

// AddClass creates a class and assigns its number. Errors: ErrInvalidArgument,
// ErrExists, ErrOverloaded if there are too many classes.
func (c *Cell) AddClass(ctx context.Context, class Class) (Class, error) {
	class.Number, class.Changed = 0, 0
	return c.setClass(ctx, "add class "+class.Name, class, true)
}

func (c *Cell) setClass(ctx context.Context, op string, class Class, add bool) (Class, error) {
	request := &pb.SetClassRequest{Command: newCommand(), Add: add, Class: &pb.QosClass{Number: class.Number, Name: class.Name,
		Reservation: rateToPB(class.Reservation), Limit: rateToPB(class.Limit), Weight: class.Weight, TargetNs: int64(class.Target),
		SloNs: int64(class.SLO), SloBytes: class.SLOBytes, Changed: class.Changed}}
	r, err := call(ctx, c, op, func(ctx context.Context, m pb.MetaClient) (*pb.SetClassReply, error) {
		return m.SetClass(ctx, request)
	})
	return classOf(r.GetClass()), err
}

// RemoveClass removes a class. Errors: ErrNotFound, ErrInvalidArgument for a built-in
// class, ErrBusy while a volume or reservation uses it.
func (c *Cell) RemoveClass(ctx context.Context, name string) error {
	request := &pb.RemoveClassRequest{Command: newCommand(), Name: name}
	_, err := call(ctx, c, "remove class "+name, func(ctx context.Context, m pb.MetaClient) (*pb.RemoveClassReply, error) {
		return m.RemoveClass(ctx, request)
	})
	return err
}

func classOf(p *pb.QosClass) Class {
	return Class{Number: p.GetNumber(), Name: p.GetName(), Builtin: p.GetBuiltin(), Weight: p.GetWeight(), Reservation: rateFromPB(p.GetReservation()),
		Limit: rateFromPB(p.GetLimit()), Target: time.Duration(p.GetTargetNs()), SLO: time.Duration(p.GetSloNs()), SLOBytes: p.GetSloBytes(), Changed: p.GetChanged()}
}

func rateToPB(r Rate) *pb.Rate { return &pb.Rate{Bytes: r.Bytes, Ops: r.Ops} }

func rateFromPB(r *pb.Rate) Rate { return Rate{r.GetBytes(), r.GetOps()} }
