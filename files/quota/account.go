package quota

import (
	"cmp"
	"strings"

	"strake/proto/filespb"
)

// Account is a filespb.Account. The zero value is the default for users.
type Account struct {
	Kind filespb.Account_Kind
	ID   uint32
}

// Owners are the user and the group of a file.
type Owners [2]Account

// OwnersOf returns the accounts of a user and a group.
func OwnersOf(uid, gid uint32) Owners {
	return Owners{{filespb.Account_USER, uid}, {filespb.Account_GROUP, gid}}
}

// AccountOf returns the account in a message.
func AccountOf(m *filespb.Account) Account { return Account{m.GetKind(), m.GetId()} }

// Message is the inverse of AccountOf.
func (a Account) Message() *filespb.Account { return &filespb.Account{Kind: a.Kind, Id: a.ID} }

// KindName returns "default", "user" or "group".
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
	return Shown{a.KindName(), a.ID, b.UsedBytes, b.LimitBytes, b.Names, b.LimitNames}
}

// Limited reports whether any limit applies.
func (s Shown) Limited() bool { return s.QuotaBytes != 0 || s.QuotaNames != 0 }
