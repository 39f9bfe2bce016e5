package openfile

import (
	"cmp"
	"syscall"
	"time"

	"strake/files"
)

// This file divides a node's open files among its users. One user may have two thirds of them. The last sixth is a
// reserve, in which a user may open a file only while it has few compared with those that are left. So each
// further user that takes all it can still leaves most of the reserve to the others.
//
// A caller that serves several users calls CheckUser before an open, because a refusal must not create or empty a
// file, and SetUser after it. Opens that are in flight together can therefore exceed a limit by their number.

const (
	// reserveRatio is how many files of the reserve must be left for each file that a user already has.
	reserveRatio = 16
	// In each refusalInterval, the log names a refused user only once, and at most maxLoggedUsers of them.
	refusalInterval, maxLoggedUsers = time.Minute, 16
)

// users counts the open files of each user. A file counts once for every user that has a handle of it. It is
// guarded by Table.mu.
type users struct {
	handles map[uint32]map[files.Inode]int // has no empty map and no count of 0

	logged      map[uint32]bool // the users whose refusal was logged since loggedSince
	loggedSince time.Time
}

func (t *Table) maxOpen() int { return cmp.Or(t.MaxOpen, files.MaxOpen) }

// CheckUser fails with ENFILE if a user may not open another file.
func (t *Table) CheckUser(uid uint32) error {
	t.mu.Lock()
	held, total := len(t.users.handles[uid]), len(t.files)
	allowed := mayOpen(held, total, t.maxOpen())
	logs := !allowed && t.users.noteRefusal(uid, t.RT.Now())
	t.mu.Unlock()
	if allowed {
		return nil
	}
	if logs {
		t.Log.Warn("refused to open a file, because the user has too many open", "uid", uid, "user_files", held, "node_files", total)
	}
	return syscall.ENFILE
}

// mayOpen reports whether a user that holds some of a node's total open files may open another.
func mayOpen(held, total, limit int) bool {
	left := limit - total
	if left <= limit/6 {
		return held*reserveRatio < left
	}
	return held < limit*2/3
}

// noteRefusal records a refusal, and reports whether to log it.
func (u *users) noteRefusal(uid uint32, now time.Time) bool {
	if u.logged == nil || now.Sub(u.loggedSince) >= refusalInterval {
		u.logged, u.loggedSince = map[uint32]bool{}, now
	}
	if u.logged[uid] || len(u.logged) >= maxLoggedUsers {
		return false
	}
	u.logged[uid] = true
	return true
}

// SetUser counts the file for a user until the handle is closed. It may be called once. It never fails, so a process
// that takes over can restore all handles of its predecessor.
func (h *Handle) SetUser(uid uint32) {
	t := h.f.table
	t.mu.Lock()
	defer t.mu.Unlock()
	h.user = &uid
	if t.users.handles == nil {
		t.users.handles = map[uint32]map[files.Inode]int{}
	}
	if t.users.handles[uid] == nil {
		t.users.handles[uid] = map[files.Inode]int{}
	}
	t.users.handles[uid][h.f.inode]++
}

// clearUser undoes SetUser, if that was called.
func (h *Handle) clearUser() {
	t := h.f.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if h.user == nil {
		return
	}
	counts := t.users.handles[*h.user]
	counts[h.f.inode]--
	if counts[h.f.inode] == 0 {
		delete(counts, h.f.inode)
	}
	if len(counts) == 0 {
		delete(t.users.handles, *h.user)
	}
	h.user = nil
}
