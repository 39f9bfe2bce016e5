package bench

import (
	"context"
	"errors"
	"os"
	"slices"
	"strconv"
	"time"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/network"
	"strake/proto/pb"
	"strake/proto/rpc"
)

// statusTimeout bounds one status request to a chunk server.
const statusTimeout = 5 * time.Second

// target is the cell that is measured: either a throwaway cell with its own processes, or an existing one.
// The caller must close it.
type target struct {
	address      string
	dir          string             // data directory of a throwaway cell
	localCluster *localcell.Cluster // nil for an existing cell
	cell         *client.Cell
	control      *rpc.Pool
	servers      []client.ServerInfo
	meter        HostMeter // servers only
	counted      int       // number of servers that meter covers
	stopped      *localcell.Process

	credentials string // the directory of this process's credentials, if it must use TLS
}

// newTarget starts a throwaway cell, or connects to the one that is given.
func newTarget(ctx context.Context, o Options) (*target, error) {
	own, err := client.LoadCredentials("")
	if err != nil {
		return nil, err
	}
	files, _ := own.Files.(*identity.Credentials)
	t := &target{address: o.Cell, control: rpc.NewPool(network.Policy{Credentials: files, PlainLoopback: own.OptionalOnLoopback})}
	if files != nil && !own.OptionalOnLoopback {
		t.credentials = files.Dir()
	}
	if err := t.open(ctx, o); err != nil {
		_ = t.close() // clean up; the first error is more informative
		return nil, err
	}
	return t, nil
}

func (t *target) open(ctx context.Context, o Options) (err error) {
	if t.address == "" {
		if err := t.start(ctx, o); err != nil {
			return err
		}
	}
	if t.cell, err = client.Dial(ctx, client.Config{Addresses: t.address}); err != nil {
		return err
	}
	return t.refresh(ctx)
}

// start starts a throwaway cell.
func (t *target) start(ctx context.Context, o Options) (err error) {
	if t.dir, err = os.MkdirTemp(o.Dir, "strake-bench-"); err != nil {
		return errs.As(err, errs.Unavailable, "make a directory for the cell")
	}
	options := localcell.Options{Binary: o.Binary, Dir: t.dir, Chunkds: o.Chunkds, Meta: o.Metas, Credentials: t.credentials}
	if o.Emulate != "" {
		options.ChunkdArgs = []string{"--emulate-device", o.Emulate}
	}
	if o.ShardLength != 0 {
		options.MetaArgs = []string{"--shard-length", strconv.FormatInt(o.ShardLength, 10)}
	}
	if o.Cache == Cold {
		options.ChunkdArgs = append(options.ChunkdArgs, "--read-cache=0")
	}
	if o.FIFO {
		options.ChunkdArgs = append(options.ChunkdArgs, "--qos=off")
	}
	t.localCluster, err = localcell.Start(ctx, options)
	if err != nil {
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		return errs.As(err, errs.Unavailable, "start a throwaway cell")
	}
	t.address = t.localCluster.Cell
	return nil
}

// refresh finds the cell's servers and their processes.
func (t *target) refresh(ctx context.Context) error {
	status, err := t.cell.Status(ctx)
	if err != nil {
		return err
	}
	if t.servers, err = t.cell.Servers(ctx); err != nil {
		return err
	}
	var data, members []string
	for _, s := range t.servers {
		data = append(data, s.Address)
	}
	for _, m := range status.Members {
		members = append(members, m.Address)
	}
	found := Listeners(slices.Concat(data, members))
	t.counted, t.meter = 0, HostMeter{PIDs: map[string][]int{}}
	t.account(RoleChunkd, data, found)
	t.account(RoleMeta, members, found)
	return nil
}

// account adds the processes that listen on addresses to the meter, under role. A process that runs several
// servers counts once.
func (t *target) account(role string, addresses []string, found map[string]int) {
	for _, a := range addresses {
		pid, ok := found[a]
		if !ok {
			continue
		}
		t.counted++
		if !slices.Contains(t.meter.PIDs[RoleChunkd], pid) && !slices.Contains(t.meter.PIDs[RoleMeta], pid) {
			t.meter.PIDs[role] = append(t.meter.PIDs[role], pid)
		}
	}
}

// with returns a meter for the servers and the given client processes.
func (t *target) with(clients []int) HostMeter {
	return HostMeter{PIDs: map[string][]int{RoleClient: clients, RoleChunkd: t.meter.PIDs[RoleChunkd], RoleMeta: t.meter.PIDs[RoleMeta]}}
}

// stopOne kills a chunk server and waits until the cell reports it as down.
func (t *target) stopOne(ctx context.Context, p *localcell.Process) error {
	if err := t.kill(p); err != nil {
		return err
	}
	err := t.localCluster.WaitStatus(ctx, "without one server", func(s client.CellStatus) bool { return s.ServersDown == 1 })
	if err != nil {
		return err
	}
	return t.refresh(ctx)
}

// kill kills a chunk server.
func (t *target) kill(p *localcell.Process) error {
	t.stopped = p
	return errs.As(t.stopped.Kill(), errs.Unavailable, "stop a chunk server")
}

// restart restarts the stopped server and waits until the cell reports it as up.
func (t *target) restart(ctx context.Context) error {
	if err := t.stopped.Restart(); err != nil {
		return errs.As(err, errs.Unavailable, "start the chunk server again")
	}
	return t.waitAllUp(ctx)
}

// slow restarts a chunk server with a device that adds latency to each request.
func (t *target) slow(ctx context.Context, p *localcell.Process, latency time.Duration) error {
	t.stopped = p
	if err := t.stopped.Stop(); err != nil {
		return errs.As(err, errs.Unavailable, "stop a chunk server")
	}
	if err := t.stopped.Restart("--emulate-device", "latency="+latency.String()); err != nil {
		return errs.As(err, errs.Unavailable, "start the chunk server with a slow device")
	}
	return t.waitAllUp(ctx)
}

// undoSlow undoes slow.
func (t *target) undoSlow(ctx context.Context) error {
	if err := t.stopped.Kill(); err != nil { // a graceful stop would wait for the slow device
		return errs.As(err, errs.Unavailable, "stop the slow chunk server")
	}
	return t.restart(ctx)
}

// waitAllUp waits until the cell says that all its servers are up.
func (t *target) waitAllUp(ctx context.Context) error {
	err := t.localCluster.WaitStatus(ctx, "complete", func(s client.CellStatus) bool { return s.ServersDown == 0 })
	if err != nil {
		return err
	}
	return t.refresh(ctx)
}

// served holds the sums of all chunk servers' counters.
type served struct{ written, read, allocations, calls, copied uint64 }

// served sums the chunk servers' counters: device bytes, copied bytes, allocations and system calls. A server
// that does not respond is skipped.
func (t *target) served(ctx context.Context) (sum served) {
	for _, s := range t.servers {
		if s.State != "up" {
			continue
		}
		conn, err := t.control.Get(s.Control)
		if err != nil {
			continue
		}
		one, cancel := context.WithTimeout(ctx, statusTimeout)
		reply, err := pb.NewChunkClient(conn).ChunkStatus(one, &pb.ChunkStatusRequest{})
		cancel()
		if err != nil {
			continue
		}
		for _, d := range reply.Devices {
			sum.written, sum.read = sum.written+d.BytesWritten, sum.read+d.BytesRead
		}
		sum.allocations, sum.calls, sum.copied = sum.allocations+reply.Allocations, sum.calls+reply.DataCalls, sum.copied+reply.CopiedBytes
	}
	return sum
}

// devices returns what the devices have written and read so far, in bytes.
func (t *target) devices(ctx context.Context) (written, read uint64) {
	s := t.served(ctx)
	return s.written, s.read
}

// close stops what the target started and removes its data.
func (t *target) close() error {
	var bad []error
	if t.cell != nil {
		bad = append(bad, t.cell.Close())
	}
	t.control.Close()
	if t.localCluster != nil {
		bad = append(bad, t.localCluster.Close())
	}
	if t.dir != "" {
		bad = append(bad, os.RemoveAll(t.dir))
	}
	return errors.Join(bad...)
}
