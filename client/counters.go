package client

import (
	"strake/internal/yield"
	"strake/proto/transport"
)

// TransportCounters counts the traffic on a cell's data connections.
//
// Deprecated: It exists for strake's own benchmarks. Use [Meter] or [Volume.Stats].
type TransportCounters = transport.Counters

// Counted returns a copy of cfg that counts the traffic of every cell dialed with it,
// and a function that reads the counters.
//
// Deprecated: It exists for strake's own benchmarks. Use [Meter] or [Volume.Stats].
func Counted(cfg Config) (Config, func() TransportCounters) {
	cfg.yield = yield.New()
	tcp := transport.NewTCP(cfg.policy(), transport.Settings{Yield: cfg.yield})
	cfg.transport = tcp
	return cfg, tcp.Counters
}
