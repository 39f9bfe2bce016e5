package mount

import (
	"errors"
	"strconv"
	"syscall"

	"strake/files"
	"strake/files/fusemount"
	"strake/files/fusemount/ledger"
	"strake/files/locks"
	"strake/files/node/suspended"
)

// This file defines what the mount of a file system keeps in its ledger for the process that takes over, and reads the
// parts which that process needs before it has reached the cell.

// The keys in the ledger. Those that end in a slash are followed by a number.
const (
	sharedLocksKey = "shares-locks"
	sessionKey     = "session"
	suspendedKey   = "suspended"
	handleKeys     = "handle/"
	fileKeys       = "file/"
	redoKeys       = "redo/"
	restartKeys    = "restart/"
	nameKeys       = "names/"
	lockKeys       = "maintained/locks/"
	// allLocksKey is always present. Without it, release 0.6.0 ignores lockKeys.
	allLocksKey = "maintained/all-locks"
)

// ledgerKey returns the key of a numbered record.
func ledgerKey(prefix string, number uint64) string { return prefix + strconv.FormatUint(number, 10) }

// handleRecord describes an open file. It is a stored format: later releases must read what this one has written.
type handleRecord struct {
	Number        uint64
	Inode, Dir    files.Inode
	Name          []byte // It need not be UTF-8.
	Opener, Flags uint32
	Direct        bool         `json:",omitempty"`
	SharedMemory  bool         `json:",omitempty"`
	Owners        []locks.Lock `json:",omitempty"`
	// User is the user ID of the opener. Release 0.6.0 does not record it, so its files count as root's.
	User uint32 `json:",omitempty"`
	// Kept says that the kernel has released the file, and that release 0.6.0 has left it open for its uncommitted lines.
	Kept bool `json:",omitempty"`
}

// nameRecord is a name that the kernel may have cached. Each file with such names has a list of them under nameKeys.
type nameRecord struct {
	Dir  files.Inode
	Name []byte // It need not be UTF-8.
}

// RecordedRedoLogs returns the redo logs in a ledger.
func RecordedRedoLogs(l *ledger.Ledger) map[files.Inode][]byte {
	logs := map[files.Inode][]byte{}
	for _, key := range l.Keys(redoKeys) {
		if number, err := strconv.ParseUint(key[len(redoKeys):], 10, 64); err == nil {
			logs[files.Inode(number)] = l.Get(key)
		}
	}
	return logs
}

// RecordedLocks returns the advisory locks in a ledger.
func RecordedLocks(l *ledger.Ledger) (map[files.Inode]suspended.Locks, error) {
	all := map[files.Inode]suspended.Locks{}
	for _, key := range l.Keys(lockKeys) {
		var saved suspended.Locks
		number, keyErr := strconv.ParseUint(key[len(lockKeys):], 10, 64)
		_, valueErr := l.GetJSON(key, &saved)
		if err := errors.Join(keyErr, valueErr); err != nil {
			return nil, err
		}
		all[files.Inode(number)] = saved
	}
	return all, nil
}

// InterimOptions returns what the ledger of an inherited mount says about its files. The ledger of a
// dataset's or a snapshot's mount has no records.
func InterimOptions(l *ledger.Ledger) (fusemount.InterimOptions, error) {
	o := fusemount.InterimOptions{Mutable: l.Get(sharedLocksKey) != nil, Idle: map[uint64]bool{}}
	keys := l.Keys(handleKeys)
	list, locked := make([]handleRecord, len(keys)), map[files.Inode]bool{}
	for i, key := range keys {
		if _, err := l.GetJSON(key, &list[i]); err != nil {
			return o, err
		}
		if len(list[i].Owners) > 0 {
			locked[list[i].Inode] = true
		}
	}
	for _, r := range list {
		o.Idle[r.Number] = r.Flags&syscall.O_ACCMODE == syscall.O_RDONLY && !locked[r.Inode]
	}
	return o, nil
}
