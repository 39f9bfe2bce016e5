package tenancy

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
)

// A withdrawal is the removal of a tenant or the end of a share. A restore of the metadata would forget it, and so give
// the access back. Chunk servers therefore keep withdrawals among their revocations, and return both to a restored cell.
// A withdrawal has the form of a revoked name that no user has, so chunk servers of earlier releases also
// keep and return it.
const (
	removedTenant = "client/tenant-removed.%d/%s"        // the time in Unix nanoseconds, and the tenant
	endedShare    = "client/share-ended.%x.%x.%x/strake" // the time, the tag, and the checksum of the recipient

	// maxWithdrawals bounds each kind, so that the revocations of a chunk server fit into its file.
	maxWithdrawals = 3000
)

// endedShares is the set of the withdrawals of shares.
const endedShares table.Table[bool] = "ended-shares"

// Withdrawals returns the withdrawals for the most recently removed tenants and for the ended shares.
func Withdrawals(view *state.View) (list []string) {
	type removal struct {
		name string
		at   int64
	}
	var removed []removal
	for name, at := range removals.All(view, "") {
		removed = append(removed, removal{name, at})
	}
	slices.SortStableFunc(removed, func(a, b removal) int { return cmp.Compare(b.at, a.at) })
	for _, r := range removed[:min(len(removed), maxWithdrawals)] {
		list = append(list, fmt.Sprintf(removedTenant, r.at, r.name))
	}
	for withdrawal := range endedShares.All(view, "") {
		list = append(list, withdrawal)
	}
	return list
}

// noteEndedShares records that a tag is no longer shared with some recipients.
func noteEndedShares(tx *consensus.Tx, tag layout.SnapshotID, recipients []string, nowNs int64) {
	room := max(maxWithdrawals-endedShares.Count(tx, ""), 0)
	for _, name := range recipients[:min(len(recipients), room)] {
		endedShares.Put(tx, fmt.Sprintf(endedShare, nowNs, uint64(tag), crc32.ChecksumIEEE([]byte(name))), true)
	}
}

// IsWithdrawal reports whether subject is a withdrawal rather than an ordinary revocation.
func IsWithdrawal(subject string) bool {
	return strings.HasPrefix(subject, "client/tenant-removed.") || strings.HasPrefix(subject, "client/share-ended.")
}

// WithdrawAgain applies a withdrawal to a restored state, unless the state already has it. A removed tenant
// stays, because its volumes are back, but the certificates from before its removal no longer work.
func WithdrawAgain(ctx context.Context, store *consensus.Store, withdrawal string) error {
	var at int64
	var name string
	var tag uint64
	var recipient uint32
	if _, err := fmt.Sscanf(withdrawal, removedTenant, &at, &name); err == nil && name != layout.DefaultTenant {
		if at <= removedAt(store.View(), name).UnixNano() {
			return nil
		}
		return store.Update(ctx, 0, func(tx *consensus.Tx) error {
			if known, _ := removals.Get(tx, name); known < at && (known != 0 || removals.Count(tx, "") < state.MaxTenants) {
				removals.Put(tx, name, min(at, store.Runtime.Now().UnixNano()))
				leaveShares(tx, name, sweepRows)
			}
			return nil
		})
	}
	_, malformed := fmt.Sscanf(withdrawal, endedShare, &at, &tag, &recipient)
	if _, known := endedShares.Get(store.View(), withdrawal); known || malformed != nil {
		return nil
	}
	return store.Update(ctx, 0, func(tx *consensus.Tx) error {
		if endedShares.Count(tx, "") < 2*maxWithdrawals {
			endedShares.Put(tx, withdrawal, true)
		}
		f, _ := tx.SnapshotByID(layout.SnapshotID(tag))
		key := shareKey(tx.View, &f)
		s, _ := shares.Get(tx, key)
		s.With = slices.DeleteFunc(s.With, func(name string) bool { return crc32.ChecksumIEEE([]byte(name)) == recipient })
		if len(s.With) == 0 {
			shares.Delete(tx, key)
		} else {
			shares.Put(tx, key, s)
		}
		return nil
	})
}
