package server

import (
	"context"

	"strake/files"
	"strake/files/quota"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// maxBalances bounds a list of balances, so that it fits into a reply.
const maxBalances = 100_000

// addSpace completes a reply with the usage that only the quota counters have. The caller holds mu.
func (s *Server) addSpace(session files.Session, reply *filespb.Reply) {
	books := s.state.Books
	reply.Used += books.Reported()
	reply.HasQuotas, reply.OwnGrowth = books.HasQuotas(), books.Added(session)
	reply.Space, reply.IndexFull = s.fromCell.Space, s.state.IndexFull()
}

// namelessIn returns the removed files among those that a heartbeat lists as open. The caller holds mu.
func (s *Server) namelessIn(beat *filespb.NodeHeartbeat) (list []uint64) {
	for i := 0; i < len(beat.GetOpen()) && len(s.nameless) > 0; i += 2 {
		if s.nameless[files.Inode(beat.Open[i])] {
			list = append(list, beat.Open[i])
		}
	}
	return list
}

func (s *Server) setNameless(nameless map[files.Inode]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nameless = nameless
}

// reportGrowth answers a ReportGrowth. The caller holds mu.
func (s *Server) reportGrowth(session files.Session, r *filespb.ReportGrowth) *filespb.Reply {
	if _, open := s.state.Owner(session); !open {
		return &filespb.Reply{Expired: true}
	}
	s.state.ReportGrowth(session, r)
	return s.balances(r.Accounts)
}

// balances describes some accounts. The caller holds mu.
func (s *Server) balances(accounts []*filespb.Account) *filespb.Reply {
	reply := &filespb.Reply{More: len(accounts) > maxBalances}
	for _, a := range accounts[:min(len(accounts), maxBalances)] {
		reply.Balances = append(reply.Balances, s.state.Books.Balance(quota.AccountOf(a)))
	}
	return reply
}

// getBalances answers a GetBalances. For all accounts it first asks the leader, so that a command
// finds the quota that it has just set.
func (s *Server) getBalances(ctx context.Context, accounts []*filespb.Account) (*filespb.Reply, error) {
	if len(accounts) > 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.balances(accounts), nil
	}
	if _, err := s.report(ctx, 0); err != nil {
		return nil, errs.New(errs.Unavailable, "", "the name server cannot reach the metadata leader: %v", err)
	}
	s.mu.Lock()
	for _, a := range s.state.Books.Accounts() {
		accounts = append(accounts, a.Message())
	}
	reply, counted := s.balances(accounts), s.state.Books.RemovedFiles()
	reply.Removed = s.state.Books.Removed()
	s.mu.Unlock()
	reply.Retained = s.durable.Load().Retained(s.holders(0), counted)
	return reply, nil
}

// knownQuotas are the quotas that the leader has last listed.
type knownQuotas struct {
	stamp uint64
	list  []*filespb.Quota
}

func (s *Server) quotaStamp() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.quotas.stamp
}

// learnQuotas stores the quotas in a reply from the leader. If this overwrites those of a newer reply, the
// next report corrects them. The caller holds mu.
func (s *Server) learnQuotas(reply *filespb.ReportFileSystemReply) {
	s.quotas = knownQuotas{reply.QuotaStamp, reply.Quotas}
	if s.state != nil {
		s.state.Books.SetQuotas(reply.Quotas)
	}
}
