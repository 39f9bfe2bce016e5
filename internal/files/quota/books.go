package quota

import (
	"maps"
	"slices"

	"strake/internal/files"
	"strake/internal/files/filespb"
)

// Books holds the usage and the limits of all accounts at the name server.
type Books struct {
	quotas  map[Account]*filespb.Quota
	used    map[Account]usage
	reports map[files.Session]*report
	removed int64 // the blocks of all removed files in the reports
}

type usage struct{ blocks, removed, names int64 }

// Uncommitted is the space of an open file that the index does not show.
type Uncommitted struct {
	Owners Owners
	Blocks int64
	// Removed says that the file has no name. Added is then the part of Blocks that was never committed.
	Removed bool
	Added   int64
}

type report struct {
	number uint64
	files  map[files.Inode]Uncommitted
	added  int64 // the sum over its removed files
}

// NewBooks returns the Books of an empty file system without quotas.
func NewBooks() *Books {
	return &Books{used: map[Account]usage{}, reports: map[files.Session]*report{}}
}

// SetQuotas replaces all quotas.
func (b *Books) SetQuotas(list []*filespb.Quota) {
	b.quotas = map[Account]*filespb.Quota{}
	for _, q := range list {
		b.quotas[AccountOf(q.Account)] = q
	}
}

// HasQuotas reports whether any quota is set.
func (b *Books) HasQuotas() bool { return len(b.quotas) > 0 }

// Charge adds blocks and names in the index to their owners' usage. Negative values subtract.
func (b *Books) Charge(o Owners, blocks, names int64) { b.add(o, usage{blocks: blocks, names: names}) }

// AddUsage copies the usage from balances that another Books has produced.
func (b *Books) AddUsage(list []*filespb.Balance) {
	for _, m := range list {
		b.used[AccountOf(m.Account)] = usage{int64(m.UsedBytes / files.BlockSize), int64(m.RemovedBytes / files.BlockSize), int64(m.Names)}
	}
}

func (b *Books) add(o Owners, more usage) {
	for _, a := range o {
		u := b.used[a]
		u = usage{u.blocks + more.blocks, u.removed + more.removed, u.names + more.names}
		b.used[a] = u
		if u == (usage{}) {
			delete(b.used, a)
		}
	}
}

// Report replaces a session's last report, unless the stored report has a higher number.
func (b *Books) Report(session files.Session, number uint64, open map[files.Inode]Uncommitted) {
	if last := b.reports[session]; last != nil && last.number > number {
		return
	}
	b.EndSession(session)
	r := &report{number: number, files: open}
	b.reports[session] = r
	for _, u := range open {
		b.count(r, u, 1)
	}
}

func (b *Books) count(r *report, u Uncommitted, sign int64) {
	change := usage{blocks: sign * u.Blocks}
	if u.Removed {
		change.removed = change.blocks
		b.removed += change.blocks
		r.added += sign * u.Added
	}
	b.add(u.Owners, change)
}

// Committed records that a session has committed a file, so the growth that it reported is now in the index.
func (b *Books) Committed(session files.Session, file files.Inode) {
	if r := b.reports[session]; r != nil {
		b.count(r, r.files[file], -1)
		delete(r.files, file)
	}
}

// EndSession forgets a session's report.
func (b *Books) EndSession(session files.Session) {
	if r := b.reports[session]; r != nil {
		for _, u := range r.files {
			b.count(r, u, -1)
		}
		delete(b.reports, session)
	}
}

// Removed returns the blocks of all removed files that are being written.
func (b *Books) Removed() uint64 { return uint64(b.removed) }

// AddedToRemoved returns the part of Removed that a session has never committed.
func (b *Books) AddedToRemoved(session files.Session) uint64 {
	if r := b.reports[session]; r != nil {
		return uint64(r.added)
	}
	return 0
}

// RemovedFiles returns the files that Removed counts.
func (b *Books) RemovedFiles() map[files.Inode]bool {
	removed := map[files.Inode]bool{}
	for _, r := range b.reports {
		for file, u := range r.files {
			if u.Removed {
				removed[file] = true
			}
		}
	}
	return removed
}

// Accounts returns the accounts that have files or a quota, in order.
func (b *Books) Accounts() []Account {
	list := slices.AppendSeq(slices.Collect(maps.Keys(b.used)), maps.Keys(b.quotas))
	slices.SortFunc(list, Account.compare)
	return slices.Compact(list)
}

// Balance describes an account.
func (b *Books) Balance(a Account) *filespb.Balance {
	u := b.used[a]
	bytes, names := b.limits(a)
	return &filespb.Balance{Account: a.Message(), UsedBytes: uint64(u.blocks) * files.BlockSize, RemovedBytes: uint64(u.removed) * files.BlockSize,
		Names: uint64(u.names), LimitBytes: bytes, LimitNames: names}
}

func (b *Books) limits(a Account) (bytes, names uint64) {
	if a.Kind == filespb.Account_USER && a.ID != 0 {
		bytes, names = b.limits(Account{})
	}
	q := b.quotas[a]
	if q != nil && q.Bytes != nil {
		bytes = *q.Bytes
	}
	if q != nil && q.Names != nil {
		names = *q.Names
	}
	return bytes, names
}

// HasRoom reports whether both owners may have one more block, and one more name.
func (b *Books) HasRoom(o Owners) (forBlock, forName bool) {
	forBlock, forName = true, true
	for _, a := range o {
		bytes, names := b.limits(a)
		forBlock = forBlock && (bytes == 0 || uint64(b.used[a].blocks) < bytes/files.BlockSize)
		forName = forName && (names == 0 || uint64(b.used[a].names) < names)
	}
	return forBlock, forName
}
