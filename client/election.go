package client

import (
	"context"
	"time"

	"strake/internal/errs"
)

// electionTimeout limits Dial's wait for a cell whose metadata servers answer but have no
// leader. It covers a hung leader followed by several split votes.
const electionTimeout = 20 * time.Second

// firstSession opens the cell's first session. It fails after dialTimeout if no server
// answers, and waits longer for an election.
func (c *Cell) firstSession(ctx context.Context) (*session, error) {
	for began := time.Now(); ; {
		round := time.Now()
		limited, cancel := context.WithTimeout(ctx, dialTimeout)
		s, err := openSession(limited, c)
		cancel()
		waited := time.Since(began)
		deadline, limit := ctx.Deadline()
		if errs.KindOf(err) != errs.Unavailable || ctx.Err() != nil || limit && time.Until(deadline) < waitLook ||
			!c.meta.FollowerAnswered(round) || waited >= electionTimeout {
			return s, err
		}
		c.waits.tell(Waiting{Op: "connect to the cell", For: waited, Reason: "the metadata servers have not elected a leader yet"})
	}
}
