package placement

// drawsApart is how many groups are drawn for a segment that should share few devices with others.
const drawsApart = 32

func (req *Request) draws() int {
	if len(req.Load) > 0 {
		return drawsApart
	}
	return draws
}

// prefers reports whether a group is better than the best so far, which may be nil.
func (p *Placer) prefers(req *Request, group, best []int, emptier bool) bool {
	load, least := p.load(req, group), p.load(req, best)
	return best == nil || load < least || load == least && emptier
}

// load adds up the squares of the members' loads, because the busiest device is the limit.
func (p *Placer) load(req *Request, members []int) (sum int) {
	for _, i := range members {
		shards := req.Load[p.c.Devices[i].ID]
		sum += shards * shards
	}
	return sum
}
