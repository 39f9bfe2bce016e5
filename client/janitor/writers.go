package janitor

import (
	"context"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/peer"

	"strake/client"
	"strake/files/names"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/task"
	"strake/proto/filespb"
)

// maxWriters bounds the sessions that a chunk server remembers having reported, and maxReports bounds the
// queued reports.
const maxWriters, maxReports = 1 << 16, 4096

// writerReporter reports to the audit log which clients change the file systems whose name servers run on
// this chunk server. The metadata service does not see those changes. writerReporter reports the first
// change of each session, and never delays a change.
type writerReporter struct {
	filespb.NameServersServer
	janitor *Janitor
	reports chan client.OpenReport

	mu       sync.Mutex
	reported map[[2]uint64]bool // guarded by mu: by file system and session
}

// reportWriters wraps a host until stop is called.
func (j *Janitor) reportWriters(host filespb.NameServersServer) (_ filespb.NameServersServer, stop func()) {
	w := &writerReporter{NameServersServer: host, janitor: j, reports: make(chan client.OpenReport, maxReports), reported: map[[2]uint64]bool{}}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { w.run(ctx) })
	return w, func() {
		cancel()
		running.Wait()
	}
}

// Call implements filespb.NameServersServer.
func (w *writerReporter) Call(ctx context.Context, r *filespb.Request) (*filespb.Reply, error) {
	reply, err := w.NameServersServer.Call(ctx, r)
	if err == nil && reply.Errno == 0 && !reply.Expired && changesFiles(r) {
		w.note(ctx, r)
	}
	return reply, err
}

// changesFiles is false for reads, and for the requests that concern only sessions and locks.
func changesFiles(r *filespb.Request) bool {
	switch r.Op.(type) {
	case *filespb.Request_OpenSession, *filespb.Request_CloseSession, *filespb.Request_Heartbeat, *filespb.Request_ListNodes,
		*filespb.Request_Watch, *filespb.Request_Release, *filespb.Request_AwaitLock, *filespb.Request_SetLocks, *filespb.Request_ListLocks:
		return false
	}
	return !names.Reads(r)
}

func (w *writerReporter) note(ctx context.Context, r *filespb.Request) {
	user, session := identity.FromContext(ctx), [2]uint64{r.FileSystem, r.Session}
	if user.Name == "" { // without TLS, the caller has no identity to report
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.reported[session] {
		return
	}
	if len(w.reported) == maxWriters {
		clear(w.reported)
	}
	report := client.OpenReport{ID: r.FileSystem, Write: true, Via: "name-server", User: user.String()}
	if from, ok := peer.FromContext(ctx); ok && from.Addr != nil {
		report.Host, _, _ = net.SplitHostPort(from.Addr.String())
	}
	select {
	case w.reports <- report:
		w.reported[session] = true
	default: // the session's next change tries again
	}
}

// run sends the reports, and waits out an outage of the metadata service. It keeps a session open only
// while reports are queued.
func (w *writerReporter) run(ctx context.Context) {
	retry := task.Backoff{First: time.Second, Max: time.Minute}
	var cell *client.Cell
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case report := <-w.reports:
			for attempt := 1; ; attempt++ {
				var err error
				if cell == nil {
					cell, err = w.janitor.Dial(ctx, "auditing")
				}
				if err == nil {
					err = cell.ReportOpen(ctx, report)
				}
				if kind := errs.KindOf(err); !kind.Retryable() && kind != errs.Deadline || task.Real.Sleep(ctx, retry.Delay(attempt)) != nil {
					break
				}
			}
		}
		if cell != nil && (len(w.reports) == 0 || ctx.Err() != nil) {
			_ = cell.Close() // at worst, the session expires
			cell = nil
		}
	}
}
