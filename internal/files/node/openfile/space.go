package openfile

import (
	"cmp"
	"context"
	"slices"
	"syscall"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/quota"
	"strake/internal/files/redo"
)

// This file refuses blocks that would not fit, so that the error comes from the write rather than from
// the close. Package quota describes the reports.

// CheckRoom fails as a write of a range would for lack of space. It reserves nothing.
func (h *Handle) CheckRoom(ctx context.Context, off, n uint64) error {
	if off+n > files.MaxFileBytes {
		return syscall.EFBIG
	}
	return h.change(ctx, 0, func() error {
		defer h.f.endAdmission()
		return h.f.admit(ctx, off, off+n)
	})
}

// admit checks the space and the quotas before a write of a range of bytes. The caller must call
// endAdmission after the write. The caller holds busy.
func (f *file) admit(ctx context.Context, from, to uint64) error {
	blocks := f.blocksAdded(from, to)
	if blocks == 0 {
		return nil
	}
	if err := f.checkSize(ctx, blocks); err != nil {
		return err
	}
	return f.chargeOwners(ctx, blocks)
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

// chargeOwners fails with EDQUOT unless the file's user and group have room for more blocks.
func (f *file) chargeOwners(ctx context.Context, blocks int64) error {
	t := f.table
	t.mu.Lock()
	owners, charged := quota.OwnersOf(f.attr.UID, f.attr.GID), blocks
	if !f.removed() { // What a truncation has freed counts as used until the commit, but this file may reuse it meanwhile.
		charged += min(0, f.growth)
	}
	take := func() bool {
		taken := t.allowance.Take(owners, charged, t.RT.Now())
		if taken {
			f.admitted = blocks
		}
		return taken
	}
	allowed := charged <= 0 || !t.Conn.LastUsage().HasQuotas || take()
	t.mu.Unlock()
	if allowed {
		return nil
	}
	err := t.report(ctx, owners[:], func() { allowed = take() })
	if err == nil && !allowed {
		return syscall.EDQUOT
	}
	return err
}

// ReportGrowth reports to the name server any space that open files use and its index does not show.
func (t *Table) ReportGrowth(ctx context.Context) error {
	err := t.report(ctx, nil, func() {})
	if errs.KindOf(err) == errs.Version { // A name server before release 0.6.0 counts only commits.
		return nil
	}
	return err
}

// report sends a growth report. It also renews the allowance of the wanted accounts, and then calls renewed
// under mu.
func (t *Table) report(ctx context.Context, wanted []quota.Account, renewed func()) error {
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

func (t *Table) reportOnce(ctx context.Context, wanted []quota.Account, renewed func()) error {
	r := t.growthReport(wanted)
	if r == nil {
		return nil
	}
	_, err := t.Conn.Call(ctx, &filespb.Request{Op: &filespb.Request_ReportGrowth{ReportGrowth: r}}, func(reply *filespb.Reply) {
		t.hasReported = len(r.Files) > 0
		t.allowance.Renew(reply.Balances, t.RT.Now())
		renewed()
	})
	if errs.KindOf(err) == errs.Version || err == syscall.EROFS {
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
	r, hasQuotas := &filespb.ReportGrowth{}, t.Conn.LastUsage().HasQuotas
	for _, f := range t.files {
		// The report restarts the allowance's count, so it must include the blocks of a write that has just been admitted.
		if a, growth := f.attr, f.growth+f.admitted; f.removed() && !t.IsCache || growth > 0 && hasQuotas {
			r.Files = append(r.Files, &filespb.Growth{Inode: uint64(f.inode), Version: uint64(a.Version), Uid: a.UID, Gid: a.GID,
				Blocks: a.Blocks + uint64(f.admitted), Added: uint64(max(0, growth))})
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
