package openfile

import (
	"cmp"
	"context"
	"slices"
	"syscall"

	"strake/files"
	"strake/files/quota"
	"strake/files/redo"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// One rule applies at every kind of full: a write that would not fit fails, and a write that has succeeded is
// committed, if necessary from a margin (invariant F14 of package files). This file applies the file system's
// limits and the quotas of users, groups and directories, and room.go those of the cell and the tenant. Package quota describes the reports.

// reportedShare says when a node without quotas reports its growth: once that is more than this fraction of the free space.
const reportedShare = 64

// CheckRoom fails as a write of a range would for lack of space. It reserves nothing.
func (h *Handle) CheckRoom(ctx context.Context, off, n uint64) error {
	return h.change(ctx, 0, func() error {
		defer h.f.endAdmission()
		return h.f.admit(ctx, off, off+n)
	})
}

// admit checks the limits and the quotas before a write of a range of bytes. The caller must call
// endAdmission after the write. The caller holds busy.
func (f *file) admit(ctx context.Context, from, to uint64) error {
	if err := f.checkLimits(to); err != nil {
		return err
	}
	blocks := f.blocksAdded(from, to)
	if blocks == 0 {
		return nil
	}
	return f.admitBlocks(ctx, blocks)
}

// admitExtension checks that a file may get a hole at its end. A hole takes no space, but a mapping can fill it
// without asking, so an overdraft prevents new ones. The caller holds busy.
func (f *file) admitExtension(ctx context.Context) error {
	if f.table.IsCache {
		return nil
	}
	f.table.mu.Lock()
	exhausted := f.table.Conn.LastUsage().Exhausted
	f.table.mu.Unlock()
	if exhausted {
		return syscall.ENOSPC
	}
	return f.admitBlocks(ctx, 0)
}

func (f *file) admitBlocks(ctx context.Context, blocks int64) error {
	if err := f.checkSize(ctx, blocks); err != nil {
		return err
	}
	return f.chargeOwners(ctx, blocks)
}

// overdraw counts the blocks of a write that cannot be refused against the quotas. The caller holds busy.
func (f *file) overdraw(from, to uint64) {
	blocks := f.blocksAdded(from, to)
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.table.allowance.Take(f.attr.Owners(), blocks)
}

// checkLimits fails if a write that ends at an offset would make the file or the index too large.
func (f *file) checkLimits(end uint64) error {
	t := f.table
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case end > files.MaxFileBytes || len(f.extents) >= files.MaxExtents:
		return syscall.EFBIG
	case t.Conn.LastUsage().IndexFull && !t.IsCache:
		return syscall.ENOSPC
	}
	return nil
}

func (f *file) endAdmission() {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.admitted = 0
}

// blocksAdded returns how many blocks of a range the file does not have. The caller holds busy.
func (f *file) blocksAdded(from, to uint64) int64 {
	if from == to {
		return 0
	}
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	first, end := from/files.BlockSize, files.Blocks(to)
	unmappedIn := func(r redo.Run) int64 {
		low, high := max(first, r.First), min(end, r.End)
		if low >= high {
			return 0
		}
		return int64(high - low - f.extents.Within(low, high).Blocks())
	}
	blocks := unmappedIn(redo.Run{First: first, End: end})
	if f.state().livesInLog() {
		for _, r := range f.log.Dirty() {
			blocks -= unmappedIn(r)
		}
	} else if f.buffer.Len() > 0 {
		blocks -= unmappedIn(redo.Run{First: f.buffer.Start() / files.BlockSize, End: files.Blocks(f.buffer.End())})
	}
	return blocks
}

func (f *file) checkSize(ctx context.Context, blocks int64) error {
	if f.fits(blocks) {
		return nil
	}
	// Files may have been removed or closed since the last reply, or the size may have been raised.
	if err := f.table.ReportGrowth(ctx); err != nil {
		return err
	}
	if _, err := f.table.Conn.Usage(ctx); err != nil {
		return err
	}
	switch {
	case f.fits(blocks):
		return nil
	case f.table.IsCache:
		return syscall.EFBIG
	}
	return syscall.ENOSPC
}

// fits reports whether the file system has room for more blocks of the file, as far as the node knows.
func (f *file) fits(blocks int64) bool {
	t := f.table
	t.mu.Lock()
	defer t.mu.Unlock()
	u := t.Conn.LastUsage()
	used := int64(u.Used-u.OwnGrowth) + t.growth
	if t.IsCache { // It evicts all other files if it must.
		used = int64(f.attr.Blocks)
	}
	return used+blocks <= int64(u.Blocks)
}

// chargeOwners fails with EDQUOT unless the file's user, group and directory have room for more blocks. For no blocks, it fails if
// one of them is over the quota.
func (f *file) chargeOwners(ctx context.Context, blocks int64) error {
	t := f.table
	t.mu.Lock()
	owners, charged := f.attr.Owners(), blocks
	if !f.removed() { // What a truncation has freed counts as used until the commit, but this file may reuse it meanwhile.
		charged += min(0, f.growth)
	}
	take := func() bool {
		if !t.allowance.Has(owners, charged, t.RT.Now()) {
			return false
		}
		t.allowance.Take(owners, max(0, charged))
		f.admitted = blocks
		return true
	}
	reusesBlocks := blocks > 0 && charged <= 0
	allowed := reusesBlocks || !t.Conn.LastUsage().HasQuotas || take()
	t.mu.Unlock()
	if allowed {
		return nil
	}
	err := t.report(ctx, owners.Accounts(), func([]*filespb.Balance) { allowed = take() })
	if err == nil && !allowed {
		return syscall.EDQUOT
	}
	return err
}

// CheckGroup fails with EDQUOT unless a group has room for an inode that is about to be given to it.
func (t *Table) CheckGroup(ctx context.Context, inode files.Inode, gid uint32) error {
	a, _, err := t.GetAttr(ctx, inode)
	if err != nil || a.GID == gid {
		return err
	}
	var fits bool
	group := quota.Account{Kind: filespb.Account_GROUP, ID: gid}
	err = t.report(ctx, []quota.Account{group}, func(balances []*filespb.Balance) {
		fits = !slices.ContainsFunc(balances, func(b *filespb.Balance) bool {
			return quota.AccountOf(b.Account) == group && !quota.Fits(b, a.Blocks*files.BlockSize, uint64(a.ExtraLinks)+1)
		})
	})
	if err == nil && !fits {
		return syscall.EDQUOT
	}
	return err
}

// NoteNameless records that some files have lost their last name, and reports whether the node has one of them open.
// The caller holds mu.
func (t *Table) NoteNameless(inodes []uint64) (open bool) {
	for _, inode := range inodes {
		if f := t.files[files.Inode(inode)]; f != nil {
			f.nameless, open = true, true
		}
	}
	return open
}

// keepsRemovedBlocks reports whether the file has no name, and is still open. The caller holds mu.
func (f *file) keepsRemovedBlocks() bool {
	onlyForLocks := f.refs == 1 && f.locks != nil // The table of locks outlasts the last handle.
	return (f.removed() || f.nameless) && !onlyForLocks
}

// ReportGrowth reports to the name server any space that open files use and its index does not show.
func (t *Table) ReportGrowth(ctx context.Context) error {
	return t.report(ctx, nil, func([]*filespb.Balance) {})
}

// report sends a growth report. It also renews the allowance of the wanted accounts, and then calls renewed
// under mu.
func (t *Table) report(ctx context.Context, wanted []quota.Account, renewed func([]*filespb.Balance)) error {
	if err := t.reporting.Acquire(ctx); err != nil {
		return err
	}
	defer t.reporting.Release()
	for {
		err := t.reportOnce(ctx, wanted, renewed)
		if errs.KindOf(err) != errs.LeaseLost { // Otherwise the session has ended just before the reply.
			return err
		}
	}
}

func (t *Table) reportOnce(ctx context.Context, wanted []quota.Account, renewed func([]*filespb.Balance)) error {
	r := t.growthReport(wanted)
	if r == nil {
		return nil
	}
	_, err := t.Conn.Call(ctx, &filespb.Request{Op: &filespb.Request_ReportGrowth{ReportGrowth: r}}, func(reply *filespb.Reply) {
		t.hasReported = len(r.Files) > 0
		t.allowance.Renew(reply.Balances, t.RT.Now())
		renewed(reply.Balances)
	})
	if err == syscall.EROFS {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.hasReported = false
	}
	return err
}

// growthReport builds the request that reports growth. It returns nil if no report is needed.
func (t *Table) growthReport(wanted []quota.Account) *filespb.ReportGrowth {
	t.mu.Lock()
	defer t.mu.Unlock()
	r, u := &filespb.ReportGrowth{}, t.Conn.LastUsage()
	growthMatters := u.HasQuotas || t.growth*reportedShare > int64(u.Blocks)-int64(u.Used)
	for _, f := range t.files {
		// The report restarts the allowance's count, so it must include the blocks of a write that has just been admitted.
		if a, growth := f.attr, f.growth+f.admitted; !t.IsCache && (f.keepsRemovedBlocks() || growth > 0 && growthMatters) {
			r.Files = append(r.Files, &filespb.Growth{Inode: uint64(f.inode), Version: uint64(a.Version), Uid: a.UID, Gid: a.GID,
				Project: uint32(a.Project), Blocks: a.Blocks + uint64(f.admitted), Added: uint64(max(0, growth))})
		}
	}
	t.hasReported = t.hasReported || len(r.Files) > 0
	if !t.hasReported && len(wanted) == 0 {
		return nil
	}
	slices.SortFunc(r.Files, func(a, b *filespb.Growth) int { return cmp.Compare(a.Inode, b.Inode) })
	r.Number, r.Accounts = t.Conn.NextNumber(), t.allowance.BeginReport(wanted, t.RT.Now())
	return r
}
