package qos

import (
	"testing"
	"testing/synctest"
	"time"

	"strake/e2e/hardware"
)

const (
	mib = 1 << 20

	// trainingShare is the part of the drives' read rate that training asks for.
	trainingShare = 0.6
	trainingNodes = 4
	// sharedRank is the trainer whose node also has an inference client.
	sharedRank    = trainingNodes - 1
	hotStartNodes = 4
	shardLength   = 4 * mib
	// The sizes of the dataset and of a checkpoint, for each server of the cell.
	datasetBytes, checkpointBytes = 64 * mib, 64 * mib
)

// The drives have the service times of flash, but few dies and a narrow bus, because every byte costs the rig CPU time.
// Their buffers survive a power cut, so a sync takes no time.
var (
	fastFlash = hardware.DriveModel{Read: 0.25 * hardware.GB, Write: 0.25 * hardware.GB, Latency: 20 * time.Microsecond,
		Flash: hardware.FlashModel{Dies: 4, Read: 75 * time.Microsecond, Program: 750 * time.Microsecond, Erase: 3800 * time.Microsecond,
			Buffer: mib, Discard: 2 * hardware.GB}}
	denseFlash = hardware.DriveModel{Read: 0.3 * hardware.GB, Write: 0.3 * hardware.GB, Latency: 20 * time.Microsecond,
		Flash: hardware.FlashModel{Dies: 12, Read: 100 * time.Microsecond, Program: 1200 * time.Microsecond, Erase: 10 * time.Millisecond,
			Buffer: 4 * mib, Discard: 2 * hardware.GB}}
)

// scene is a cell and its settings.
type scene struct {
	servers int
	drive   hardware.DriveModel
	// seed chooses when requests are due, and what they read.
	seed uint64

	objective time.Duration
	// unenforced only monitors the objective. checkpointLimit is then a fixed limit on that class, in bytes a second for each drive.
	unenforced      bool
	checkpointLimit int64
	// checkpointWeight replaces that class's default weight, unless it is 0.
	checkpointWeight int64
	// stalls makes the inference node stall now and then, and driveStalls all drives at once.
	stalls, driveStalls bool
	// slowLink gives the node that both trains and infers a link of 1 Gbit/s with a deep queue.
	slowLink bool
	// agents makes the programs of a crowd's node share one client, and puts inference behind the first.
	agents bool
	// hotBytes restricts inference to the start of the dataset, unless it is 0.
	hotBytes int64
	// pause is how long the cell idles between two checkpoints.
	pause time.Duration
}

// play runs a script in a new cell, and returns the phases that it has measured.
func (s scene) play(t *testing.T, script func(*cluster)) (phases []*phase) {
	defer seedRuntime(s.seed)()
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, s)
		script(c)
		phases = c.phases
	})
	return phases
}

// wholeDay has every kind of load. Inference and training run through all of its phases.
func wholeDay(c *cluster) {
	c.whileBusy(c.trainers, func() {
		c.measure("training starts", func() int64 { return idle(2 * time.Second) })
		c.measure("first checkpoint", func() int64 { return c.save("first") })
	})
	time.Sleep(c.pause)
	c.whileBusy(c.trainers, func() {
		c.measure("hot start", func() int64 { return c.hotStart("first") })
		c.measure("second checkpoint", func() int64 { return c.save("second") })
		c.measure("deletion", func() int64 { return c.remove("first") })
		c.measure("rebuild", c.loseServer)
	})
}

// oneCheckpoint is enough to judge a fixed limit, with which the cell learns nothing.
func oneCheckpoint(c *cluster) {
	c.whileBusy(c.trainers, func() {
		time.Sleep(time.Second)
		c.measure("checkpoint", func() int64 { return c.save("first") })
	})
}

// idle waits, and moves no bytes.
func idle(d time.Duration) int64 {
	time.Sleep(d)
	return 0
}
