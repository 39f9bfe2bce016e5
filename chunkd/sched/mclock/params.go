package mclock

import (
	"time"

	"strake/internal/qos"
)

// bulkTarget is the latency target while no class in use has a smaller one.
// It does not limit the throughput of a slow device, where a request may take a multiple of the unloaded
// latency (see maxLatencyFactor).
const bulkTarget = time.Millisecond

func orDefaults(p qos.Params) qos.Params {
	if p.Weight == 0 {
		p.Weight = qos.DefaultWeight
	}
	return p
}

// Options holds the limits of a Core. A field that is zero takes its default.
type Options struct {
	MinWidth, MaxWidth int   // bounds on the requests in flight at the device; default 1 and 64
	Depth              int   // queued requests of all flows; default 16384
	FlowDepth          int   // requests of one flow that are queued or await admission; default 2048
	GateBytes          int64 // payload that one flow may have admitted at once; default 32 MiB
	Flows              int   // flows tracked at once; default 4096
}

func (o Options) orDefaults() Options {
	def := func(v *int, d int) {
		if *v <= 0 {
			*v = d
		}
	}
	def(&o.MinWidth, 1)
	def(&o.MaxWidth, 64)
	def(&o.Depth, 16384)
	def(&o.FlowDepth, 2048)
	def(&o.Flows, 4096)
	if o.GateBytes <= 0 {
		o.GateBytes = 32 << 20
	}
	o.MaxWidth = max(o.MaxWidth, o.MinWidth)
	return o
}
