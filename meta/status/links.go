package status

import "strake/meta/state"

// checkLinks reports the servers whose network links are faulty, and those that cannot reach each other.
func (rp *Reporter) checkLinks(view *state.View, c *conditions) {
	for _, p := range rp.Links.Problems(view) {
		c.problem(kindLinkFaulty, "%s\n%s", p.Text, p.Hint)
	}
	if p, found := rp.Links.BlockedPaths(view); found {
		c.problem(kindPathsBlocked, "%s\n%s", p.Text, p.Hint)
	}
}
