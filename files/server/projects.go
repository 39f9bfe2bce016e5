package server

import (
	"cmp"
	"context"

	"strake/files"
	"strake/files/names"
	"strake/files/quota"
	"strake/proto/filespb"
)

// defaultLabelBatch keeps mu for a few milliseconds.
const defaultLabelBatch = 512

// labelProjects is the task that counts the files which a directory had before it got its quota. It waits for each batch
// to be durable, so the nodes' changes get their turns.
func (s *Server) labelProjects() {
	for progressed := true; progressed; {
		flushed := s.update(func(state *names.State) { progressed = state.LabelSome(cmp.Or(s.cfg.LabelBatch, defaultLabelBatch)) })
		if progressed && s.waitUntilDurable(s.ctx, flushed) != nil {
			return
		}
	}
}

// listDirectoryQuotas answers a ListDirectoryQuotas.
func (s *Server) listDirectoryQuotas(ctx context.Context) (*filespb.Reply, error) {
	if err := s.confirm(ctx); err != nil {
		return nil, err
	}
	return &filespb.Reply{DirectoryQuotas: s.directoryQuotas()}, nil
}

func (s *Server) directoryQuotas() []*filespb.DirectoryQuota {
	list := s.durable.Load().DirectoryQuotas()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, q := range list {
		q.Balance = s.state.Books.Balance(quota.AccountOf(q.Balance.Account))
	}
	return list
}

// addDirectoryBalance completes the reply to a GetAttr, with which a node answers statfs. The caller holds mu.
func (s *Server) addDirectoryBalance(r *filespb.Request, reply *filespb.Reply) {
	if id := files.Project(reply.Attr.GetProject()); r.GetGetAttr() != nil && s.state.Books.HasProject(id) {
		reply.Balances = []*filespb.Balance{s.state.Books.Balance(quota.ProjectAccount(id))}
	}
}
