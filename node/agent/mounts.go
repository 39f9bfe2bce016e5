package agent

import (
	"context"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"strake/internal/task"
	wire "strake/proto/agent"
	"strake/proto/pb"
)

const reportMountsEvery = 10 * time.Second

// noteMount records the client's release if the connection is from a mount.
func (c *session) noteMount(hello wire.Hello) {
	if hello.MountRelease != "" {
		const longest = 64
		c.mount.Store(&pb.Mount{Pid: c.peer.pid, Release: strings.ToValidUTF8(hello.MountRelease[:min(len(hello.MountRelease), longest)], "")})
	}
}

// reportMounts periodically reports the mounts that read through this agent to the metadata leader, until
// ctx ends.
func (s *Server) reportMounts(ctx context.Context) {
	host, _ := os.Hostname() // Without a host name, the leader shows the agent's address.
	for task.Real.Sleep(ctx, reportMountsEvery) == nil {
		if mounts := s.mounts(); len(mounts) > 0 {
			call, cancel := context.WithTimeout(ctx, reportMountsEvery)
			// A leader may be absent. The next report tries again.
			_, _ = pb.NewOperationsClient(s.cell.Internal().Leader()).ReportMounts(call, &pb.ReportMountsRequest{Host: host, Mounts: mounts})
			cancel()
		}
	}
}

// mounts lists each mount once, however many connections it has.
func (s *Server) mounts() []*pb.Mount {
	s.mu.Lock()
	defer s.mu.Unlock()
	byProcess := map[int32]*pb.Mount{}
	for c := range s.sessions {
		if m := c.mount.Load(); m != nil {
			byProcess[m.Pid] = m
		}
	}
	return slices.Collect(maps.Values(byProcess))
}
