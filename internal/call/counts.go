package call

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"strake/internal/layout"
	"strake/internal/qos"
)

// Counts holds the Counters of one session. The zero value is ready, and knows no objective.
type Counts struct {
	mu         sync.Mutex
	objectives map[layout.Class]qos.SLO // guarded by mu
	tenants    map[string]*Tenant       // guarded by mu
}

// Tenant holds a tenant's Counter for each class that has an objective.
type Tenant struct {
	classes [256]atomic.Pointer[Counter]
}

// In returns the Counter of a class, or nil if the class has no objective.
func (t *Tenant) In(class layout.Class) *Counter { return t.classes[class].Load() }

// follow replaces the Counters whose objectives have changed.
func (t *Tenant) follow(objectives map[layout.Class]qos.SLO) {
	for i := range t.classes {
		slot := &t.classes[i]
		objective, exists := objectives[layout.Class(i)]
		switch old := slot.Load(); {
		case !exists:
			slot.Store(nil)
		case old == nil || old.objective != objective:
			slot.Store(&Counter{objective: objective})
		}
	}
}

// Of returns the Counters of a tenant.
func (c *Counts) Of(tenant string) *Tenant {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tenants == nil {
		c.tenants = map[string]*Tenant{}
	}
	if c.tenants[tenant] == nil {
		c.tenants[tenant] = &Tenant{}
		c.tenants[tenant].follow(c.objectives)
	}
	return c.tenants[tenant]
}

// SetObjectives replaces all objectives. It resets the counts of the objectives that have changed.
func (c *Counts) SetObjectives(objectives map[layout.Class]qos.SLO) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if maps.Equal(c.objectives, objectives) {
		return
	}
	c.objectives = objectives
	for _, t := range c.tenants {
		t.follow(objectives)
	}
}

// Count is what one Counter has counted.
type Count struct {
	Tenant       string
	Class        layout.Class
	Objective    qos.SLO
	Timely, Late uint64
}

// Take returns the counts that are not zero, ordered by tenant and class, and resets them.
func (c *Counts) Take() (list []Count) {
	c.mu.Lock()
	defer c.mu.Unlock()
	classes := slices.Sorted(maps.Keys(c.objectives))
	for _, tenant := range slices.Sorted(maps.Keys(c.tenants)) {
		for _, class := range classes {
			counter := c.tenants[tenant].In(class)
			timely, late := counter.timely.Swap(0), counter.late.Swap(0)
			if timely+late > 0 {
				list = append(list, Count{tenant, class, counter.objective, timely, late})
			}
		}
	}
	return list
}
