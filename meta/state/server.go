package state

import (
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state/internal/catalog"
)

func (c RegisterServer) check() error {
	bad := func(format string, args ...any) *errs.Error {
		return errs.New(errs.InvalidArgument, "register server", format, args...)
	}
	if c.UUID == (layout.UUID{}) || len(c.Devices) > MaxServerDevices {
		return bad("uuid %v with %d devices", c.UUID, len(c.Devices)).
			WithHint("a server has a uuid and at most %d devices", MaxServerDevices)
	}
	for _, text := range []string{c.DataAddress, c.ControlAddress, c.Domain, c.Version} {
		if len(text) > MaxText {
			return bad("a text of %d bytes", len(text))
		}
	}
	seen := make(map[layout.UUID]bool, len(c.Devices))
	for _, d := range c.Devices {
		if d.UUID == (layout.UUID{}) || seen[d.UUID] {
			return bad("device uuid %v is zero or listed twice", d.UUID)
		}
		if d.Incarnation == 0 || len(d.Path) > MaxText || d.State > DeviceDead || !d.Tier.Valid() {
			return bad("device %v: incarnation %d, path of %d bytes, state %d", d.UUID, d.Incarnation, len(d.Path), d.State)
		}
		seen[d.UUID] = true
	}
	return nil
}

func (c RegisterServer) apply(t *machine, r *Result) error {
	if c.Cell != 0 && c.Cell != t.Cell.ID {
		return errs.New(errs.WrongCell, "register server", "server %v belongs to cell %x, this is cell %x", c.UUID, uint64(c.Cell), uint64(t.Cell.ID)).
			WithHint("point it at its own cell's metadata servers with --cell")
	}
	for _, d := range c.Devices {
		if err := t.checkReport(&c, d); err != nil {
			return err
		}
	}
	s, isNew := t.serverOf(c.UUID)
	wentUp := !s.Up
	s.DataAddress, s.ControlAddress, s.Domain, s.Version = c.DataAddress, c.ControlAddress, c.Domain, c.Version
	s.Up, s.Registered = true, t.Applied
	old := s.Devices
	s.Devices = nil
	r.emit(ServerRegistered{Server: s.ID, New: isNew})
	if wentUp {
		r.emit(ServerWentUp{Server: s.ID})
	}
	for _, report := range c.Devices {
		s.Devices = append(s.Devices, t.registerDevice(s.ID, report, r))
	}
	t.markMissingDown(s, old, r)
	t.PutServer(s)
	r.Cell, r.Server, r.Devices = t.Cell.ID, s.ID, slices.Clone(s.Devices)
	return nil
}

// serverOf returns a copy of the record of the server with this UUID, or a new record if there is none.
func (t *machine) serverOf(uuid layout.UUID) (s *Server, isNew bool) {
	if id, ok := t.ServerByUUID.Get(string(uuid[:])); ok {
		was, _ := t.Servers.Get(id)
		c := *was
		return &c, false
	}
	t.Last.Server++
	return &Server{ID: t.Last.Server, UUID: uuid}, true
}

// checkReport refuses a device whose incarnation has decreased, or that another live server owns. It also
// refuses the same incarnation from another server or address. A process never changes its address, and
// opening a device raises its incarnation, so one of the two processes must be running on a copy.
func (t *machine) checkReport(c *RegisterServer, d DeviceReport) error {
	id, known := t.DeviceByUUID.Get(string(d.UUID[:]))
	if !known {
		return nil
	}
	was, _ := t.Devices.Get(id)
	if d.Incarnation < was.Incarnation {
		return errs.New(errs.Conflict, "register server", "device %d (%v) reports incarnation %d after %d: its store went back in time", id, d.UUID, d.Incarnation, was.Incarnation).
			WithHint("this directory is an older copy of the device: keep it unchanged, and start the server on the drive that was used last")
	}
	owner, _ := t.Servers.Get(was.Server)
	if d.Incarnation == was.Incarnation && (owner.UUID != c.UUID || owner.DataAddress != c.DataAddress) {
		return errs.New(errs.Conflict, "register server", "device %d (%v) is in incarnation %d at %s already, not at %s", id, d.UUID, d.Incarnation, owner.DataAddress, c.DataAddress).
			WithHint("one of the two is a copy of the other: keep both unchanged, and run only the one that was written last")
	}
	if !c.Moves && owner.UUID != c.UUID && owner.Up && slices.Contains(owner.Devices, id) {
		return errs.New(errs.Busy, "register server", "device %d (%v) is in use by server %d at %s", id, d.UUID, owner.ID, owner.DataAddress).
			WithHint("stop that server first, or look for a copied disk")
	}
	return nil
}

func (t *machine) registerDevice(server layout.ServerID, report DeviceReport, r *Result) layout.DeviceID {
	id, known := t.DeviceByUUID.Get(string(report.UUID[:]))
	d := Device{UUID: report.UUID, State: report.State}
	if known {
		was, _ := t.Devices.Get(id)
		d = *was
		t.takeDevice(d.Server, server, id)
	} else {
		t.Last.Device++
		d.ID = t.Last.Device
	}
	d.Server, d.Path, d.Incarnation, d.Tier = server, report.Path, report.Incarnation, report.Tier
	d.Total, d.Used, d.Reserved = report.Total, report.Used, report.Reserved
	if state := catalog.Wished(&d, report.State); d.State != state {
		r.emit(DeviceStateChanged{Device: d.ID, Old: d.State, New: state})
		d.State = state
	}
	t.PutDevice(&d)
	return d.ID
}

// takeDevice removes a device that moved from its old server's list.
func (t *machine) takeDevice(from, to layout.ServerID, id layout.DeviceID) {
	if from == to {
		return
	}
	was, _ := t.Servers.Get(from)
	s := *was
	s.Devices = slices.DeleteFunc(slices.Clone(s.Devices), func(d layout.DeviceID) bool { return d == id })
	t.PutServer(&s)
}

// markMissingDown keeps the devices that a registration no longer lists, and marks them down unless dead.
func (t *machine) markMissingDown(s *Server, old []layout.DeviceID, r *Result) {
	for _, id := range old {
		d, _ := t.Devices.Get(id)
		if d.Server != s.ID || slices.Contains(s.Devices, id) {
			continue
		}
		s.Devices = append(s.Devices, id)
		if d.State != DeviceDown && d.State != DeviceDead {
			r.emit(DeviceStateChanged{Device: id, Old: d.State, New: DeviceDown})
			c := *d
			c.State = DeviceDown
			t.PutDevice(&c)
		}
	}
}

func (c UpdateDevices) check() error {
	if len(c.Devices) > MaxSegmentList {
		return errs.New(errs.TooLarge, "update devices", "%d devices, at most %d", len(c.Devices), MaxSegmentList)
	}
	for _, d := range c.Devices {
		if d.State > DeviceDead {
			return errs.New(errs.InvalidArgument, "update devices", "device %d: unknown state %d", d.Device, d.State)
		}
	}
	return nil
}

func (c UpdateDevices) apply(t *machine, r *Result) error {
	for _, u := range c.Devices {
		if _, ok := t.Devices.Get(u.Device); !ok {
			return errs.New(errs.NotFound, "update devices", "device %d is not known", u.Device).WithHint("register its server first")
		}
	}
	for _, u := range c.Devices {
		was, _ := t.Devices.Get(u.Device)
		d := *was
		d.Total, d.Used, d.Reserved = u.Total, u.Used, u.Reserved
		if state := d.Reports(u.State); d.State != state {
			r.emit(DeviceStateChanged{Device: d.ID, Old: d.State, New: state})
			d.State = state
		}
		t.PutDevice(&d)
	}
	return nil
}

func (c SetServerState) check() error { return nil }

func (c SetServerState) apply(t *machine, r *Result) error {
	was, ok := t.Servers.Get(c.Server)
	if !ok {
		return errs.New(errs.NotFound, "set server state", "server %d is not known", c.Server)
	}
	if c.Registered != 0 && c.Registered != was.Registered {
		return errs.New(errs.Conflict, "set server state", "server %d registered again at log index %d, after %d", c.Server, was.Registered, c.Registered).
			WithHint("check the state of the restarted server")
	}
	r.Server = c.Server
	if was.Up == c.Up {
		return nil
	}
	s := *was
	s.Up = c.Up
	t.PutServer(&s)
	if c.Up {
		r.emit(ServerWentUp{Server: s.ID})
	} else {
		r.emit(ServerWentDown{Server: s.ID})
	}
	return nil
}

func (c ChangeDevices) check() error {
	if len(c.Devices) == 0 || len(c.Devices) > MaxSegmentList || c.Change < DrainDevice || c.Change > GiveUpDevice {
		return errs.New(errs.InvalidArgument, "change devices", "change %d of %d devices; 1 to %d devices are allowed", c.Change, len(c.Devices), MaxSegmentList)
	}
	return nil
}

func (c ChangeDevices) apply(t *machine, r *Result) error {
	for _, id := range c.Devices {
		if err := c.allowed(t, id); err != nil {
			return err
		}
	}
	for _, id := range c.Devices {
		was, _ := t.Devices.Get(id)
		d := *was
		c.change(&d, r)
		if d.State != was.State {
			r.emit(DeviceStateChanged{Device: id, Old: was.State, New: d.State})
		}
		t.PutDevice(&d)
	}
	return nil
}

func (c ChangeDevices) allowed(t *machine, id layout.DeviceID) error {
	op := "change devices"
	d, ok := t.Devices.Get(id)
	if !ok {
		return errs.New(errs.NotFound, op, "device %d is unknown", id).WithHint("`strake server ls` lists them")
	}
	owner, _ := t.Servers.Get(d.Server)
	switch {
	case c.Change == GiveUpDevice && owner.Registered != c.Registered:
		return errs.New(errs.Conflict, op, "server %d registered again at log index %d, after %d", owner.ID, owner.Registered, c.Registered).
			WithHint("check its state again")
	case c.Change == GiveUpDevice && owner.Up && d.State != DeviceDown:
		return errs.New(errs.Conflict, op, "device %d is %v and its server is up", id, d.State)
	case c.Change != RemoveDevice && d.Wish == WishRemoved:
		return errs.New(errs.Conflict, op, "device %d was permanently removed", id).WithHint("add an empty device in its place")
	}
	return nil
}

func (c ChangeDevices) change(d *Device, r *Result) {
	switch c.Change {
	case DrainDevice:
		if d.Wish != WishDrained {
			r.emit(DrainBegun{Device: d.ID})
		}
		d.Wish, d.State = WishDrained, drained(d)
	case UndrainDevice:
		d.Wish = WishNone
		if d.State == DeviceDraining {
			d.State = DeviceUp
		}
	case RemoveDevice:
		if d.Wish != WishRemoved {
			r.emit(DeviceRemoved{Device: d.ID})
		}
		d.Wish, d.State = WishRemoved, DeviceDead
	case GiveUpDevice:
		d.State = DeviceDead
	}
}

func drained(d *Device) DeviceState {
	if d.State == DeviceUp || d.State == DeviceLimping {
		return DeviceDraining
	}
	return d.State
}

func (c RemoveServer) check() error { return nil }

func (c RemoveServer) apply(t *machine, r *Result) error {
	op := "remove server"
	s, ok := t.Servers.Get(c.Server)
	if !ok {
		if c.Server != 0 && c.Server <= t.Last.Server {
			r.Repeat = true
			return nil
		}
		return errs.New(errs.NotFound, op, "server %d is unknown", c.Server).WithHint("`strake server ls` lists them")
	}
	if err := t.MayForget(s); err != nil {
		return err
	}
	for _, id := range slices.Clone(s.Devices) {
		d, _ := t.Devices.Delete(id)
		t.DeviceByUUID.Delete(string(d.UUID[:]))
	}
	t.Servers.Delete(s.ID)
	t.FleetChanged = t.Applied
	t.ServerByUUID.Delete(string(s.UUID[:]))
	r.emit(ServerForgotten{Server: s.ID})
	return nil
}

// Rebalance starts or stops moving sealed segments from full devices to empty ones. The leader stops it when
// usage is balanced or cannot be improved.
type Rebalance struct {
	ID CommandID `cbor:"1,keyasint,omitempty"`
	On bool      `cbor:"2,keyasint,omitempty"`
	// Began, if nonzero, restricts a stop to the rebalance that started at this log index.
	Began uint64 `cbor:"3,keyasint,omitempty"`
	// Why is the leader's reason for stopping, which RebalanceEnded reports.
	Why string `cbor:"4,keyasint,omitempty"`
}

func (c Rebalance) check() error { return nil }

// apply never fails. Starting a rebalance while one is running does nothing.
func (c Rebalance) apply(t *machine, r *Result) error {
	began := t.Cell.Rebalancing
	switch {
	case c.On && began == 0:
		t.Cell.Rebalancing = t.Applied
		r.emit(RebalanceBegan{})
	case !c.On && began != 0 && (c.Began == 0 || c.Began == began):
		t.Cell.Rebalancing = 0
		r.emit(RebalanceEnded{Why: c.Why})
	}
	return nil
}
