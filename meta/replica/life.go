package replica

import (
	"time"

	"strake/internal/errs"
)

// Raft is safe only as long as no member forgets its votes or the entries that it acknowledged. A member that runs on
// an old copy of its directory has forgotten them, yet looks healthy. To detect this, each directory has an ID and a
// durable incarnation number (its Life), which grows at each start and every incarnationInterval while the member
// runs. The cell records both. A member that starts with an incarnation at or below the recorded one is running on a
// copy. A copy that is younger than incarnationInterval is not detected.

// incarnationInterval is how often a running member increments its incarnation.
const incarnationInterval = 20 * time.Second

// Life returns the directory's ID and incarnation. Both are zero until the directory belongs to a member.
func (r *Replica) Life() (directory, incarnation uint64) { return r.disk.incarnation() }

// advanceIncarnations increments the directory's incarnation periodically.
func (r *Replica) advanceIncarnations() {
	ticker := time.NewTicker(incarnationInterval)
	defer ticker.Stop()
	for {
		select {
		case <-r.closed:
			return
		case <-ticker.C:
		}
		if err := r.disk.nextIncarnation(); err != nil {
			r.disk.guard.fail(errs.Wrap(err, "mark the directory").(*errs.Error).
				WithHint("check the disk of this server's directory, then start it again"))
			return
		}
	}
}

// Copied returns the error for a member whose directory is an old copy.
func (r *Replica) Copied(recorded uint64) error {
	_, incarnation := r.Life()
	return errs.New(errs.Corrupt, "join the cell", "the directory is an old copy: the cell saw it at age %d, this is age %d; it is missing votes and entries that it acknowledged", recorded, incarnation).
		WithHint("%s", rejoinHint)
}

// Known returns the addresses of the members that the directory listed when it was opened.
func (r *Replica) Known() []string { return r.disk.known }
