package server

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"strake/internal/errs"
	"strake/meta/state"
)

// knownToAll refuses a command that not every metadata server knows: one that is older
// could neither apply it nor go past it, and would end, for good, as soon as it is
// committed. The state's version tells what all know by now; beyond that each member is
// asked. Errors: Version, when one is older than the command; Unavailable, when one does
// not say.
func (s *Server) knownToAll(ctx context.Context, cmd state.Command) error {
	need := s.opts.Since(cmd)
	if need <= state.FirstCounted || need <= s.machine.View().Version() {
		return nil
	}
	op := "apply a command of version " + fmt.Sprint(need)
	older, silent := s.membersBelow(ctx, need)
	switch {
	case len(older) > 0:
		return errs.New(errs.Version, op, "these metadata servers are older: %s", strings.Join(older, ", ")).
			WithHint("upgrade all metadata servers first, then retry")
	case len(silent) > 0:
		return errs.New(errs.Unavailable, op, "the version of these metadata servers is unknown, because they are unreachable: %s", strings.Join(silent, ", ")).
			WithHint("bring them back, or remove them from the cell: strake meta rm")
	}
	return nil
}

// membersBelow asks all members at once what they read, and gives those that read less
// than a version, and those that did not answer.
func (s *Server) membersBelow(ctx context.Context, version uint32) (older, silent []string) {
	type answer struct {
		addr  string
		reads uint32
		err   error
	}
	members := s.replica.Members()
	answers := make(chan answer, len(members))
	for _, m := range members {
		go func() {
			p, err := s.ping(ctx, m.Address)
			answers <- answer{m.Address, p.GetReads(), err}
		}()
	}
	for range members {
		switch a := <-answers; {
		case a.err != nil:
			silent = append(silent, a.addr)
		case a.reads < version:
			older = append(older, fmt.Sprintf("%s (version %d)", a.addr, a.reads))
		}
	}
	slices.Sort(older)
	slices.Sort(silent)
	return older, silent
}
