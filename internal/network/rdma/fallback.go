package rdma

import (
	"fmt"
	"log/slog"

	"strake/internal/errs"
)

// Reason is the kind of a Fallback. The values are in the protocol, metrics and JSON.
type Reason string

// The reasons.
const (
	NotOffered Reason = "not-offered" // the peer did not negotiate
	NotBuilt   Reason = "not-built"
	TurnedOff  Reason = "off"
	Loopback   Reason = "loopback" // both ends are on one machine
	NoDevice   Reason = "no-device"
	NoDriver   Reason = "no-driver" // libibverbs does not know the adapter, or its kernel driver
	NoMemory   Reason = "memory"
	NoPath     Reason = "no-path"
	TimedOut   Reason = "timeout" // the negotiation took longer than a client waits for a connection
	Failed     Reason = "failed"
)

var hints = map[Reason]string{
	NotOffered: "run strake-rdma at both ends, without --rdma off",
	NotBuilt:   Install,
	TurnedOff:  "restart it with --rdma auto",
	Loopback:   "use --rdma auto, or have the server listen on the address of an RDMA interface",
	NoDevice:   "check `rdma link`; name a device that is not on TCP's route with --rdma-device; in a container, pass /dev/infiniband",
	NoDriver:   "install the adapter vendor's library for libibverbs, and build strake with `make build RDMA=dynamic` (internal/network/rdma/README.md)",
	NoMemory:   "raise the limit that is named: `ulimit -l unlimited`, LimitMEMLOCK=infinity in a unit, or --rdma-memory",
	NoPath: "check that both GIDs are on one network; on RoCE, that every switch passes UDP port 4791 and the interfaces' MTU; " +
		"on InfiniBand, that both ends use one partition (--rdma-pkey), and that one is a full member",
	TimedOut: "nothing if a machine was overloaded, because RDMA is tried again; if it persists, check that both GIDs are on one network",
	Failed:   "see the kernel's log: dmesg",
}

// Hint tells the user how to resolve a fallback with this reason.
func (r Reason) Hint() string { return hints[r] }

// Lasting reports whether the reason comes from how a process was started, and not from a fault.
func (r Reason) Lasting() bool {
	return r == NotOffered || r == NotBuilt || r == TurnedOff || r == Loopback
}

// Fallback says why a connection does not use RDMA.
type Fallback struct {
	Reason Reason `json:"reason"`
	Detail string `json:"detail"`
	// Refuser is the end that requires RDMA, so that there is no connection at all; "" if it uses TCP.
	Refuser string `json:"-"`
}

func fallback(reason Reason, format string, args ...any) *Fallback {
	return &Fallback{Reason: reason, Detail: fmt.Sprintf(format, args...)}
}

// at returns a copy of f whose detail names the end that has the problem.
func (f *Fallback) at(end string) *Fallback {
	return fallback(f.Reason, "at the %s: %s", end, f.Detail)
}

// ClientSilent is the fallback for a client that does not negotiate.
func ClientSilent() *Fallback {
	return fallback(NotOffered, "the client has no RDMA support, or has it off")
}

// Refusal returns the error for a connection that is refused because the end named by who requires RDMA.
func (f *Fallback) Refusal(who string) error {
	return errs.New(errs.Unavailable, "", "%s requires RDMA, which cannot be used: %s", who, f.Detail).WithHint("%s", f.Reason.Hint())
}

// Outcome describes the effect of the fallback on the connections to a server.
func (f *Fallback) Outcome() string {
	if f.Refuser != "" {
		return "leaving out a chunk server, because " + f.Refuser + " requires RDMA"
	}
	return "using TCP instead of RDMA"
}

// Log warns that the connections to a server do not use RDMA.
func (f *Fallback) Log(log *slog.Logger, server string) {
	log.Warn(f.Outcome(), "server", server, "reason", f.Detail, "hint", f.Reason.Hint())
}
