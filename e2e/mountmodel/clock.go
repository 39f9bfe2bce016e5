package main

import (
	"math/rand/v2"
	"slices"
	"sort"
	"time"
)

// clock is the event loop of one history. It implements fiber.Loop.
type clock struct {
	now    time.Duration
	events []event // the next one is last
	random *rand.Rand
}

type event struct {
	at  time.Duration
	run func()
}

func (c *clock) Now() time.Duration { return c.now }
func (c *clock) Draw() uint64       { return c.random.Uint64() }

func (c *clock) After(d time.Duration, run func()) {
	at := c.now + max(d, 0)
	i := sort.Search(len(c.events), func(i int) bool { return c.events[i].at <= at })
	c.events = slices.Insert(c.events, i, event{at, run})
}

// step runs the next event. The nodes' heartbeats ensure that there is one.
func (c *clock) step() {
	last := len(c.events) - 1
	next := c.events[last]
	c.events, c.now = c.events[:last], next.at
	next.run()
}
