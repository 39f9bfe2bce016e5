package upgrade

import (
	"context"
	"slices"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/internal/version"
	"strake/meta/state"
	"strake/proto/pb"
	"strake/proto/rpc"
)

// Finalize raises the cell to the newest level. Its error names all servers that prevent that. The
// kind is Version if one of them is older, and otherwise Conflict.
func (s *Service) Finalize(ctx context.Context, r *pb.FinalizeCellRequest) (*pb.FinalizeCellReply, error) {
	view, err := s.Store.Read(ctx)
	if err != nil {
		return nil, err
	}
	reply := &pb.FinalizeCellReply{PreviousLevel: view.Version(), FormatLevel: uint32(version.Newest), Features: levelOf(view).Off()}
	if levelOf(view) == version.Newest {
		return reply, s.awaitChunkServers(ctx)
	}
	// A new leader has yet to hear from the chunk servers.
	s.Alive.Await(ctx, s.Store.View, func(view *state.View) bool { return len(s.Report(view).Absent) > 0 })
	olderMembers, absentMembers := s.Store.MembersBelow(ctx, uint32(version.Newest))
	if err := ctx.Err(); err != nil {
		return nil, errs.As(err, errs.Deadline, "wait for the servers")
	}
	report := s.Report(s.Store.View())
	if r.GetSkipAbsent() {
		for _, server := range report.Absent {
			reply.Skipped = append(reply.Skipped, uint64(server.ID))
		}
		report.Absent = nil
	}
	if err := refusal(report, olderMembers, absentMembers); err != nil {
		return nil, err
	}
	reply.ToDo = s.ToDo(view)
	if r.GetDryRun() {
		return reply, nil
	}
	if err := s.Prepare(ctx); err != nil {
		return nil, err
	}
	if err := s.raise(ctx, version.Newest); err != nil {
		return nil, err
	}
	rpc.SendNotice(ctx, rollbackText(version.Newest))
	return reply, s.awaitChunkServers(ctx)
}

// awaitChunkServers waits until every upgraded chunk server that is up uses the newest formats (invariant
// I5 in doc.go). A server learns the level from the reply to one heartbeat, and confirms it with the next.
func (s *Service) awaitChunkServers(ctx context.Context) error {
	const poll = 50 * time.Millisecond
	unaware := func(server state.Server) bool {
		levels, heard := s.Alive.Levels(server.ID)
		return heard && s.Alive.Up(server.ID) && levels.Newest >= version.Newest && levels.Stored < version.Newest
	}
	for slices.ContainsFunc(s.Store.View().Servers(), unaware) {
		if err := s.Store.Runtime.Sleep(ctx, poll); err != nil {
			return errs.As(err, errs.Deadline, "the cell is finalized, but not all chunk servers have confirmed that yet")
		}
	}
	return nil
}

// refusal returns the error for the servers that prevent finalizing, or nil if there are none.
func refusal(r Report, olderMembers, absentMembers []string) error {
	var causes, hints []string
	for _, group := range []struct{ what, names, hint string }{
		{"metadata servers run an older release", strings.Join(olderMembers, ", "), "upgrade the metadata servers"},
		{"chunk servers run an older release", serversText(r.Older), "upgrade the chunk servers"},
		{"metadata servers are unreachable", strings.Join(absentMembers, ", "), "start the metadata servers, or remove those that are lost with `strake meta rm`"},
		{"chunk servers are down", serversText(r.Absent), "start the chunk servers, or add --skip-absent, which is safe even if they return"},
	} {
		if group.names != "" {
			causes = append(causes, "these "+group.what+": "+group.names)
			hints = append(hints, group.hint)
		}
	}
	if len(causes) == 0 {
		return nil
	}
	kind := errs.Conflict // A client would retry Unavailable until its deadline.
	if len(olderMembers)+len(r.Older) > 0 {
		kind = errs.Version
	}
	return errs.New(kind, "", "%s", strings.Join(causes, "; ")).WithHint("%s", strings.Join(hints, "; "))
}
