package cache

import (
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
)

// Share limits the pins whose names start with Prefix. They may take Percent of the slots that other pins
// leave free, and the same percentage of the remaining number of pins. The zero value means no limit.
type Share struct {
	Prefix  string
	Percent int
}

// checkShare refuses a pin that would take its owner beyond its share.
func (c *Cache) checkShare(p Pin, share Share) error {
	if share.Percent == 0 {
		return nil
	}
	before, after := map[Key]bool{}, map[Key]bool{}
	otherPins, ownPins := 0, 1
	for _, one := range c.Pins() {
		if !strings.HasPrefix(one.Name, share.Prefix) {
			otherPins++
			continue
		}
		one.addKeys(before)
		if one.Name != p.Name {
			one.addKeys(after)
			ownPins++
		}
	}
	p.addKeys(after)
	stats := c.Stats()
	limit := (stats.CapacityBytes - stats.PinnedBytes + int64(len(before))*SlotSize) * int64(share.Percent) / 100
	const hint = "remove one of your pins with `strake cache unpin`, prefetch without --pin, or ask the operator to raise the agent's --cache-pin-share"
	if need := int64(len(after)) * SlotSize; need > limit && len(after) > len(before) {
		return errs.New(errs.NoSpace, "", "the tenant's pins would take %s, and it may pin %s: %d %% of what others have not pinned",
			layout.SizeText(uint64(need)), layout.SizeText(uint64(limit)), share.Percent).WithHint(hint)
	}
	if most := (maxPins - otherPins) * share.Percent / 100; ownPins > most {
		return errs.New(errs.NoSpace, "", "the tenant may have %d pins", most).WithHint(hint)
	}
	return nil
}

func (p Pin) addKeys(to map[Key]bool) {
	for k := range p.keys() {
		to[k] = true
	}
}

// exceedsFairShare reports whether the victim's tenant holds more slots than the missed key's tenant would hold
// with one more. A miss then always evicts, so that the first tenant to fill the cache cannot monopolize
// it.
func (t *table) exceedsFairShare(victim, missed Key) bool {
	return t.held[victim.Cell] > t.held[missed.Cell]+1
}
