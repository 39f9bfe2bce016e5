package admission

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/eventlog"
	"strake/meta/fleet"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// Checker admits chunk servers.
type Checker struct {
	store    *consensus.Store
	alive    *fleet.Liveness
	chunks   *fleet.Client
	eventLog *eventlog.Log
}

// New returns a Checker, which records moved devices in events.
func New(store *consensus.Store, alive *fleet.Liveness, chunks *fleet.Client, events *eventlog.Log) *Checker {
	return &Checker{store, alive, chunks, events}
}

// check is one call of CheckDevices.
type check struct {
	view    *state.View
	req     *pb.CheckDevicesRequest
	dirs    []*directory
	running running
	present func(layout.ServerID) bool
}

// directory is one directory of the request.
type directory struct {
	*pb.FoundDevice
	device  state.Device // ID 0 means that the cell does not know it
	owner   layout.UUID  // its server, according to the state or else to its superblock
	refusal error
}

func (d *directory) blank() bool { return len(d.GetUuid()) == 0 }

// CheckDevices decides which directories a starting chunk server may use. If none is left, the first
// refusal is the error of the call.
func (ch *Checker) CheckDevices(ctx context.Context, r *pb.CheckDevicesRequest) (*pb.CheckDevicesReply, error) {
	view, err := ch.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	a := &check{view: view, req: r, present: ch.alive.Present}
	if err := a.read(); err != nil {
		return nil, err
	}
	a.running = ch.runningElsewhere(ctx, view, r.GetDataAddress(), a.involved())
	for _, d := range a.dirs {
		if !d.blank() {
			d.refusal = a.checkFormatted(d)
		}
	}
	a.refuseDuplicates()
	identity := a.identity()
	for _, d := range a.dirs {
		if d.blank() && !r.GetAllowFormat() {
			d.refusal = a.checkBlank(d, identity)
		}
	}
	return a.reply(identity)
}

// read looks the request's directories up in the state.
func (a *check) read() error {
	if n := len(a.req.GetDevices()); n == 0 || n > state.MaxServerDevices {
		return errs.New(errs.InvalidArgument, "check devices", "%d devices, want 1 to %d", n, state.MaxServerDevices)
	}
	for _, found := range a.req.GetDevices() {
		d := &directory{FoundDevice: found}
		a.dirs = append(a.dirs, d)
		if d.blank() {
			continue
		}
		uuid, err := wire.UUIDIn(found.GetUuid())
		if err == nil {
			d.owner, err = wire.UUIDIn(found.GetServerUuid())
		}
		if err != nil {
			return err
		}
		d.device, _ = a.view.DeviceByUUID(uuid)
		if srv, ok := a.view.Server(d.device.Server); ok {
			d.owner = srv.UUID
		}
	}
	return nil
}

// involved lists the servers that may be serving one of the directories right now.
func (a *check) involved() (ids []layout.ServerID) {
	for _, d := range a.dirs {
		if srv, ok := a.view.ServerByUUID(d.owner); ok {
			ids = append(ids, srv.ID)
		}
		if d.blank() {
			for _, known := range a.formerlyAt(d, layout.UUID{}) {
				ids = append(ids, known.Server)
			}
		}
	}
	return ids
}

// checkFormatted refuses a device that was removed, is a copy, or is ahead of the state.
func (a *check) checkFormatted(d *directory) error {
	op, known := "use "+d.GetPath(), &d.device
	switch {
	case d.GetRestored() > a.view.Restoration():
		return fleet.ErrSuperseded(op)
	case known.ID == 0:
		return checkUnknown(a.view, d.GetId(), d.GetPath())
	case a.running.serves(known):
		return errInUse(a.view, known, d.GetPath())
	case d.GetIncarnation() < uint64(known.Incarnation) && !slices.Contains(a.req.GetAcceptStale(), uint64(known.ID)):
		srv, _ := a.view.Server(known.Server)
		return errs.New(errs.Conflict, op, "it is a stale copy of device %d: it has incarnation %d, and incarnation %d ran in %s at %s",
			known.ID, d.GetIncarnation(), known.Incarnation, known.Path, srv.DataAddress).WithHint("%s", a.staleHint(known))
	}
	return nil
}

// staleHint advises to erase a copy only if the cell provably needs nothing on it.
func (a *check) staleHint(d *state.Device) string {
	if a.view.Empty(d.ID) && a.view.Health(a.present).Lost == 0 {
		return "the cell keeps no shard on this device and has lost no data: the directory can be erased and added as a new device"
	}
	return fmt.Sprintf("keep this directory unchanged, and start the server on the drive that was used last. If that drive is lost, "+
		"`strake device replace %[1]d` rebuilds its shards; if too few shards are left for that, --accept-stale %[1]d uses this copy", d.ID)
}

// checkUnknown refuses a device that has an id of this cell which the state lacks. In a restored cell the
// device may have been added after the backup, so it joins as a new device.
func checkUnknown(view *state.View, id uint64, path string) error {
	if _, ok := view.Device(layout.DeviceID(id)); ok || id == 0 || view.Restoration() != 0 {
		return nil
	}
	if layout.DeviceID(id) > view.LastDevice() {
		return errs.New(errs.Conflict, "use "+path, "the metadata has no record of device %d: it is older than the device", id).
			WithHint("keep this directory unchanged, and check whether the metadata servers run on old copies of their directories")
	}
	return errs.New(errs.Conflict, "use "+path, "device %d was removed from the cell with its server", id).
		WithHint("a server is removed only when no shard is left on it: the directory can be erased and added as a new device")
}

// refuseDuplicates refuses directories that hold the same device. Only the directory at the registered path is
// accepted, because nothing else shows which is the original.
func (a *check) refuseDuplicates() {
	accepted := a.accepted()
	for _, d := range accepted {
		twin := slices.IndexFunc(accepted, func(o *directory) bool { return o != d && slices.Equal(o.GetUuid(), d.GetUuid()) })
		if twin >= 0 && !isAt(d.FoundDevice, d.device.Path) {
			d.refusal = errs.New(errs.Conflict, "use "+d.GetPath(), "%s holds the same device", accepted[twin].GetPath()).
				WithHint("keep both unchanged, and pass only the one that was written last to --device")
		}
	}
}

// accepted lists the formatted directories that are not refused.
func (a *check) accepted() []*directory {
	return slices.DeleteFunc(slices.Clone(a.dirs), func(d *directory) bool { return d.blank() || d.refusal != nil })
}

// identity decides which server the caller is, among the servers that own its devices. Zero means a new
// server. The caller's devices that belong to other servers move to the chosen one.
func (a *check) identity() (uuid layout.UUID) {
	brought := map[layout.UUID]int{}
	for _, d := range a.accepted() {
		brought[d.owner]++
	}
	best := evidenceNone
	for _, d := range a.accepted() {
		c := a.evidence(d.owner, brought[d.owner])
		if c != evidenceNone && cmp.Or(cmp.Compare(c, best), cmp.Compare(brought[d.owner], brought[uuid])) > 0 {
			uuid, best = d.owner, c
		}
	}
	return uuid
}

// evidence is what shows that the caller is a given server, weakest first.
type evidence int

const (
	evidenceNone    evidence = iota // the server runs elsewhere, or most of its devices are not here
	evidenceUnknown                 // the cell does not know the server
	evidenceDevices                 // most of its devices are here
	evidenceHost                    // it ran on this host
	evidenceAddress                 // it ran at this address
)

func (a *check) evidence(uuid layout.UUID, brought int) evidence {
	srv, known := a.view.ServerByUUID(uuid)
	switch {
	case !known:
		return evidenceUnknown
	case srv.DataAddress == a.req.GetDataAddress():
		return evidenceAddress
	case len(a.running[srv.ID]) > 0:
		return evidenceNone
	case srv.Domain == a.req.GetDomain():
		return evidenceHost
	case 2*brought > len(a.view.DevicesInService(&srv)):
		return evidenceDevices
	}
	return evidenceNone
}

// reply refuses the whole start if no formatted device is accepted and any directory is
// refused: formatting the rest would put a new server in the place of the intended one.
func (a *check) reply(identity layout.UUID) (*pb.CheckDevicesReply, error) {
	reply := &pb.CheckDevicesReply{Restored: a.view.Restoration()}
	if identity != (layout.UUID{}) {
		reply.ServerUuid = identity[:]
	}
	var first error
	for _, d := range a.dirs {
		verdict := &pb.DeviceVerdict{Incarnation: uint64(d.device.Incarnation)}
		if err := d.refusal; err != nil {
			verdict.Refusal = &pb.ErrorDetail{Kind: uint32(errs.KindOf(err)), Message: err.Error(), Hint: errs.HintOf(err)}
			first = cmp.Or(first, err)
		}
		reply.Devices = append(reply.Devices, verdict)
	}
	formats := a.req.GetAllowFormat() && slices.ContainsFunc(a.dirs, (*directory).blank)
	if first != nil && len(a.accepted()) == 0 && !formats {
		return nil, first
	}
	return reply, nil
}
