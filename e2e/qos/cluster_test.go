package qos

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"strake/client"
	"strake/e2e/hardware"
	"strake/e2e/inprocess"
	"strake/e2e/rig"
	"strake/internal/membudget"
)

// cluster is a running scene: a cell and its GPU nodes.
type cluster struct {
	scene
	*rig.Rig
	t      *testing.T
	random *rand.Rand

	admin    *client.Cell
	trainers []*client.Cell
	// The first inference client has inferenceNode to itself, and the second shares a trainer's node.
	inference     [inferenceClients]*client.Cell
	inferenceNode *hardware.Host

	phases  []*phase
	current atomic.Pointer[phase] // nil between phases
}

// startCluster starts a cell that holds the dataset, and has not seen inference yet.
func startCluster(t *testing.T, s scene) *cluster {
	// Each node would have a memory budget of its own, whatever machine runs the rig.
	const budgets = (trainingNodes + hotStartNodes) << 30
	membudget.Process().Add(budgets)
	t.Cleanup(func() { membudget.Process().Add(-budgets) })

	c := &cluster{scene: s, t: t, random: rand.New(rand.NewPCG(s.seed, 0))}
	machines := rig.Machines{Servers: s.servers, Drive: s.drive, ServerLink: 25 * hardware.Gbit, NodeLink: 25 * hardware.Gbit, Connection: 2 * hardware.GB}
	c.Rig = rig.Start(t, machines, inprocess.Options{ShardLength: shardLength})
	c.admin = c.Dial(c.AddNode())
	var trainingNode *hardware.Host
	for rank := range trainingNodes {
		trainingNode = c.AddNode()
		if s.slowLink && rank == sharedRank {
			trainingNode.SetRate(hardware.Gbit)
			trainingNode.Queued = queuedBytes
		}
		c.trainers = append(c.trainers, c.Dial(trainingNode))
	}
	c.inferenceNode = c.AddNode()
	c.inference = [...]*client.Cell{c.Dial(c.inferenceNode), c.Dial(trainingNode)}

	c.must(c.write(c.admin, "dataset", "training", int64(s.servers)*datasetBytes))
	c.changeClass("inference", func(class *client.Class) { class.SLO, class.Enforce = s.objective, !s.unenforced })
	c.changeClass("checkpoint", func(class *client.Class) {
		class.Limit.Bytes = int64(s.servers) * s.checkpointLimit
		class.Weight = cmp.Or(s.checkpointWeight, class.Weight)
	})
	time.Sleep(15 * time.Second)
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) changeClass(name string, change func(*client.Class)) {
	class, err := c.admin.Class(c.t.Context(), name)
	c.must(err)
	change(&class)
	_, err = c.admin.SetClass(c.t.Context(), class)
	c.must(err)
}

func (c *cluster) open(program *client.Cell, name, class string) *client.Volume {
	v, err := program.Open(c.t.Context(), name, client.OpenOptions{Class: class})
	c.must(err)
	return v
}

// newRandom returns a source for one goroutine.
func (c *cluster) newRandom() *rand.Rand { return rand.New(rand.NewPCG(c.random.Uint64(), 0)) }

// whileBusy starts inference and, a second later, training on some nodes. It stops them once phases has returned.
func (c *cluster) whileBusy(trainers []*client.Cell, phases func()) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(c.t.Context())
	defer stop()
	for number, program := range c.inference {
		v, random := c.open(program, "dataset", "inference"), c.newRandom()
		running.Go(func() { c.infer(ctx, number, v, random) })
	}
	if c.stalls {
		random := c.newRandom()
		running.Go(func() { stall(ctx, c.inferenceNode.Pause, random) })
	}
	if c.driveStalls {
		random := c.newRandom()
		running.Go(func() { stall(ctx, c.pauseDrives, random) })
	}
	time.Sleep(time.Second)
	for _, program := range trainers {
		v, random := c.open(program, "dataset", "training"), c.newRandom()
		running.Go(func() { c.train(ctx, v, random) })
	}
	phases()
}

func (c *cluster) pauseDrives(length time.Duration) {
	for _, d := range c.Drives {
		d.Pause(length)
	}
}

// measure runs a phase. Its work returns the bytes that it has moved.
func (c *cluster) measure(name string, work func() int64) {
	p := &phase{name: name, began: time.Now(), bySecond: map[time.Duration][]time.Duration{}}
	c.phases = append(c.phases, p)
	c.current.Store(p)
	before := c.bytesRead()
	p.bytes = work()
	p.took = time.Since(p.began)
	c.current.Store(nil)
	for i, read := range c.bytesRead() {
		p.readLoads = append(p.readLoads, 100*float64(read-before[i])/p.took.Seconds()/float64(c.drive.Read))
	}
}

func (c *cluster) bytesRead() (byDrive []int64) {
	for _, d := range c.Drives {
		byDrive = append(byDrive, d.BytesRead())
	}
	return byDrive
}
