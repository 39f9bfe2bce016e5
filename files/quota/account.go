package quota

import (
	"cmp"
	"strings"

	"strake/files"
	"strake/proto/filespb"
)

// Account is a filespb.Account. The zero value is the default for users.
type Account struct {
	Kind filespb.Account_Kind
	ID   uint32
}

// ProjectAccount returns the account of a directory's quota.
func ProjectAccount(id files.Project) Account { return Account{filespb.Account_DIRECTORY, uint32(id)} }

// Owners say to which accounts a file is charged.
type Owners struct {
	UID, GID uint32
	Project  files.Project
}

// Accounts returns the accounts of the user, of the group, and of the project if there is one.
func (o Owners) Accounts() []Account {
	list := []Account{{filespb.Account_USER, o.UID}, {filespb.Account_GROUP, o.GID}, ProjectAccount(o.Project)}
	if o.Project == 0 {
		return list[:2]
	}
	return list
}

// AccountOf returns the account in a message.
func AccountOf(m *filespb.Account) Account { return Account{m.GetKind(), m.GetId()} }

// Message is the inverse of AccountOf.
func (a Account) Message() *filespb.Account { return &filespb.Account{Kind: a.Kind, Id: a.ID} }

// KindName returns "default", "user", "group" or "directory".
func (a Account) KindName() string { return strings.ToLower(a.Kind.String()) }

func (a Account) compare(b Account) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.ID, b.ID))
}

// Shown is a filespb.Balance as commands and mounts show it. Scripts read its JSON.
type Shown struct {
	Kind       string `json:"kind"`
	ID         uint32 `json:"id"`
	UsedBytes  uint64 `json:"used_bytes"`
	QuotaBytes uint64 `json:"quota_bytes"`
	Names      uint64 `json:"names"`
	QuotaNames uint64 `json:"quota_names"`
}

// Show converts a balance.
func Show(b *filespb.Balance) Shown {
	a := AccountOf(b.Account)
	if a.Kind == filespb.Account_DIRECTORY { // Its ID can change, and a path identifies it.
		a.ID = 0
	}
	return Shown{a.KindName(), a.ID, b.UsedBytes, b.LimitBytes, b.Names, b.LimitNames}
}

// Limited reports whether any limit applies.
func (s Shown) Limited() bool { return s.QuotaBytes != 0 || s.QuotaNames != 0 }
