package acl

import (
	"encoding/binary"
	"encoding/hex"
	"iter"
	"syscall"
)

// The extended attributes through which Linux reads and sets ACLs.
const (
	AccessName  = "system.posix_acl_access"
	DefaultName = "system.posix_acl_default"
)

// MaxEntries is the most entries that FUSE passes with pages of 4 KiB.
const MaxEntries = 511

const (
	version     = 2
	headerBytes = 4
	entryBytes  = 8
	noID        = 1<<32 - 1
	allRights   = 0o7
	modeRights  = 0o777
)

// Tag says to whom an entry applies. The entries of an ACL are in the order of their tags.
type Tag uint16

// The values are stored.
const (
	Owner       Tag = 0x01
	NamedUser   Tag = 0x02
	OwningGroup Tag = 0x04
	NamedGroup  Tag = 0x08
	Mask        Tag = 0x10 // It bounds the rights of the named users and of all groups.
	Others      Tag = 0x20
)

// Entry gives rights to a user or to a class of users. The rights are three bits, as in a mode.
type Entry struct {
	Tag    Tag
	Rights uint32
	ID     uint32 // of a named user or group
}

func (e Entry) isNamed() bool { return e.Tag == NamedUser || e.Tag == NamedGroup }

// ACL is an encoded list of entries. The empty string is no ACL.
type ACL string

// New encodes entries. It does not check them.
func New(entries ...Entry) ACL {
	if len(entries) == 0 {
		return ""
	}
	le := binary.LittleEndian
	b := le.AppendUint32(make([]byte, 0, headerBytes+len(entries)*entryBytes), version)
	for _, e := range entries {
		if !e.isNamed() {
			e.ID = noID
		}
		b = le.AppendUint32(le.AppendUint16(le.AppendUint16(b, uint16(e.Tag)), uint16(e.Rights)), e.ID)
	}
	return ACL(b)
}

// Parse checks the value of an extended attribute as Linux does. A value without entries is no ACL.
func Parse(value []byte) (ACL, syscall.Errno) {
	switch {
	case len(value) == 0:
		return "", 0
	case len(value)%entryBytes != headerBytes || binary.LittleEndian.Uint32(value) != version:
		return "", syscall.EINVAL
	case len(value) > headerBytes+MaxEntries*entryBytes:
		return "", syscall.E2BIG
	}
	var entries []Entry
	var seen Tag
	for e := range ACL(value).Entries() {
		isKnown := e.Tag <= Others && e.Tag != 0 && e.Tag&(e.Tag-1) == 0
		inOrder := e.Tag > seen || e.isNamed() && e.Tag<<1 > seen
		if !isKnown || !inOrder || e.Rights > allRights || e.isNamed() && e.ID == noID {
			return "", syscall.EINVAL
		}
		seen |= e.Tag
		entries = append(entries, e)
	}
	required := Owner | OwningGroup | Others
	if seen&(NamedUser|NamedGroup) != 0 {
		required |= Mask
	}
	if len(entries) > 0 && seen&required != required {
		return "", syscall.EINVAL
	}
	return New(entries...), 0
}

// Entries returns the entries in order.
func (a ACL) Entries() iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		le := binary.LittleEndian
		for at := headerBytes; at+entryBytes <= len(a); at += entryBytes {
			b := []byte(a[at : at+entryBytes])
			if !yield(Entry{Tag(le.Uint16(b)), uint32(le.Uint16(b[2:])), le.Uint32(b[4:])}) {
				return
			}
		}
	}
}

// Extends reports whether the ACL says more than a mode can.
func (a ACL) Extends() bool {
	const entriesOfMode = 3
	return len(a) > headerBytes+entriesOfMode*entryBytes
}

// shiftInMode returns where a mode has the rights of an entry, or reports false if it does not have them.
func (a ACL) shiftInMode(e Entry) (shift int, ok bool) {
	switch {
	case e.Tag == Owner:
		return 6, true
	case e.Tag == Mask || e.Tag == OwningGroup && !a.Extends():
		return 3, true
	}
	return 0, e.Tag == Others
}

// WithMode returns the ACL as a chmod leaves it.
func (a ACL) WithMode(mode uint32) ACL {
	var entries []Entry
	for e := range a.Entries() {
		if shift, ok := a.shiftInMode(e); ok {
			e.Rights = mode >> shift & allRights
		}
		entries = append(entries, e)
	}
	return New(entries...)
}

// Apply returns the mode of an inode that is given this access ACL, and the ACL that the inode keeps beside that mode.
func (a ACL) Apply(mode uint32) (newMode uint32, kept ACL) {
	for e := range a.Entries() {
		if shift, ok := a.shiftInMode(e); ok {
			mode = mode&^(allRights<<shift) | e.Rights<<shift
		}
	}
	if a.Extends() {
		kept = a.WithMode(0)
	}
	return mode, kept
}

// Inherit is Apply for a new inode in a directory that has this default ACL. The mode is the one that the program has asked
// for, without regard to its umask.
func (a ACL) Inherit(mode uint32) (newMode uint32, kept ACL) {
	most, kept := a.Apply(modeRights)
	return mode &^ (modeRights &^ most), kept
}

// MarshalText returns the bytes in hexadecimal, because JSON would change those that are not UTF-8.
func (a ACL) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, []byte(a)), nil }

// UnmarshalText is the inverse of MarshalText.
func (a *ACL) UnmarshalText(text []byte) error {
	b, err := hex.AppendDecode(nil, text)
	*a = ACL(b)
	return err
}
