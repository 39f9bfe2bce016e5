package chunkd

import (
	"context"
	"time"

	"strake/proto/trust"
)

// renewIfExpired renews a certificate that expired while the server was down, if the
// metadata servers allow that. Otherwise the registration reports why it is refused.
func (s *Server) renewIfExpired(ctx context.Context) {
	if own := s.cfg.Policy.Credentials; own != nil && time.Now().After(own.Leaf().NotAfter) {
		if err := trust.Renew(ctx, s.cfg.Cell, s.cfg.Policy, s.log); err != nil {
			s.log.Warn("the certificate has expired", "err", err)
		}
	}
}

// keepCredentials follows the cell's CAs and revocations until ctx ends.
func (s *Server) keepCredentials(ctx context.Context) {
	if own := s.cfg.Policy.Credentials; own != nil {
		keeper := trust.Keeper{Credentials: own, Leader: s.meta.Leader(), Log: s.log}
		keeper.Refresh(ctx)
		keeper.Run(ctx, trust.ServerInterval)
	}
}
