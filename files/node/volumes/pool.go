package volumes

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/files"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/proto/filespb"
)

const (
	// OwnIdle is how soon an unused volume of the node is released. Its open segments reserve space.
	// The handle of another node's volume is closed after followedIdle.
	OwnIdle      = time.Minute
	followedIdle = 5 * time.Minute
	closeTimeout = 10 * time.Second
	// maxOpening bounds the volumes that are being opened for reading, each of which replays a log.
	maxOpening = 4
	// cellSessionWait is far longer than a process takes to replace its session with the cell.
	cellSessionWait = 2 * time.Minute
)

var retryDelay = task.Backoff{First: 10 * time.Millisecond, Max: 250 * time.Millisecond}

// outageDelay is longer, because each attempt calls the leader and many servers.
var outageDelay = task.Backoff{First: 100 * time.Millisecond, Max: 2 * time.Second}

// Config configures a Pool. All fields but NoWait are required.
type Config struct {
	RT     task.Runtime
	Tasks  *task.Scope // must be closed before the Pool
	Cell   files.Cell
	Tenant string
	ID     uint64 // of the file system
	// NoWait makes reads fail immediately instead of waiting for servers that are down.
	NoWait bool
	// Call asks the name server. It passes the reply to install before any heartbeat can omit what the
	// reply grants.
	Call func(ctx context.Context, r *filespb.Request, install func(*filespb.Reply)) (*filespb.Reply, error)
}

// Pool holds the data volumes of one node.
type Pool struct {
	cfg       Config
	granting  *task.Semaphore // held while the grant is renewed
	following *task.Semaphore // counts the volumes that are being opened for reading

	mu       sync.Mutex                     // guards all below
	own      map[files.VolumeNumber]*Volume // the volumes that the session has been granted
	active   *Volume                        // the own volume that takes new data; may be nil
	followed map[files.VolumeNumber]*Volume // the volumes that the node only reads
	// positions says how far each volume is known to be flushed. All extents that the node has lie before that.
	positions map[files.VolumeNumber]files.Position

	abandoned  []*filespb.Range // granted addresses that no commit will claim, until a heartbeat has reported them
	discarded  []*filespb.Range // garbage that the node has discarded, until a heartbeat has reported it
	discarding bool             // a task is discarding garbage, so heartbeats ask for no more
}

// New returns an empty Pool.
func New(cfg Config) *Pool {
	return &Pool{
		cfg:       cfg,
		granting:  task.NewSemaphore(cfg.RT, 1),
		following: task.NewSemaphore(cfg.RT, maxOpening),
		own:       map[files.VolumeNumber]*Volume{},
		followed:  map[files.VolumeNumber]*Volume{},
		positions: map[files.VolumeNumber]files.Position{},
	}
}

// Volume is a data volume. It is guarded by Pool.mu, but a user may read a handle that is set, because that never changes.
type Volume struct {
	number  files.VolumeNumber
	handle  files.Volume // nil until it is open
	users   int          // the volume is not closed while it has users
	lastUse time.Time

	// Only a followed volume has this. It is held while the volume is opened.
	opening *task.Semaphore

	// Only the node's own volumes use these.
	next, end files.Address // the unused part of the last grant
	lost      bool          // it takes no more requests, because the session has ended or it is being closed
	closing   bool          // a task is closing it
}

// Number returns the volume's number in its file system.
func (v *Volume) Number() files.VolumeNumber { return v.number }

// Handle returns the open volume to one of its users. It is nil for a volume from Inherit.
func (v *Volume) Handle() files.Volume { return v.handle }

// usable reports whether one of the node's own volumes can be read and written. The caller holds mu.
func (v *Volume) usable() bool { return v.handle != nil && !v.lost && v.handle.Err() == nil }

// Use counts one more user of an own volume. It reports false if the session or the writer has ended.
func (p *Pool) Use(v *Volume) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !v.usable() {
		return false
	}
	v.users++
	return true
}

// Release ends one use of each volume.
func (p *Pool) Release(list ...*Volume) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, v := range list {
		v.users--
		v.lastUse = p.cfg.RT.Now()
	}
}

func (p *Pool) openVolume(ctx context.Context, number files.VolumeNumber, write bool) (files.Volume, error) {
	options := files.OpenOptions{Write: write, Data: true, Salvage: p.cfg.NoWait}
	return p.Open(ctx, p.cfg.Tenant+"/"+files.DataVolume(p.cfg.ID, number), options)
}

// Overdraw asks the leader to let one of the node's volumes use the margin.
func (p *Pool) Overdraw(ctx context.Context, v *Volume) error {
	r := &filespb.OverdrawRequest{Tenant: p.cfg.Tenant, Volume: files.DataVolume(p.cfg.ID, v.number)}
	return p.retryWhileUnavailable(ctx, func() error {
		_, err := p.cfg.Cell.Meta().Overdraw(ctx, r)
		return err
	})
}

// retryWhileUnavailable retries a step, such as reading a volume's log, for as long as too many servers are down. The cell itself
// waits for servers only in reads and writes of data.
func (p *Pool) retryWhileUnavailable(ctx context.Context, step func() error) error {
	for try := 1; ; try++ {
		err := step()
		if errs.KindOf(err) != errs.Unavailable || p.cfg.NoWait {
			return err
		}
		if p.cfg.RT.Sleep(ctx, outageDelay.Delay(try)) != nil {
			return files.WaitEnded(ctx, "wait for the servers of a data volume", err)
		}
	}
}

// Open opens any volume, which the caller must close.
//
// After a pause or a metadata restore, the cell refuses opens until the process has noticed that its session ended and
// has opened another. A volume that is not open yet has lost nothing with that session, so Open waits.
func (p *Pool) Open(ctx context.Context, name string, options files.OpenOptions) (files.Volume, error) {
	rt := p.cfg.RT
	deadline := rt.Now().Add(cellSessionWait)
	for try := 1; ; try++ {
		v, err := p.cfg.Cell.Open(ctx, name, options)
		if errs.KindOf(err) != errs.LeaseLost || rt.Now().After(deadline) {
			return v, err
		}
		if rt.Sleep(ctx, retryDelay.Delay(try)) != nil {
			return nil, files.WaitEnded(ctx, "wait for a new session with the cell", err)
		}
	}
}

// CloseIdle closes volumes in the background.
func (p *Pool) CloseIdle(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, v := range byNumber(p.own) {
		wanted := v == p.active && v.usable() && now.Sub(v.lastUse) <= OwnIdle
		if v.users == 0 && !v.closing && !wanted {
			v.lost = true
			v.closing = p.cfg.Tasks.Go(func() { p.closeOwn(v) })
		}
	}
	for _, v := range byNumber(p.followed) {
		if v.users > 0 || now.Sub(v.lastUse) <= followedIdle {
			continue
		}
		started := p.cfg.Tasks.Go(func() { p.closeVolume(context.Background(), v) })
		if started { // Otherwise the node is being closed, which closes the volume.
			delete(p.followed, v.number)
		}
	}
}

// closeOwn closes one of the node's own volumes. Heartbeats list it until then, so that its next owner finds the lease free.
func (p *Pool) closeOwn(v *Volume) {
	p.closeVolume(context.Background(), v)
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.own, v.number)
}

// Close closes all volumes, after the tasks have ended.
func (p *Pool) Close(ctx context.Context) {
	for _, v := range append(byNumber(p.own), byNumber(p.followed)...) {
		p.closeVolume(ctx, v)
	}
}

func (p *Pool) closeVolume(ctx context.Context, v *Volume) {
	if v.handle != nil {
		ctx, cancel := p.cfg.RT.WithTimeout(ctx, closeTimeout)
		defer cancel()
		_ = v.handle.Close(ctx) // All that was committed is flushed, and the cell recovers the volume.
	}
}

// byNumber returns the volumes sorted by number, so that map iteration order cannot affect the simulation.
func byNumber(m map[files.VolumeNumber]*Volume) []*Volume {
	return slices.SortedFunc(maps.Values(m), func(a, b *Volume) int { return cmp.Compare(a.number, b.number) })
}
