package quota

import (
	"maps"
	"slices"

	"strake/files"
	"strake/proto/filespb"
)

// Books holds the usage and the limits of all accounts at the name server.
type Books struct {
	quotas   map[Account]*filespb.Quota // of users and groups
	projects map[files.Project]limits
	used     map[Account]usage
	reports  map[files.Session]*report
	// nameless has the committed blocks of the removed files in the reports. They count once, however many nodes
	// have the file open.
	nameless map[files.Inode]*namelessFile
	total    usage // of all reports
}

// usage is in bytes, apart from the names. removed is a part of bytes.
type usage struct{ bytes, removed, names int64 }

func (u usage) plus(more usage) usage {
	return usage{u.bytes + more.bytes, u.removed + more.removed, u.names + more.names}
}

type namelessFile struct {
	owners  Owners
	blocks  int64
	reports int64
}

// Uncommitted is the space of an open file that the index does not show.
type Uncommitted struct {
	Owners Owners
	Added  int64 // the blocks that were never committed
	// Removed says that the file has no name. Committed is then the rest of its blocks.
	Removed   bool
	Committed int64
}

type report struct {
	number uint64
	files  map[files.Inode]Uncommitted
	added  int64 // the sum over its files
}

// NewBooks returns the Books of an empty file system without quotas.
func NewBooks() *Books {
	return &Books{projects: map[files.Project]limits{}, used: map[Account]usage{}, reports: map[files.Session]*report{}, nameless: map[files.Inode]*namelessFile{}}
}

// SetQuotas replaces the quotas of all users and groups.
func (b *Books) SetQuotas(list []*filespb.Quota) {
	b.quotas = map[Account]*filespb.Quota{}
	for _, q := range list {
		b.quotas[AccountOf(q.Account)] = q
	}
}

// HasQuotas reports whether any quota is set.
func (b *Books) HasQuotas() bool { return len(b.quotas)+len(b.projects) > 0 }

// Charge adds bytes and names in the index to their owners' usage. Negative values subtract.
func (b *Books) Charge(o Owners, bytes, names int64) { b.add(o, usage{bytes: bytes, names: names}) }

// AddUsage copies the usage from balances that another Books has produced.
func (b *Books) AddUsage(list []*filespb.Balance) {
	for _, m := range list {
		b.used[AccountOf(m.Account)] = usage{int64(m.UsedBytes), int64(m.RemovedBytes), int64(m.Names)}
	}
}

func (b *Books) add(o Owners, more usage) {
	for _, a := range o.Accounts() {
		u := b.used[a].plus(more)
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
	for file, u := range open {
		b.count(r, file, u, 1)
	}
}

// count adds a file of a report to the usage, or with the sign -1 subtracts it.
func (b *Books) count(r *report, file files.Inode, u Uncommitted, sign int64) {
	r.added += sign * u.Added
	b.addReported(u.Owners, sign*u.Added, u.Removed)
	if !u.Removed {
		return
	}
	n := b.nameless[file]
	if n == nil {
		n = &namelessFile{owners: u.Owners, blocks: u.Committed}
		b.nameless[file] = n
		b.addReported(n.owners, n.blocks, true)
	}
	n.reports += sign
	if n.reports == 0 {
		delete(b.nameless, file)
		b.addReported(n.owners, -n.blocks, true)
	}
}

func (b *Books) addReported(o Owners, blocks int64, removed bool) {
	change := usage{bytes: blocks * files.BlockSize}
	if removed {
		change.removed = change.bytes
	}
	b.total = b.total.plus(change)
	b.add(o, change)
}

// Committed records that a session has committed a file, so the growth that it reported is now in the index.
func (b *Books) Committed(session files.Session, file files.Inode) {
	if r := b.reports[session]; r != nil {
		b.count(r, file, r.files[file], -1)
		delete(r.files, file)
	}
}

// EndSession forgets a session's report.
func (b *Books) EndSession(session files.Session) {
	if r := b.reports[session]; r != nil {
		for file, u := range r.files {
			b.count(r, file, u, -1)
		}
		delete(b.reports, session)
	}
}

// Reported returns the blocks of open files that the index does not show.
func (b *Books) Reported() uint64 { return uint64(b.total.bytes) / files.BlockSize }

// Removed returns the part of Reported that is in removed files.
func (b *Books) Removed() uint64 { return uint64(b.total.removed) / files.BlockSize }

// Added returns the part of Reported that a session has yet to commit.
func (b *Books) Added(session files.Session) uint64 {
	if r := b.reports[session]; r != nil {
		return uint64(r.added)
	}
	return 0
}

// RemovedFiles returns the files that Removed counts.
func (b *Books) RemovedFiles() map[files.Inode]bool {
	removed := map[files.Inode]bool{}
	for file := range b.nameless {
		removed[file] = true
	}
	return removed
}

// Accounts returns the accounts of the users and groups that have files or a quota, in order.
func (b *Books) Accounts() []Account {
	list := slices.AppendSeq(slices.Collect(maps.Keys(b.used)), maps.Keys(b.quotas))
	list = slices.DeleteFunc(list, func(a Account) bool { return a.Kind == filespb.Account_DIRECTORY })
	slices.SortFunc(list, Account.compare)
	return slices.Compact(list)
}

// Balance describes an account.
func (b *Books) Balance(a Account) *filespb.Balance {
	u, l := b.used[a], b.limitsOf(a)
	return &filespb.Balance{Account: a.Message(), UsedBytes: uint64(u.bytes), RemovedBytes: uint64(u.removed),
		Names: uint64(u.names), LimitBytes: l.bytes, LimitNames: l.names}
}

func (b *Books) limitsOf(a Account) (l limits) {
	switch {
	case a.Kind == filespb.Account_DIRECTORY:
		return b.projects[files.Project(a.ID)]
	case a.Kind == filespb.Account_USER && a.ID != 0:
		l = b.limitsOf(Account{})
	}
	q := b.quotas[a]
	if q != nil && q.Bytes != nil {
		l.bytes = *q.Bytes
	}
	if q != nil && q.Names != nil {
		l.names = *q.Names
	}
	return l
}

// HasRoom reports whether all owners may have more bytes and names. An owner who is over the limit on bytes has
// room for nothing.
func (b *Books) HasRoom(o Owners, bytes, names uint64) bool {
	return !slices.ContainsFunc(o.Accounts(), func(a Account) bool { return !Fits(b.Balance(a), bytes, names) })
}

// Fits is HasRoom for one account.
func Fits(b *filespb.Balance, bytes, names uint64) bool {
	bytesFit := b.LimitBytes == 0 || b.UsedBytes+bytes <= b.LimitBytes
	namesFit := b.LimitNames == 0 || names == 0 || b.Names+names <= b.LimitNames
	return bytesFit && namesFit
}
