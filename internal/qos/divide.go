package qos

// Each device gets at least 1/floorPart of an even share, so that an idle device can serve new work before the next
// division.
const floorPart = 50

// Divide splits a cell-wide reservation or limit among devices, in proportion to their recent demand, which is in the
// same unit. The parts add up to total if that is at least 1 per device. Each device gets at least a fiftieth of an
// even share. Without any demand, all get even shares.
func Divide(total int64, demand []int64) []int64 {
	n := int64(len(demand))
	parts := make([]int64, n)
	if n == 0 || total <= 0 {
		return parts
	}
	sum := 0.0
	for _, d := range demand {
		sum += float64(max(0, d))
	}
	least := max(1, total/n/floorPart)
	rest := max(0, total-least*n)
	left, last := rest, 0
	for i, d := range demand {
		share := rest / n
		if sum > 0 {
			share = int64(float64(rest) * (float64(max(0, d)) / sum))
		}
		share = min(share, left)
		parts[i] = least + share
		if d > demand[last] {
			last = i
		}
		left -= share
	}
	parts[last] += left // the remainder from rounding
	return parts
}

// Divide divides both units, each by its own demand.
func (r Rate) Divide(demand []Rate) []Rate {
	bytes, ops := make([]int64, len(demand)), make([]int64, len(demand))
	for i, d := range demand {
		bytes[i], ops[i] = d.Bytes, d.Ops
	}
	parts := make([]Rate, len(demand))
	for i, b := range Divide(r.Bytes, bytes) {
		parts[i].Bytes = b
	}
	for i, o := range Divide(r.Ops, ops) {
		parts[i].Ops = o
	}
	return parts
}

// Toward smooths a demand: it returns the rate halfway between r and the reported rate.
func (r Rate) Toward(reported Rate) Rate {
	half := func(a, b int64) int64 { return a/2 + min(max(0, b), MaxBytes)/2 }
	return Rate{Bytes: half(r.Bytes, reported.Bytes), Ops: half(r.Ops, reported.Ops)}
}

// Near reports whether two shares differ by at most an eighth, which is too little to be worth a change.
func (r Rate) Near(o Rate) bool {
	near := func(a, b int64) bool { return max(a, b)-min(a, b) <= max(a, b)/8 }
	return near(r.Bytes, o.Bytes) && near(r.Ops, o.Ops)
}
