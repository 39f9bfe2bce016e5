package dircache

import (
	"syscall"
	"testing"
	"time"

	"strake/internal/files/filespb"
)

func TestADirectoryIsKnownOnlyUnderItsLeaseAndWhileNoRequestMayChangeIt(t *testing.T) {
	began := time.Unix(1, 0)
	lookup := &filespb.Request{Op: &filespb.Request_Lookup{Lookup: &filespb.Lookup{Dir: 1, Name: []byte("d")}}}
	chmod := &filespb.Request{Number: 1, Op: &filespb.Request_SetAttr{SetAttr: &filespb.SetAttr{Inode: 2}}}
	renew := func(token uint64, after time.Duration) func(*Cache) {
		return func(c *Cache) { c.Learn(&filespb.Request{}, &filespb.Reply{DirectoryLease: token}, began.Add(after)) }
	}
	for name, test := range map[string]struct {
		event func(*Cache)
		after time.Duration
		known bool
	}{
		"within the lease":   {renew(0, 0), Lease - 1, true},
		"after the lease":    {renew(0, Lease), Lease, false},
		"renewed":            {renew(5, Lease), Lease, true},
		"too old":            {renew(5, Age), Age, false},
		"a higher token":     {renew(6, 0), 0, false},
		"a change in flight": {func(c *Cache) { c.Begin(chmod) }, 0, false},
	} {
		var c Cache
		c.Learn(lookup, &filespb.Reply{DirectoryLease: 5, Attr: &filespb.Attr{Inode: 2, Mode: syscall.S_IFDIR}}, began)
		test.event(&c)
		if _, known := c.Find(Name{1, "d"}, began.Add(test.after)); known != test.known {
			t.Errorf("%s: known is %v", name, known)
		}
	}
}
