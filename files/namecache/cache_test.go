package namecache

import (
	"fmt"
	"testing"
	"time"

	"strake/files"
	"strake/proto/filespb"
)

const dir, file = 2, 3

var began = time.Unix(1, 0)

func lookUp(dir uint64, name string) *filespb.Request {
	return &filespb.Request{Op: &filespb.Request_Lookup{Lookup: &filespb.Lookup{Dir: dir, Name: []byte(name)}}}
}

func renewal(epoch, number uint64) *filespb.Reply {
	return &filespb.Reply{Clock: 10, Lease: &filespb.NameLease{Term: &filespb.Term{Epoch: epoch, Number: number}, Nanoseconds: int64(files.NameLease)}}
}

// leasedPage returns a reply that leases a listing with some files, which are numbered from one on.
func leasedPage(term, first uint64, names ...string) *filespb.Reply {
	reply := renewal(1, term)
	reply.Lease.Listing = true
	for i, name := range names {
		inode := first + uint64(i)
		reply.Entries = append(reply.Entries, &filespb.Entry{Name: []byte(name), Inode: inode, Leased: true, Attr: &filespb.Attr{Inode: inode}})
	}
	return reply
}

func TestANameIsKnownOnlyUnderItsLeaseAndWhileNoRequestMayChangeIt(t *testing.T) {
	const lease = files.NameLease * 9 / 10
	listed := leasedPage(5, dir, "..", "f")
	commit := &filespb.Request{Number: 1, Op: &filespb.Request_Commit{Commit: &filespb.Commit{Inode: file}}}
	get := func(reply *filespb.Reply, after time.Duration) func(*Cache) {
		return func(c *Cache) { c.Learn(&filespb.Request{}, reply, began.Add(after)) }
	}
	for name, test := range map[string]struct {
		event func(*Cache)
		after time.Duration
		known bool
	}{
		"within the lease":    {get(&filespb.Reply{}, 0), lease - 1, true},
		"after the lease":     {get(&filespb.Reply{}, lease), lease, false},
		"renewed":             {get(renewal(1, 5), time.Second), time.Second, true},
		"an earlier term":     {get(renewal(1, 4), time.Second), time.Second, false},
		"a later term":        {get(renewal(1, 6), 0), 0, false},
		"another name server": {get(renewal(2, 5), 0), 0, false},
		"a lost session":      {(*Cache).LoseSession, 0, false},
		"a change in flight":  {func(c *Cache) { c.Begin(commit, began) }, 0, false},
		"a reply that a recall has overtaken": {func(c *Cache) {
			c.Recall(&filespb.Reply{Recalled: listed.Lease.Term}, began)
			c.Learn(lookUp(dir, "f"), listed, began)
		}, 0, false},
		"a reply that a change has overtaken": {func(c *Cache) {
			c.Begin(commit, began)
			c.Learn(commit, &filespb.Reply{Clock: 11}, began)
			c.Learn(lookUp(dir, "f"), listed, began)
		}, 0, false},
	} {
		var c Cache
		c.Learn(lookUp(dir, "f"), listed, began)
		test.event(&c)
		if reply := c.Answer(lookUp(dir, "f"), began.Add(test.after)); (reply.GetAttr() != nil) != test.known {
			t.Errorf("%s: the answer is %v", name, reply)
		}
	}
}

// walk lists some directories of one size, as a name server would that leases all that it is asked for. It returns the
// largest size of the cache.
func walk(c *Cache, dirs, pages int) (largest int) {
	term, next := uint64(1), uint64(1<<30)
	for d := range dirs {
		after := ""
		for p := range pages {
			r := &filespb.Request{Op: &filespb.Request_List{List: &filespb.List{Dir: uint64(dir + d), After: []byte(after)}}}
			asked := c.Begin(r, began)
			term = max(term, asked.Dropped.Number+1)
			after = fmt.Sprintf("%07d", (p+1)*files.PageEntries-1)
			if asked.Entries == 0 {
				continue
			}
			names := make([]string, files.PageEntries)
			for i := range names {
				names[i] = fmt.Sprintf("%07d", p*files.PageEntries+i)
			}
			if p == 0 {
				names = append([]string{".."}, names...)
			}
			reply := leasedPage(term, next, names...)
			reply.More, next = p < pages-1, next+uint64(len(names))
			c.Learn(r, reply, began)
			largest = max(largest, c.Size())
		}
	}
	return largest
}

func TestTheCacheIsBounded(t *testing.T) {
	const slack = 2*files.PageEntries + 1
	if got := walk(&Cache{}, 1, 1000); got < eagerPages*files.PageEntries || got > eagerPages*slack {
		t.Errorf("a directory of a million names takes a size of %d", got)
	}
	if got := walk(&Cache{}, 200, 1); got < maxSize || got > maxSize+slack {
		t.Errorf("a large tree takes a size of %d", got)
	}
}

func TestLookupsAskForLargerListingsAsTheyRepeat(t *testing.T) {
	var c Cache
	c.Learn(&filespb.Request{}, renewal(1, 1), began)
	var asked []uint32
	for range 100 {
		if entries := c.Begin(lookUp(dir, "f"), began).Entries; entries > 0 {
			asked = append(asked, entries)
		}
	}
	if got := fmt.Sprint(asked); got != "[64 128 256 512 1024]" {
		t.Errorf("they ask for %s", got)
	}
}
