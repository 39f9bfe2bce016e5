package connection

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"strake/files"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
)

// This file delivers a node's requests to the name server, wherever that runs. It retries a
// request until there is a reply, and asks the metadata leader for the current server between attempts.
//
// It knows nothing of sessions. The caller numbers the requests that must take effect only once.

const (
	// attemptTimeout is how long the node waits for a name server's reply before it looks for another
	// server. After quickAttempts, a dead server will have been replaced, so the server is assumed to be
	// slow and gets longAttempt.
	attemptTimeout = 2 * time.Second
	quickAttempts  = 6
	longAttempt    = 20 * time.Second
	// noticeAfter is how long a call waits before it is logged, and noticeEvery how often it is logged from then on.
	noticeAfter = 10 * time.Second
	noticeEvery = time.Minute
)

var retryDelay = task.Backoff{First: 10 * time.Millisecond, Max: 250 * time.Millisecond}

// nameClientConfig configures newNameClient. All fields are required.
type nameClientConfig struct {
	RT   task.Runtime
	Log  *slog.Logger
	Cell files.Cell
	Name layout.VolumeName
	ID   uint64 // of the index volume
	// Features are those that the node honors.
	Features files.Features
	// Served reports whether the node has ever had a reply.
	Served func() bool
	// Gone is called when the file system has been removed. All later requests fail with that error.
	Gone func(why error)
}

// nameClient reaches the name server of one file system. It is safe for concurrent use.
type nameClient struct {
	cfg nameClientConfig
	// server is the name server that the leader last reported, or nil if there is none yet.
	server atomic.Pointer[filespb.NameServer]
	gone   atomic.Pointer[error]
	// proven is the last server whose reply has shown that it knows Request.Features, and allowsFeatures says that all do.
	proven         atomic.Pointer[filespb.NameServer]
	allowsFeatures atomic.Bool
}

// newNameClient returns a nameClient that begins with a name server, which may be nil.
func newNameClient(cfg nameClientConfig, server *filespb.NameServer) *nameClient {
	c := &nameClient{cfg: cfg}
	c.server.Store(server)
	return c
}

// Send delivers a request to the current name server, and reports whether that took several attempts.
func (c *nameClient) Send(ctx context.Context, r *filespb.Request) (reply *filespb.Reply, repeated bool, err error) {
	rt := c.cfg.RT
	began, notice := rt.Now(), noticeAfter
	timeouts := 0
	for try := 1; ; try++ {
		timeout := attemptTimeout
		if timeouts >= quickAttempts {
			timeout = longAttempt
		}
		server := c.server.Load()
		reply, err = c.attempt(ctx, server, r, timeout)
		if err == nil {
			return reply, try > 1, nil
		}
		switch errs.KindOf(err) {
		case errs.Deadline:
			timeouts++
		case errs.Unavailable, errs.Overloaded, errs.Canceled:
		case errs.Corrupt, errs.Version: // The name server cannot load the index. A server that is down may have the missing blocks, or a newer release.
			if !c.cfg.Served() {
				return nil, false, err
			}
		default:
			return nil, false, err
		}
		routine := r.GetHeartbeat() != nil || r.GetWatch() != nil || r.GetGetChanges() != nil
		if waited := rt.Now().Sub(began); waited > notice && !routine {
			c.cfg.Log.Warn("waiting for the name server", "for", waited.Round(time.Second), "err", err)
			notice = waited + noticeEvery
		}
		if rt.Sleep(ctx, retryDelay.Delay(try)) != nil {
			return nil, false, files.WaitEnded(ctx, "wait for the name server", err)
		}
		asking := ctx
		if errors.Is(err, files.ErrNoConnection) {
			asking = files.WithUnreached(ctx, layout.ServerID(server.GetServer()))
		}
		if err := c.locate(asking); err != nil {
			return nil, false, err
		}
	}
}

// attempt sends a request once, to a name server, which may be nil.
func (c *nameClient) attempt(ctx context.Context, server *filespb.NameServer, r *filespb.Request, timeout time.Duration) (*filespb.Reply, error) {
	ctx, cancel := c.cfg.RT.WithTimeout(ctx, timeout)
	defer cancel()
	if gone := c.gone.Load(); gone != nil {
		return nil, *gone
	}
	if server == nil {
		return nil, errs.New(errs.Unavailable, "", "the file system has no name server yet")
	}
	sent := &filespb.Request{
		FileSystem: c.cfg.ID, Secret: server.Secret, Session: r.Session, Slot: r.Slot, Number: r.Number, Cache: r.Cache, Op: r.Op,
		ChecksQuotas: true, Features: uint32(c.cfg.Features),
	}
	if !c.knowsFeatures(server) {
		if err := withoutFeatures(sent); err != nil {
			return nil, err
		}
	}
	reply, err := c.cfg.Cell.Call(ctx, server.Address, sent)
	if reply.GetFormat() != 0 {
		c.proven.Store(server)
		c.learnFormat(reply.Format)
	}
	return reply, err
}

// locate asks the leader for the name server. If the leader does not answer, the last known server is kept.
// It fails if the node has never been served and no name server can start.
func (c *nameClient) locate(ctx context.Context) error {
	ctx, cancel := c.cfg.RT.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	info, err := c.cfg.Cell.Meta().GetFileSystem(ctx, &filespb.GetFileSystemRequest{Id: c.cfg.ID})
	if kind := errs.KindOf(err); kind == errs.NotFound || kind == errs.PermissionDenied {
		gone := errs.Wrap(err, "file system %s is gone", c.cfg.Name)
		c.cfg.Gone(gone)
		c.gone.Store(&gone)
	}
	if err != nil {
		return nil
	}
	neverServed := !c.cfg.Served() // A node that has been served waits for a recovery instead.
	if info.IndexDamage != "" && neverServed {
		return files.IndexDamaged(c.cfg.Name.String(), errors.New(info.IndexDamage))
	}
	c.learnFormat(info.Format)
	if info.Server != nil {
		c.server.Store(info.Server)
	}
	return nil
}
