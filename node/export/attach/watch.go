package attach

import (
	"context"
	"strings"
	"time"

	"strake/client"
)

const (
	// watchSnapshotEvery replaces watchEvery for a snapshot, which thousands of machines may attach.
	watchSnapshotEvery = 5 * time.Second
	// reportAfter is how long a call to the cell must have waited to be reported.
	reportAfter = 3 * time.Second
)

// watch follows the volume's size and the snapshot's name. It blocks during an outage.
func (d *Daemon) watch(ctx context.Context) {
	announced, every := d.Attachment().Size, watchEvery
	snapshot := strings.Contains(d.volume.Name(), "@")
	if snapshot {
		every = watchSnapshotEvery
	}
	for d.volume.Err() == nil {
		select {
		case <-ctx.Done():
			return
		case <-time.After(every):
		}
		if err := d.volume.Refresh(ctx); snapshot && (err == nil || outdated(err)) { // the client logs an outage
			d.stale.Store(err != nil)
		}
		if size := d.volume.Size(); size != announced {
			announced = size
			d.resize(size)
		}
	}
}

func (d *Daemon) resize(size int64) {
	if err := d.device.Resize(size); err != nil {
		d.host.Logger.Warn("resize failed", "device", d.device.Path(), "bytes", size, "err", err)
		d.update(func(a *Attachment) { a.Problem = "the volume has grown, but the device has not: " + err.Error() })
		return
	}
	d.host.Logger.Info("device resized", "device", d.device.Path(), "bytes", size)
	d.update(func(a *Attachment) { a.Size, a.Problem = size, "" })
}

// report keeps the attachment's record up to date. It never waits for the cell.
func (d *Daemon) report(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.volume.Fenced():
			d.update(func(a *Attachment) { a.State, a.Problem, a.NoSpace, a.Warning = Failed, d.volume.Err().Error(), "", "" })
			return
		case <-time.After(watchEvery):
		}
		noSpace, warning := d.noSpace(), d.warning()
		if a := d.Attachment(); a.NoSpace != noSpace || a.Warning != warning {
			d.update(func(a *Attachment) { a.NoSpace, a.Warning = noSpace, warning })
		}
	}
}

func (d *Daemon) noSpace() string {
	err := d.volume.WaitsForSpace()
	if err == nil {
		return ""
	}
	return strings.TrimSuffix("writes wait for space: "+err.Error()+"; "+client.HintOf(err), "; ")
}

func (d *Daemon) warning() string {
	var parts []string
	if d.stale.Load() {
		parts = append(parts, "the snapshot was removed or replaced, and the device has its old content")
	}
	for _, w := range d.cell.Blocked() {
		if w.For >= reportAfter {
			parts = append(parts, "waiting for the cell: "+w.Reason)
			break
		}
	}
	if text := d.volume.Warning(); text != "" {
		parts = append(parts, text)
	}
	return strings.Join(parts, "; ")
}
