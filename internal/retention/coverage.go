package retention

// Coverage says what a policy backs up.
type Coverage struct {
	Scheduled         bool // it takes snapshots
	Archived          bool // it has a store
	Tags, Checkpoints bool // it archives those
}

// EndedBy names the backups that end if next replaces c.
func (c Coverage) EndedBy(next Coverage) (ended []string) {
	switch {
	case c.Scheduled && !next.Scheduled:
		ended = append(ended, "scheduled snapshots")
	case c.Scheduled && c.Archived && !next.Archived:
		ended = append(ended, "archives of snapshots")
	}
	if c.Tags && !next.Tags {
		ended = append(ended, "archives of tags")
	}
	if c.Checkpoints && !next.Checkpoints {
		ended = append(ended, "archives of checkpoints")
	}
	return ended
}
