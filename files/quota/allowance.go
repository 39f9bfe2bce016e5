package quota

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"strake/files"
	"strake/proto/filespb"
)

// AllowanceAge is how long a node uses a balance. It bounds how far nodes overshoot a quota together.
const AllowanceAge = time.Second

// Allowance is the remaining quota of the owners of a node's files, as far as the node knows. Freeing
// blocks does not increase it, so the node must renew it before it refuses a write. The zero value has no
// room.
type Allowance struct{ rooms map[Account]*room }

type room struct {
	blocks    int64
	taken     int64 // since the last report began
	renewedAt time.Time
}

// Has reports whether all owners are known to have room for some blocks.
func (l *Allowance) Has(o Owners, blocks int64, now time.Time) bool {
	for _, a := range o.Accounts() {
		if r := l.rooms[a]; r == nil || r.blocks < blocks || now.Sub(r.renewedAt) > AllowanceAge {
			return false
		}
	}
	return true
}

// Take uses blocks of all owners, even if they have no room.
func (l *Allowance) Take(o Owners, blocks int64) {
	for _, a := range o.Accounts() {
		if r := l.rooms[a]; r != nil {
			r.blocks -= blocks
			r.taken += blocks
		}
	}
}

// BeginReport returns the accounts to ask for, which are the wanted ones and those in use. It forgets
// the old ones. Only one report may be in flight.
func (l *Allowance) BeginReport(wanted []Account, now time.Time) (list []*filespb.Account) {
	maps.DeleteFunc(l.rooms, func(_ Account, r *room) bool { return now.Sub(r.renewedAt) > AllowanceAge })
	wanted = slices.Clone(wanted)
	for a, r := range l.rooms {
		if r.taken > 0 {
			wanted = append(wanted, a)
		}
		r.taken = 0
	}
	slices.SortFunc(wanted, Account.compare)
	for _, a := range slices.Compact(wanted) {
		list = append(list, a.Message())
	}
	return list
}

// Renew updates the allowance from the balances in the reply to a report.
func (l *Allowance) Renew(balances []*filespb.Balance, now time.Time) {
	if l.rooms == nil {
		l.rooms = map[Account]*room{}
	}
	for _, b := range balances {
		a, limit := AccountOf(b.Account), cmp.Or(b.LimitBytes, math.MaxUint64)
		r := cmp.Or(l.rooms[a], &room{})
		r.blocks, r.renewedAt = int64(limit/files.BlockSize)-int64(files.Blocks(b.UsedBytes))-r.taken, now
		l.rooms[a] = r
	}
}
