package record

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

// The keys in the ledger. Those that end in a slash are followed by a number.
const (
	SharedLocksKey = "shares-locks"
	SessionKey     = "session"
	SuspendedKey   = "suspended"
	HandleKeys     = "handle/"
	FileKeys       = "file/"
	RedoKeys       = "redo/"
	RestartKeys    = "restart/"
	NameKeys       = "names/"
	LockKeys       = "maintained/locks/"
	// AllLocksKey is always present. Without it, release 0.6.0 ignores LockKeys.
	AllLocksKey = "maintained/all-locks"
)

// KeyOf returns the key of a numbered record.
func KeyOf(prefix string, number uint64) string { return prefix + strconv.FormatUint(number, 10) }

// Handle describes an open file. It is a stored format: later releases must read what this one has written.
type Handle struct {
	Number        uint64
	Inode, Dir    files.Inode
	Name          []byte // It need not be UTF-8.
	Opener, Flags uint32
	Direct        bool         `json:",omitempty"`
	SharedMemory  bool         `json:",omitempty"`
	Owners        []locks.Lock `json:",omitempty"`
	// Kept says that the kernel has released the file, and that release 0.6.0 has left it open for its uncommitted lines.
	Kept bool `json:",omitempty"`
}

// Name is a name that the kernel may have cached. Each file with such names has a list of them under NameKeys.
type Name struct {
	Dir  files.Inode
	Name []byte // It need not be UTF-8.
}

// RedoLogs returns the redo logs in a ledger.
func RedoLogs(l *ledger.Ledger) map[files.Inode][]byte {
	logs := map[files.Inode][]byte{}
	for _, key := range l.Keys(RedoKeys) {
		if number, err := strconv.ParseUint(key[len(RedoKeys):], 10, 64); err == nil {
			logs[files.Inode(number)] = l.Get(key)
		}
	}
	return logs
}

// Locks returns the advisory locks in a ledger.
func Locks(l *ledger.Ledger) (map[files.Inode]suspended.Locks, error) {
	all := map[files.Inode]suspended.Locks{}
	for _, key := range l.Keys(LockKeys) {
		var saved suspended.Locks
		number, keyErr := strconv.ParseUint(key[len(LockKeys):], 10, 64)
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
	o := fusemount.InterimOptions{Mutable: l.Get(SharedLocksKey) != nil, Idle: map[uint64]bool{}}
	keys := l.Keys(HandleKeys)
	list, locked := make([]Handle, len(keys)), map[files.Inode]bool{}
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
