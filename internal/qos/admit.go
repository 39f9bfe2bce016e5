package qos

import "math/bits"

const (
	// Whole is the total time of all devices, in the unit that Part returns.
	Whole = 1_000_000
	// infinite is larger than any real share of time, and twice its value still fits in an int64.
	infinite = 1 << 60
)

// Part returns the share of the devices' time that work at the rate want takes, in millionths, rounded up. capacity
// holds the devices' maximum bytes per second and maximum operations per second. Bytes and operations compete for the
// same time, so their shares add up. A result of at most Whole fits. Work in a unit that has no capacity never fits.
func Part(want, capacity Rate) int64 {
	return partOf(want.Bytes, capacity.Bytes) + partOf(want.Ops, capacity.Ops)
}

func partOf(want, have int64) int64 {
	switch {
	case want <= 0:
		return 0
	case have <= 0 || want/have >= infinite/Whole:
		return infinite
	}
	hi, lo := bits.Mul64(uint64(want%have), Whole)
	part, rest := bits.Div64(hi, lo, uint64(have))
	if rest > 0 {
		part++
	}
	return want/have*Whole + int64(part)
}

// scaled returns n*a/b, rounded down. Either n or a must be at most b.
func scaled(n, a, b int64) int64 {
	hi, lo := bits.Mul64(uint64(n), uint64(a))
	q, _ := bits.Div64(hi, lo, uint64(b))
	return int64(q)
}

// Free returns the capacity that is not reserved. Each of the two rates is the most that fits if the other
// rate is zero.
func Free(capacity, reserved Rate) Rate {
	left := left(capacity, reserved)
	return Rate{Bytes: scaled(max(0, capacity.Bytes), left, Whole), Ops: scaled(max(0, capacity.Ops), left, Whole)}
}

// Short returns the part of want that does not fit in the unreserved capacity. It is zero if want fits.
func Short(want, capacity, reserved Rate) Rate {
	part, left := Part(want, capacity), left(capacity, reserved)
	switch {
	case part <= left:
		return Rate{}
	case part >= infinite:
		return want
	}
	return Rate{Bytes: want.Bytes - scaled(want.Bytes, left, part), Ops: want.Ops - scaled(want.Ops, left, part)}
}

// left returns the share of time that is not reserved.
func left(capacity, reserved Rate) int64 { return max(0, Whole-Part(reserved, capacity)) }

// Plus adds two rates.
func (r Rate) Plus(o Rate) Rate { return Rate{Bytes: r.Bytes + o.Bytes, Ops: r.Ops + o.Ops} }
