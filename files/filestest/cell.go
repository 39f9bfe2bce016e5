// Package filestest is a cell in memory, on which the tests of nodes and name servers run the real code of both.
//
// It has one file system, and no chunk servers or metadata service. Its volumes can lose what was not flushed, and a test
// can intercept every write and every call. It also works in a testing/synctest bubble.
package filestest

import (
	"context"
	"log/slog"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"strake/files"
	"strake/files/coherence"
	"strake/files/server"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/proto/filespb"
)

// The file system's ID, its name, and the name of its index volume.
const (
	ID     = 1
	Tenant = "tenant"
	Name   = "fs"
	Index  = Tenant + "/" + Name
)

// DataVolume returns the name of a data volume.
func DataVolume(n files.VolumeNumber) string { return Tenant + "/" + files.DataVolume(ID, n) }

// Faults are called before the operations that they are named after. They may block, and their errors fail the operation.
type Faults struct {
	Open   func(volume string, o files.OpenOptions) error
	Write  func(volume string) error
	Report func() error
	// Call gets each request of a node, and the function that delivers it.
	Call func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error)
}

// Cell implements files.Cell. It is safe for concurrent use.
type Cell struct {
	t       *testing.T // nil in a simulation
	rt      task.Runtime
	without coherence.Rule
	bytes   uint64
	cache   bool

	mu      sync.Mutex // guards all below, and the volumes
	volumes map[string]*volume
	server  *server.Server // the name server that receives calls
	faults  Faults
}

// New returns a cell with an empty file system of the given size, and starts its name server.
func New(t *testing.T, bytes uint64) *Cell {
	c := &Cell{t: t, rt: task.Real, bytes: bytes, volumes: map[string]*volume{Index: newVolume()}}
	c.StartServer()
	return c
}

// NewCache is New for a file system in cache mode.
func NewCache(t *testing.T, bytes uint64) *Cell {
	c := &Cell{t: t, rt: task.Real, bytes: bytes, cache: true, volumes: map[string]*volume{Index: newVolume()}}
	c.StartServer()
	return c
}

// NewOn is New for a simulation, which may disable a rule. The name servers end with the runtime.
func NewOn(rt task.Runtime, bytes uint64, without coherence.Rule) *Cell {
	c := &Cell{rt: rt, without: without, bytes: bytes, volumes: map[string]*volume{Index: newVolume()}}
	c.StartServer()
	return c
}

// StartServer starts a name server, which takes the index volume from the one before it. The previous
// server is not notified.
func (c *Cell) StartServer() *server.Server {
	ctx, ended := context.Background(), make(chan struct{})
	if c.t != nil {
		ctx = c.t.Context()
		c.t.Cleanup(func() { <-ended })
	}
	s := server.New(ctx, server.Config{RT: c.rt, Log: slog.New(slog.DiscardHandler), Cell: c, ID: ID, Tenant: Tenant, Name: Name, Without: c.without})
	c.rt.Go(func() {
		defer close(ended)
		_ = s.Run() // Its callers get the reason.
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.server = s
	return s
}

// Server returns the name server that was started last.
func (c *Cell) Server() *server.Server {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.server
}

// SetFaults replaces the faults.
func (c *Cell) SetFaults(f Faults) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults = f
}

func (c *Cell) currentFaults() Faults {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.faults
}

// Call implements files.Cell. It copies the messages, as a network would.
func (c *Cell) Call(ctx context.Context, _ string, r *filespb.Request) (*filespb.Reply, error) {
	deliver := func() (*filespb.Reply, error) {
		reply, err := c.Server().Call(ctx, proto.CloneOf(r))
		return proto.CloneOf(reply), err
	}
	if intercept := c.currentFaults().Call; intercept != nil {
		return intercept(r, deliver)
	}
	return deliver()
}

// OpenRemains implements files.Cell.
func (c *Cell) OpenRemains(context.Context, string) (files.Remains, error) {
	return nil, errs.New(errs.InvalidArgument, "", "a volume in memory cannot be damaged")
}

// Meta implements files.Cell.
func (c *Cell) Meta() filespb.FileSystemsClient { return leader{cell: c} }

// leader has the methods that nodes and name servers call.
type leader struct {
	filespb.FileSystemsClient
	cell *Cell
}

func (l leader) GetFileSystem(context.Context, *filespb.GetFileSystemRequest, ...grpc.CallOption) (*filespb.FileSystem, error) {
	return &filespb.FileSystem{Id: ID, Tenant: Tenant, Name: Name, SizeBytes: l.cell.bytes, Cache: l.cell.cache, Server: &filespb.NameServer{}, Format: files.FormatVersion}, nil
}

func (l leader) ReportFileSystem(_ context.Context, r *filespb.ReportFileSystemRequest, _ ...grpc.CallOption) (*filespb.ReportFileSystemReply, error) {
	c := l.cell
	if fault := c.currentFaults().Report; fault != nil {
		if err := fault(); err != nil {
			return nil, err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.Epoch != c.volumes[Index].epoch {
		return nil, errFenced()
	}
	return &filespb.ReportFileSystemReply{SizeBytes: c.bytes, Cache: c.cache, Format: files.FormatVersion}, nil
}

func (leader) Overdraw(context.Context, *filespb.OverdrawRequest, ...grpc.CallOption) (*filespb.OverdrawReply, error) {
	return &filespb.OverdrawReply{}, nil
}

func (l leader) SetDataVolume(_ context.Context, r *filespb.SetDataVolumeRequest, _ ...grpc.CallOption) (*filespb.SetDataVolumeReply, error) {
	c := l.cell
	c.mu.Lock()
	defer c.mu.Unlock()
	name := DataVolume(files.VolumeNumber(r.Number))
	if !r.Exists {
		delete(c.volumes, name)
	} else if c.volumes[name] == nil {
		c.volumes[name] = newVolume()
	}
	return &filespb.SetDataVolumeReply{}, nil
}
