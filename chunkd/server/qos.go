package server

import (
	"cmp"

	"strake/chunkd/sched"
	"strake/chunkd/sched/mclock"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
)

// classed is a scheduler that has parameters by tenant and class.
type classed interface {
	SetClass(class layout.Class, p qos.Params) error
	SetFlow(k mclock.Key, p qos.Params) error
	ResetFlow(k mclock.Key)
}

var _ classed = (*sched.QoS)(nil)

// SetClass sets a class's parameters on every device. FIFO devices ignore it. Errors: InvalidArgument.
func (s *Server) SetClass(class layout.Class, p qos.Params) error {
	return s.eachClasses(func(c classed) error { return c.SetClass(class, p) })
}

// SetClasses sets the valid classes. A request with any other class, or none, runs in the training class and
// under its limit, so a client cannot evade limits with a removed or invented class. Until the first call,
// every class is valid.
func (s *Server) SetClasses(list []layout.Class) {
	known := &[256]bool{}
	for _, class := range list {
		known[class] = true
	}
	s.known.Store(known)
}

// classOf returns the class in which a request for class is scheduled.
func (s *Server) classOf(class layout.Class) layout.Class {
	if known := s.known.Load(); known != nil && !known[class] {
		return layout.ClassTraining
	}
	return class
}

// SetJobs sets the jobs that have a reservation. Only they get flows of their own, so a client gains nothing
// by inventing jobs. The server takes ownership of the map.
func (s *Server) SetJobs(reserved map[mclock.Key]bool) { s.jobs.Store(&reserved) }

// reservedJob returns job if it has a reservation in the request's tenant and class, and else 0.
func (s *Server) reservedJob(r *request, job qos.JobID) qos.JobID {
	if job == 0 {
		return 0
	}
	if reserved := s.jobs.Load(); reserved != nil && (*reserved)[mclock.Key{Tenant: cmp.Or(r.Tenant, layout.DefaultTenantID), Class: r.Class, Job: job}] {
		return job
	}
	return 0
}

// SetDeviceClass sets a class's parameters on one device. Errors: InvalidArgument, NotHere.
func (s *Server) SetDeviceClass(id layout.DeviceID, class layout.Class, p qos.Params) error {
	d := s.devices.byID(id)
	if d == nil {
		return errs.New(errs.NotHere, "set class", "device %d is not on this server", id)
	}
	if c, ok := d.Sched.(classed); ok {
		return errs.Wrap(c.SetClass(class, p), "device %d", id)
	}
	return nil
}

// SetFlow overrides the class's parameters for one flow on a device, for example to give a tenant its share of
// a reservation. Errors: InvalidArgument, Overloaded, NotHere.
func (s *Server) SetFlow(id layout.DeviceID, k mclock.Key, p qos.Params) error {
	d := s.devices.byID(id)
	if d == nil {
		return errs.New(errs.NotHere, "set class", "device %d is not on this server", id)
	}
	if c, ok := d.Sched.(classed); ok {
		return errs.Wrap(c.SetFlow(k, p), "device %d", id)
	}
	return nil
}

// ResetFlow undoes SetFlow, so that the flow uses its class's parameters again.
func (s *Server) ResetFlow(id layout.DeviceID, k mclock.Key) {
	if d := s.devices.byID(id); d != nil {
		if c, ok := d.Sched.(classed); ok {
			c.ResetFlow(k)
		}
	}
}

func (s *Server) eachClasses(do func(c classed) error) error {
	for _, d := range s.devices.all {
		if c, ok := d.Sched.(classed); ok {
			if err := do(c); err != nil {
				return errs.Wrap(err, "device %d", d.ID)
			}
		}
	}
	return nil
}

// DeviceStats is what a device's scheduler has measured.
type DeviceStats struct {
	Device layout.DeviceID
	Path   string
	mclock.Stats
}

// Stats returns each device's statistics by tenant and class, with histograms of queue and service time.
func (s *Server) Stats() []DeviceStats {
	var list []DeviceStats
	for _, d := range s.devices.all {
		list = append(list, DeviceStats{d.ID, d.Path, d.Sched.Stats()})
	}
	return list
}
