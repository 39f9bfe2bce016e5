package status

import "strake/meta/state"

// checkLinks reports the servers whose network links are faulty.
func (rp *Reporter) checkLinks(view *state.View, c *conditions) {
	for _, p := range rp.Links.Problems(view) {
		c.problem(kindLinkFaulty, "%s\n%s", p.Text, p.Hint)
	}
}
