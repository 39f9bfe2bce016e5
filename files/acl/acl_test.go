package acl

import (
	"encoding/json"
	"syscall"
	"testing"
)

const ada, bob, vision, speech = 1001, 1002, 2001, 2002

// shared is user::rwx user:ada:r-x group::r-- group:vision:-w- mask::rw- other::--x.
var shared = New(Entry{Owner, 7, 0}, Entry{NamedUser, 5, ada}, Entry{OwningGroup, 4, 0}, Entry{NamedGroup, 2, vision}, Entry{Mask, 6, 0}, Entry{Others, 1, 0})

func TestParseRefusesWhatLinuxRefuses(t *testing.T) {
	owner, group, others, mask, named := Entry{Tag: Owner}, Entry{Tag: OwningGroup}, Entry{Tag: Others}, Entry{Tag: Mask}, Entry{NamedUser, 1, ada}
	tooMany := []Entry{owner}
	for range MaxEntries - 3 {
		tooMany = append(tooMany, named)
	}
	for name, c := range map[string]struct {
		value ACL
		want  syscall.Errno
	}{
		"nothing":                {"", 0},
		"only a version":         {shared[:headerBytes], 0},
		"a mode":                 {New(owner, group, others), 0},
		"a mask alone":           {New(owner, group, mask, others), 0},
		"a user twice":           {New(owner, named, named, group, mask, others), 0},
		"the most entries":       {New(append(tooMany[:MaxEntries-3:MaxEntries-3], group, mask, others)...), 0},
		"too many entries":       {New(append(tooMany, group, mask, others)...), syscall.E2BIG},
		"a user without a mask":  {New(owner, named, group, others), syscall.EINVAL},
		"no others":              {New(owner, group), syscall.EINVAL},
		"two owners":             {New(owner, owner, group, others), syscall.EINVAL},
		"a user after the group": {New(owner, group, named, mask, others), syscall.EINVAL},
		"a user first":           {New(named, owner, group, mask, others), syscall.EINVAL},
		"an unknown tag":         {New(owner, Entry{Tag: 3}, group, others), syscall.EINVAL},
		"an unknown right":       {New(Entry{Owner, 8, 0}, group, others), syscall.EINVAL},
		"half an entry":          {shared[:len(shared)-4], syscall.EINVAL},
		"another version":        {"\x01" + shared[1:], syscall.EINVAL},
	} {
		if _, errno := Parse([]byte(c.value)); errno != c.want {
			t.Errorf("%s: got %v, want %v", name, errno, c.want)
		}
	}
}

func TestAnInodeKeepsTheSameACLWhateverItsMode(t *testing.T) {
	mode, kept := shared.Apply(0o102000)
	if mode != 0o102761 || kept.WithMode(mode) != shared {
		t.Errorf("the mode is %o, and the ACL\n%v", mode, kept)
	}
	if mode, inherited := shared.Inherit(0o100646); mode != 0o100640 || inherited != kept {
		t.Errorf("a new file has the mode %o, and the ACL\n%v", mode, inherited)
	}
	if mode, kept := New(Entry{Owner, 6, 0}, Entry{OwningGroup, 4, 0}, Entry{Others, 0, 0}).Apply(0o777); mode != 0o640 || kept != "" {
		t.Errorf("an ACL that says no more than a mode gives %o, and leaves\n%v", mode, kept)
	}
}

func TestTheFirstClassThatMatchesDecides(t *testing.T) {
	_, kept := shared.Apply(0)
	for name, c := range map[string]struct {
		mode, uid uint32
		groups    []uint32
		want      uint32 // bit n is set if the rights n are allowed
	}{
		"the owner":                   {0o561, 1, []uint32{vision}, 1<<0 | 1<<1 | 1<<4 | 1<<5},
		"a named user within a mask":  {0o761, ada, []uint32{vision}, 1<<0 | 1<<4},
		"two groups do not add up":    {0o761, bob, []uint32{speech, vision}, 1<<0 | 1<<2 | 1<<4},
		"a group is not like others":  {0o761, bob, []uint32{vision}, 1<<0 | 1<<2},
		"another user":                {0o761, bob, nil, 1<<0 | 1<<1},
		"a named user without a mask": {0o701, ada, nil, 1<<0 | 1<<1},
		"the group without a mask":    {0o701, ada, []uint32{speech}, 1 << 0},
	} {
		var got uint32
		for rights := range uint32(8) {
			if (Protection{Mode: c.mode, UID: 1, GID: speech, ACL: kept}).Allows(c.uid, c.groups, rights) {
				got |= 1 << rights
			}
		}
		if got != c.want {
			t.Errorf("%s: got %08b, want %08b", name, got, c.want)
		}
	}
}

func TestTheTextIsThatOfGetfacl(t *testing.T) {
	if got, want := shared.String(), "user::rwx\nuser:1001:r-x\ngroup::r--\ngroup:2001:-w-\nmask::rw-\nother::--x\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(shared))
	f.Fuzz(func(t *testing.T, value []byte) {
		_ = new(ACL).UnmarshalText(value) // It must not panic.
		list, errno := Parse(value)
		if errno != 0 {
			return
		}
		var decoded ACL
		text, _ := json.Marshal(list)
		if err := json.Unmarshal(text, &decoded); err != nil || decoded != list {
			t.Fatalf("JSON turns %q into %q: %v", list, decoded, err)
		}
		if mode, kept := list.Apply(0); list.Extends() && kept.WithMode(mode) != list {
			t.Fatalf("the mode %o and\n%vdo not give\n%v", mode, kept, list)
		}
	})
}
