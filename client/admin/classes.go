package admin

import (
	"context"
	"strings"
	"time"

	"strake/client/internal/session"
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
	Number      uint32 `json:"number"`
	Name        string `json:"name"`
	Builtin     bool   `json:"builtin"`
	Weight      int64  `json:"weight"` // relative share of the unreserved capacity
	Reservation Rate   `json:"reservation"`
	Limit       Rate   `json:"limit"`
	// Target is the latency target for one request at a device while the class is in use; 0 means none.
	Target   time.Duration `json:"target_ns"`
	SLO      time.Duration `json:"slo_p99_ns"`
	SLOBytes int64         `json:"slo_bytes"` // the SLO applies to requests up to this size; 0 means any size
	Changed  uint64        `json:"changed"`   // the version of these settings; 0 for the built-in ones
	DSCP     uint32        `json:"dscp"`      // marks the packets of its data connections, 0 to 63; 0 means unmarked
	Enforce  bool          `json:"enforce"`   // classes of lower weight are throttled to meet the SLO
}

// Classes lists the cell's classes, ordered by number.
func (c *Client) Classes(ctx context.Context) ([]Class, error) {
	r, err := session.Call(ctx, c.session, "list classes", pb.MetaClient.ListClasses, &pb.ListClassesRequest{})
	var list []Class
	for _, p := range r.GetClasses() {
		list = append(list, classOf(p))
	}
	return list, err
}

// Class finds a class. Error: ErrNotFound.
func (c *Client) Class(ctx context.Context, name string) (Class, error) {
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
func (c *Client) SetClass(ctx context.Context, class Class) (Class, error) {
	return c.setClass(ctx, "set class "+class.Name, class, false)
}

// AddClass creates a class and assigns its number. Errors: ErrInvalidArgument,
// ErrExists, ErrOverloaded if there are too many classes.
func (c *Client) AddClass(ctx context.Context, class Class) (Class, error) {
	class.Number, class.Changed = 0, 0
	return c.setClass(ctx, "add class "+class.Name, class, true)
}

func (c *Client) setClass(ctx context.Context, op string, class Class, add bool) (Class, error) {
	request := &pb.SetClassRequest{Command: c.session.NewCommand(), Add: add, KnowsDscp: true, StopEnforcing: !class.Enforce, Class: &pb.QosClass{Number: class.Number, Name: class.Name,
		Reservation: rateToPB(class.Reservation), Limit: rateToPB(class.Limit), Weight: class.Weight, TargetNs: int64(class.Target),
		SloNs: int64(class.SLO), SloBytes: class.SLOBytes, Dscp: class.DSCP, Changed: class.Changed, Enforce: class.Enforce}}
	r, err := session.Call(ctx, c.session, op, pb.MetaClient.SetClass, request)
	return classOf(r.GetClass()), err
}

// RemoveClass removes a class. Errors: ErrNotFound, ErrInvalidArgument for a built-in
// class, ErrBusy while a volume or reservation uses it.
func (c *Client) RemoveClass(ctx context.Context, name string) error {
	request := &pb.RemoveClassRequest{Command: c.session.NewCommand(), Name: name}
	_, err := session.Call(ctx, c.session, "remove class "+name, pb.MetaClient.RemoveClass, request)
	return err
}

func classOf(p *pb.QosClass) Class {
	return Class{Number: p.GetNumber(), Name: p.GetName(), Builtin: p.GetBuiltin(), Weight: p.GetWeight(), Reservation: rateFromPB(p.GetReservation()),
		Limit: rateFromPB(p.GetLimit()), Target: time.Duration(p.GetTargetNs()), SLO: time.Duration(p.GetSloNs()), SLOBytes: p.GetSloBytes(), Changed: p.GetChanged(),
		DSCP: p.GetDscp(), Enforce: p.GetEnforce()}
}

func rateToPB(r Rate) *pb.Rate { return &pb.Rate{Bytes: r.Bytes, Ops: r.Ops} }

func rateFromPB(r *pb.Rate) Rate { return Rate{r.GetBytes(), r.GetOps()} }
