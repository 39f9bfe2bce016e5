package simclient

import (
	"context"
	"log/slog"
	"time"

	"strake/client/internal/buffer"
	"strake/client/internal/gc"
	"strake/client/internal/peers"
	"strake/client/internal/session"
	"strake/client/internal/volume"
	"strake/client/internal/writer/write"
	"strake/internal/erasure"
	"strake/internal/layout"
	"strake/internal/space/collect"
	"strake/internal/task/fiber"
	"strake/proto/stripe/build"
)

const (
	dialTimeout = 5 * time.Second
	// callTimeout is the deadline that a simulated application gives an open, a read or a command.
	callTimeout = 20 * time.Second
	// Volumes are tiny, so map checkpoints are due after few stripes.
	mapHeaders, closeHeaders = 200, 24
	mapCap                   = 256 << 20
)

// buffers serves all simulated clients. A pool frees its memory on the real clock, so one for
// each client would keep that memory long after the run.
var buffers buffer.Pool

// Cleaning says when and how far writers clean their volumes.
type Cleaning = gc.Policy

// Goal says how much garbage a volume may have.
type Goal = collect.Goal

// Options configure a Client.
type Options struct {
	Owner     string
	Janitor   bool
	MemoryCap int64 // per volume
	Wide      bool  // writers widen after a few blocks
	Clean     Cleaning
	Log       *slog.Logger // may be nil
	// WaitForServers makes opens and reads wait out an outage, as those of a mount do.
	WaitForServers bool
	// The clients of one thread share these, because they are expensive to create.
	Builder *build.Builder
	Coders  *erasure.Set
	Pool    *fiber.Pool
}

// Client is a client process. Its Runtime starts fibers in it and kills it.
type Client struct {
	*fiber.Runtime
	world       World
	watch       Observer
	opts        Options
	volumes     *volume.Set // nil before Open
	rounds      int         // garbage collection rounds so far
	moveRefused map[layout.ServerID]bool
}

// New returns a Client without a session.
func New(w World, watch Observer, opts Options) *Client {
	return &Client{Runtime: fiber.New(w, opts.Pool), world: w, watch: watch, opts: opts, moveRefused: map[layout.ServerID]bool{}}
}

// Open opens the client's session.
func (c *Client) Open() (err error) {
	c.volumes, err = c.dial(context.Background(), session.Config{Owner: c.opts.Owner, Janitor: c.opts.Janitor, Log: c.opts.Log,
		WaitForServers: c.opts.WaitForServers})
	return err
}

// Close closes the volumes that are open for writing, then the session.
func (c *Client) Close() error { return c.volumes.Close() }

// dial is client.Dial on the simulated network.
func (c *Client) dial(ctx context.Context, cfg session.Config) (*volume.Set, error) {
	ctx, cancel := c.WithTimeout(ctx, dialTimeout)
	defer cancel()
	meta := &metaConn{Client: c}
	s := session.New(c.Runtime, meta, cfg)
	s.Leader = meta
	if err := s.Open(ctx); err != nil {
		return nil, err
	}
	p := peers.NewWith(s, pool{c, map[string]*conn{}}, c.opts.Coders, nil)
	p.Builder = c.opts.Builder
	var widening write.Widening
	if c.opts.Wide {
		widening = write.Widening{Large: 2 * layout.BlockSize, Step: 2 * layout.BlockSize}
	}
	set := volume.NewSet(p, volume.Config{Widening: widening, MemoryCap: c.opts.MemoryCap, MapCap: mapCap, MapHeaders: mapHeaders, CloseHeaders: closeHeaders,
		Buffers: &buffers, GC: c.opts.Clean, Processors: 1, RecoverApart: c.recoverApart, OnAction: c.observeAction, OnRound: c.observeRound})
	set.Takeover.Chunks, set.Takeover.Decided = fencer{p, c}, c.observeDecision
	return set, nil
}

func (c *Client) recoverApart(ctx context.Context, id layout.VolumeID) error {
	set, err := c.dial(ctx, session.Config{Owner: layout.RecoveryOwner(c.opts.Owner), Log: c.opts.Log})
	if err == nil {
		_, _, err = set.Takeover.Recover(ctx, id)
		_ = set.Close() // it has no open volume
	}
	return err
}

// Recover recovers a volume that has no writer, as a janitor does.
func (c *Client) Recover(id layout.VolumeID) error {
	_, _, err := c.volumes.Takeover.Recover(context.Background(), id)
	return err
}

// CleanVolume cleans or flattens a volume that has no writer, as a janitor does.
func (c *Client) CleanVolume(id layout.VolumeID) error {
	_, err := c.volumes.Collect(context.Background(), id)
	return err
}

// timed runs a call of the application under its deadline.
func (c *Client) timed(call func(context.Context) error) error {
	ctx, cancel := c.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	return call(ctx)
}
