package attach

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"strake/client"
	"strake/node/export"
)

// Options say what to attach and how. When a paused device is resumed, fields that are
// zero keep the values of its first daemon.
type Options struct {
	Name      string // [tenant/]volume[@snapshot]
	Driver    string // "" picks the best available one
	ReadOnly  bool
	Force     bool // take the volume from a live writer
	Class     string
	Job       string // whose reservation the I/O counts against
	IOTimeout time.Duration
	OnFull    string // what writes do without space: "wait" or "fail"; "" is wait
}

// The values of OnFull.
const (
	onFullWait = "wait"
	onFullFail = "fail"
)

// Start attaches a volume, or resumes its paused device, and returns when the device
// works. The caller must then call Run, and keep cell open until Run returns.
func (h Host) Start(ctx context.Context, cell *client.Cell, o Options) (*Daemon, error) {
	if o.OnFull != "" && o.OnFull != onFullWait && o.OnFull != onFullFail {
		return nil, client.NewError(client.ErrInvalidArgument, "attach "+o.Name, "OnFull is %q", o.OnFull).WithHint("use wait or fail")
	}
	if own := cell.Tenant(); own == "" || own == "default" { // to other tenants, the short name means their own volume
		o.Name = shortName(o.Name)
	}
	if old, err := h.Find(fullName(cell, o.Name)); err == nil && old.FullName == fullName(cell, old.Name) {
		o.Name = old.Name // it may have been attached under the other spelling
	}
	d := &Daemon{host: h, cell: cell, dir: h.dirOf(o.Name), detached: make(chan struct{})}
	var err error
	if d.lock, err = d.dir.lock(); err != nil {
		if old, unread := d.dir.load(); unread == nil {
			err = cmp.Or(old.sameTenant(cell, o.Name), err)
		}
		return nil, client.WrapError(err, "attach %s", o.Name)
	}
	if err := d.start(ctx, o); err != nil {
		if _, missing := d.dir.load(); errors.Is(missing, fs.ErrNotExist) {
			err = errors.Join(err, d.dir.remove())
		}
		d.release()
		return nil, client.WrapError(err, "attach %s", o.Name)
	}
	return d, nil
}

func (d *Daemon) start(ctx context.Context, o Options) (err error) {
	if d.position, err = openPosition(d.dir.file("position")); err != nil {
		return err
	}
	if d.control, err = d.dir.listen(); err != nil {
		return err
	}
	old, err := d.dir.load()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return d.attach(ctx, o)
	case err != nil:
		return err
	}
	if err := old.sameTenant(d.cell, o.Name); err != nil {
		return err
	}
	if old.Removed {
		return withoutDaemon(old).failure()
	}
	if err := old.compatible(d.cell.ID(), o); err != nil {
		return err
	}
	// With the lock held, the old record would be mistaken for a running daemon's while this daemon waits
	// for servers.
	d.info = withoutDaemon(old)
	if err := d.dir.save(d.info); err != nil {
		return err
	}
	o.ReadOnly, o.Class, o.IOTimeout = old.ReadOnly, cmp.Or(o.Class, old.Class), cmp.Or(o.IOTimeout, old.IOTimeout)
	o.Job, o.OnFull = cmp.Or(o.Job, old.Job), cmp.Or(o.OnFull, old.OnFull)
	if resumed, err := d.resume(ctx, o); resumed || err != nil {
		return err
	}
	return d.attach(ctx, o)
}

// Satisfies returns nil if a running attachment is what the options ask for, in the cell
// with the given id. Host.Verify also checks its data. Error: client.ErrConflict.
func (a Attachment) Satisfies(cell string, o Options) error {
	switch {
	case a.State == Failed:
		return a.failure()
	case a.Removed:
		return client.NewError(client.ErrConflict, "", "%s is being detached", a.Name).WithHint("try again")
	case a.ReadOnly && !o.ReadOnly && !strings.Contains(a.Name, "@"):
		return a.differs("read-only")
	case o.Class != "" && o.Class != a.Class:
		return a.differs("with another class")
	case o.Job != "" && o.Job != a.Job:
		return a.differs("for another job")
	case o.IOTimeout != 0 && o.IOTimeout != a.IOTimeout:
		return a.differs("with another I/O timeout")
	case o.OnFull != "" && o.OnFull != cmp.Or(a.OnFull, onFullFail): // daemons of older releases do not wait
		return a.differs("with --on-full " + cmp.Or(a.OnFull, onFullFail))
	}
	return a.compatible(cell, o)
}

// compatible checks the options that can't change while the device exists.
func (a Attachment) compatible(cell string, o Options) error {
	switch {
	case a.Cell != cell:
		return a.differs("from another cell, " + a.Cell)
	case o.Driver != "" && o.Driver != a.Driver:
		return a.differs("with the " + a.Driver + " driver")
	case o.ReadOnly && !a.ReadOnly:
		return a.differs("for writing")
	}
	return nil
}

func (a Attachment) differs(how string) error {
	return client.NewError(client.ErrConflict, "", "%s is already attached %s", a.Name, how).
		WithHint("repeat the first command's flags, or run `strake detach %s` first", a.Name)
}

// resume continues the device of a daemon that has died. If it returns false without an
// error, that device is gone and unused, and a new one can be attached.
func (d *Daemon) resume(ctx context.Context, o Options) (resumed bool, err error) {
	driver, err := d.host.Driver(d.info.Driver)
	if err != nil {
		return false, err
	}
	// The volume is opened for a failed device too, to take the dead daemon's lease at once.
	at := d.position.load()
	err = d.open(ctx, o, &at)
	switch {
	case outdated(err):
		return false, d.retire(driver, err.Error())
	case err != nil:
		return false, err // the device stays paused
	case d.info.State == Paused && d.host.ownsDevice(d.info):
		if d.device, err = driver.Resume(ctx, d.volume, d.info.Device); err == nil {
			d.raiseReadAhead()
			d.host.Logger.Info("device resumed", "volume", o.Name, "device", d.info.Device)
			d.info.Class, d.info.Job, d.info.IOTimeout, d.info.OnFull = o.Class, o.Job, o.IOTimeout, cmp.Or(o.OnFull, onFullWait)
			return true, d.publish()
		}
		if client.KindOf(err) != client.ErrNotFound {
			return false, errors.Join(err, d.volume.Close(ctx))
		}
		d.info.Problem = "its daemon died and the device was removed"
	}
	if err := d.volume.Close(ctx); err != nil {
		return false, err
	}
	return false, d.retire(driver, d.info.Problem)
}

// retire removes a device that can't continue, which fails its I/O. If the device was in
// use, the attachment stays as failed until it is detached, so that a restart loop
// can't hide the failure.
func (d *Daemon) retire(driver export.Driver, why string) error {
	if d.info.State != Failed {
		d.info.State, d.info.Problem = Failed, why
	}
	inUse := false
	if d.host.ownsDevice(d.info) {
		inUse = checkUnused(d.info.Device) != nil
		if err := driver.Remove(d.info.Device); err != nil {
			return err
		}
	}
	if err := d.host.unlink(d.info); err != nil {
		return err
	}
	if inUse {
		d.info.Removed = true
		return errors.Join(d.info.failure(), d.dir.save(d.info))
	}
	d.host.Logger.Warn("the previous device could not be resumed; attaching a new one", "volume", d.info.Name, "err", d.info.Problem)
	return os.Remove(d.dir.file("record"))
}

// failure is the error for an attempt to use a failed attachment.
func (a Attachment) failure() error {
	return client.NewError(client.ErrConflict, "", "%s has failed: %s", a.Device, a.Problem).
		WithHint("unmount it, run `strake detach %s`, attach it again and check the file system", a.Name)
}

// attach creates a new device.
func (d *Daemon) attach(ctx context.Context, o Options) error {
	driver, err := d.host.Driver(o.Driver)
	if err != nil {
		return err
	}
	d.position.reset()
	if err := d.open(ctx, o, nil); err != nil {
		return err
	}
	if driver, err = d.createDevice(ctx, driver, o.Driver == ""); err != nil {
		return errors.Join(err, d.volume.Close(ctx))
	}
	d.raiseReadAhead()
	d.info = Attachment{Name: o.Name, Device: d.device.Path(), Link: filepath.Join(d.host.LinkDir, o.Name), Driver: driver.Name(),
		Size: d.volume.Size(), ReadOnly: d.volume.ReadOnly(), Class: o.Class, Job: o.Job, IOTimeout: o.IOTimeout,
		OnFull: cmp.Or(o.OnFull, onFullWait), Cell: d.cell.ID(), Since: time.Now()}
	if err := d.publish(); err != nil {
		return errors.Join(err, d.device.Close(), d.host.unlink(d.info), d.volume.Close(ctx))
	}
	return nil
}

// createDevice creates the device with a driver or, if that fails and orNext is set, with the
// next one that can. Some kernel limits become apparent only when creating a device fails.
func (d *Daemon) createDevice(ctx context.Context, driver export.Driver, orNext bool) (_ export.Driver, err error) {
	if d.device, err = driver.Attach(ctx, d.volume); err == nil || !orNext || ctx.Err() != nil {
		return driver, err
	}
	i := slices.IndexFunc(d.host.Drivers, func(other export.Driver) bool { return other.Name() == driver.Name() })
	for _, next := range d.host.Drivers[i+1:] {
		if next.Available() != nil {
			continue
		}
		d.host.Logger.Warn("trying the next driver", "driver", next.Name(), "err", err, "hint", client.HintOf(err))
		used, nextErr := d.createDevice(ctx, next, true)
		if nextErr != nil {
			return nil, errors.Join(err, nextErr)
		}
		return used, nil
	}
	return nil, err
}

func (d *Daemon) open(ctx context.Context, o Options, resume *client.Position) (err error) {
	cell := d.cell.ForJob(cmp.Or(o.Job, d.cell.Job()), "")
	d.volume, err = export.Open(ctx, cell, o.Name, export.Options{ReadOnly: o.ReadOnly, Force: o.Force, Class: o.Class,
		IOTimeout: o.IOTimeout, WaitForSpace: o.OnFull != onFullFail, Reconnect: true, Resume: resume, Acknowledged: d.position.advance, Logger: d.host.Logger})
	return err
}

// publish creates the link and saves the record of a working device.
func (d *Daemon) publish() error {
	d.info.State, d.info.Problem, d.info.PID = Attached, "", os.Getpid()
	d.info.FullName, d.info.DeviceID = fullName(d.cell, d.info.Name), deviceID(d.info.Device)
	if err := d.host.link(d.info); err != nil {
		return client.WrapError(err, "create the link %s", d.info.Link)
	}
	return d.dir.save(d.info)
}
