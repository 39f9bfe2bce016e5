package client

import (
	"strake/internal/cpuyield"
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
	cfg, _ = cfg.withCredentials() // Dial tries again, and reports the error
	cfg, _ = cfg.withRDMA()
	cfg.yield = cpuyield.New()
	tcp := transport.NewTCP(cfg.policy(), transport.Settings{Yield: cfg.yield})
	cfg.transport = tcp
	return cfg, tcp.Counters
}

// The format versions of the map pages and map roots that this library writes.
//
// Deprecated: They exist for `strake version`. Applications do not need them.
const (
	MapPageVersion = mapPageVersion
	MapRootVersion = mapRootVersion
)
