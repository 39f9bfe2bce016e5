package inprocess

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"strake/chunkd"
	"strake/client"
	"strake/client/janitor"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
)

const (
	// drain bounds a server's clean stop.
	drain = time.Second
	// smallReserve is for disks that cannot fill up. Writing the default takes half of the startup time.
	smallReserve = 4096
)

// Chunkd is one chunk server, usually with one device. Its addresses and disk persist across restarts.
type Chunkd struct {
	Disk *memfs.FS // the server's device; replaced after a power cut
	// Disks are its devices in place of Disk, from its next start on. Kill and CutPower do not affect them.
	Disks  []vfs.FS
	Policy network.Policy // used at its next start
	Tier   layout.Tier    // tier of its devices at its next start
	Domain string         // if set, its failure domain at its next start

	cell          *Cell
	number        int
	data, control *gate
	server        *chunkd.Server // nil while it is stopped
	rng           *rand.Rand
}

func newChunkd(c *Cell, i int) (s *Chunkd, err error) {
	s = &Chunkd{Disk: memfs.New(memfs.Options{Capacity: c.o.DiskBytes}), cell: c, number: i, rng: rand.New(rand.NewPCG(c.o.Seed, uint64(i)))}
	s.Policy = c.PolicyOf(identity.Chunk, fmt.Sprint("chunk-", i))
	if c.o.ChunkdHost != nil {
		s.Policy.Network = c.o.ChunkdHost(i)
	}
	if c.o.Disks != nil {
		s.Disks = c.o.Disks(i)
	}
	return s, s.newGates()
}

func (s *Chunkd) newGates() (err error) {
	if s.data, err = newGate(s.cell); err == nil {
		s.control, err = newGate(s.cell)
	}
	return err
}

// AddChunkd starts one more chunk server.
func (c *Cell) AddChunkd() *Chunkd { return c.AddChunkdIn(layout.Hot) }

// AddChunkdIn starts one more chunk server in a tier.
func (c *Cell) AddChunkdIn(tier layout.Tier) *Chunkd {
	c.t.Helper()
	s, err := newChunkd(c, len(c.Chunkds))
	if err == nil {
		s.Tier = tier
		c.Chunkds = append(c.Chunkds, s)
		err = s.start()
	}
	if err != nil {
		c.t.Fatalf("add a chunk server: %v", err)
	}
	return s
}

// ID returns the id that the metadata service assigned to the server.
func (s *Chunkd) ID() layout.ServerID { return s.server.ID() }

func (s *Chunkd) domain() string {
	if racks := s.cell.o.Racks; racks > 1 {
		return fmt.Sprintf("zone/rack-%d/host-%d", s.number%racks, s.number)
	}
	return fmt.Sprintf("zone/rack/host-%d", s.number/max(1, s.cell.o.ServersPerHost))
}

func (s *Chunkd) start() (err error) {
	jobs := s.cell.o.Recoverer(s.janitor())
	cfg := chunkd.Config{Cell: s.cell.Address, Domain: cmp.Or(s.Domain, s.domain()), Devices: []string{fmt.Sprintf("device-%d", s.number)},
		Recoverer: jobs, ServeNames: jobs.ServeNames, Drain: drain, Logger: s.cell.logger(fmt.Sprintf("chunkd %d", s.number)), FS: s.open,
		Tier: s.Tier, Policy: s.Policy, Upkeep: chunkd.Upkeep{SweepEvery: s.cell.o.SweepEvery}}
	cfg.Tuning.ReadCache = s.cell.o.ReadCache
	cfg.Limits.Connections = s.cell.o.Connections
	if s.cell.o.DiskBytes == 0 {
		cfg.ReserveBytes = smallReserve
	}
	if s.Disks != nil {
		cfg.Devices, cfg.FS = mounted(s.Disks)
	}
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if !s.cell.o.Direct {
		// The gates (the proxies in front of the server) can open early: until the server has started, no
		// peer knows of it or of its address.
		if err := errors.Join(s.data.open(), s.control.open()); err != nil {
			return err
		}
		cfg.Advertise, cfg.AdvertiseControl = s.data.address, s.control.address
	}
	if cfg.Listen, err = s.cell.reserve(); err != nil {
		return err
	}
	if cfg.Control, err = s.cell.reserve(); err != nil {
		return err
	}
	if s.server, err = chunkd.Start(ctx, cfg); err == nil && !s.cell.o.Direct {
		s.data.setTarget(cfg.Listen)
		s.control.setTarget(cfg.Control)
	}
	return err
}

func (s *Chunkd) janitor() *janitor.Janitor {
	if !s.cell.o.JobsOnHosts {
		return s.cell.janitor
	}
	return janitor.New(s.cell.configAs(s.Policy, client.Config{Logger: s.cell.logger(fmt.Sprint("janitor ", s.number))}))
}

func (s *Chunkd) open(string) (vfs.FS, error) {
	if s.cell.o.Disk != nil {
		return s.cell.o.Disk(s.number)
	}
	return s.Disk, nil
}

// mounted assigns each disk a directory.
func mounted(disks []vfs.FS) (dirs []string, open func(string) (vfs.FS, error)) {
	for i := range disks {
		dirs = append(dirs, fmt.Sprintf("disk-%d", i))
	}
	return dirs, func(dir string) (vfs.FS, error) { return disks[slices.Index(dirs, dir)], nil }
}

// stop stops the server gracefully.
func (s *Chunkd) stop() (err error) {
	if s.server != nil {
		s.Resume()
		err = s.server.Close()
		s.server = nil
	}
	s.data.close()
	s.control.close()
	return err
}

// Kill ends the server as SIGKILL would: its connections break, and its disk keeps all that it wrote.
func (s *Chunkd) Kill() { s.crash(100) }

// CutPower stops the server and its disk at once. Of the unsynced data, some is lost and some is torn.
func (s *Chunkd) CutPower() { s.crash(50) }

func (s *Chunkd) crash(keep int) {
	if s.server == nil {
		return
	}
	after := s.Disk.Crash(s.rng, keep)
	s.data.close()
	s.control.close()
	s.server.Close() // its disk has failed, so the error does not matter
	s.server, s.Disk = nil, after
}

// Pause blocks all traffic to and from the server until Resume, as SIGSTOP would.
func (s *Chunkd) Pause() {
	s.data.pause()
	s.control.pause()
}

// Resume ends a pause.
func (s *Chunkd) Resume() {
	s.data.resume()
	s.control.resume()
}

// Sever breaks all connections to the server, which keeps running and accepts new ones. It also ends a pause,
// and the bytes that the pause held back are lost.
func (s *Chunkd) Sever() {
	s.data.sever()
	s.control.sever()
}

// Restart starts the server again after Kill or CutPower.
func (s *Chunkd) Restart() {
	s.cell.t.Helper()
	s.cell.Eventually("a chunk server starts again", s.start)
}

// Move gives the server other addresses, for its next start.
func (s *Chunkd) Move() {
	s.cell.t.Helper()
	if err := s.newGates(); err != nil {
		s.cell.t.Fatalf("move a chunk server: %v", err)
	}
}

// KillAll kills servers at the same instant.
func KillAll(servers ...*Chunkd) { all(servers, (*Chunkd).Kill) }

// CutPowerAll cuts the power of servers at the same instant.
func CutPowerAll(servers ...*Chunkd) { all(servers, (*Chunkd).CutPower) }

func all(servers []*Chunkd, end func(*Chunkd)) {
	done := make(chan struct{}, len(servers))
	for _, s := range servers {
		go func() {
			end(s)
			done <- struct{}{}
		}()
	}
	for range servers {
		<-done
	}
}
