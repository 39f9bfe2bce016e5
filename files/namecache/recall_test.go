package namecache

import (
	"slices"
	"testing"

	"strake/files"
	"strake/proto/filespb"
)

const otherDir = 20

// revoking returns a reply that renews the term 5, and carries revocations.
func revoking(r *filespb.Revocations) *filespb.Reply {
	reply := renewal(1, 5)
	reply.Lease.Revocations = r
	return reply
}

func TestARevocationDropsOnlyItsObject(t *testing.T) {
	deliveries := map[string]func(*Cache, *filespb.Reply){
		"a Watch": func(c *Cache, reply *filespb.Reply) { c.Recall(reply, began) },
		"a lease": func(c *Cache, reply *filespb.Reply) { c.Learn(&filespb.Request{}, reply, began) },
	}
	for by, deliver := range deliveries {
		for want, revoked := range map[string]*filespb.Revocations{
			"g missing other": {Count: 1, Inodes: []uint64{file}},
			"other":           {Count: 1, Listings: []uint64{dir}},
			"f g missing":     {Count: 1, Inodes: []uint64{otherDir}},
		} {
			var c Cache
			c.Learn(lookUp(dir, "f"), leasedPage(5, dir, "..", "f", "g"), began)
			c.Learn(lookUp(otherDir, "other"), leasedPage(5, otherDir, "..", "other"), began)
			deliver(&c, revoking(revoked))
			got := ""
			for _, r := range []*filespb.Request{lookUp(dir, "f"), lookUp(dir, "g"), lookUp(dir, "missing"), lookUp(otherDir, "other")} {
				if c.Answer(r, began) != nil {
					got += " " + string(r.GetLookup().Name)
				}
			}
			if confirmed := c.Dropped().Confirmed; got != " "+want || confirmed.Count != 1 || confirmed.Term.Number != 5 {
				t.Errorf("after %v by %s, the cache knows%s and confirms %v; want %s", revoked, by, got, confirmed, want)
			}
		}
	}
}

func TestARevokedListingTakesItsInodesAlong(t *testing.T) {
	var c Cache
	c.Learn(lookUp(dir, "f"), leasedPage(5, dir, "..", "f"), began)
	c.Recall(revoking(&filespb.Revocations{Count: 1, Inodes: []uint64{dir}}), began) // This drops only the names.
	c.Recall(revoking(&filespb.Revocations{Count: 2, Listings: []uint64{dir}}), began)
	if reply := c.Answer(&filespb.Request{Op: &filespb.Request_GetAttr{GetAttr: &filespb.GetAttr{Inode: file}}}, began); reply != nil {
		t.Errorf("the file's attributes are %v", reply)
	}
}

func TestAReplyThatARevocationHasOvertakenAddsNothing(t *testing.T) {
	for _, hasTerm := range []bool{false, true} {
		var c Cache
		if hasTerm {
			c.Learn(&filespb.Request{}, renewal(1, 5), began)
		}
		c.Recall(revoking(&filespb.Revocations{Count: 1, Listings: []uint64{dir}}), began)
		c.Learn(lookUp(dir, "f"), leasedPage(5, dir, "..", "f"), began)
		if reply := c.Answer(lookUp(dir, "f"), began); reply != nil {
			t.Errorf("hasTerm=%v: the answer is %v", hasTerm, reply)
		}
	}
}

func TestLentAttributesAreTakenBackWithWhatCoversThem(t *testing.T) {
	const sub = file
	for name, revoked := range map[string]*filespb.Revocations{
		"the directory":        {Count: 1, Inodes: []uint64{sub}},
		"its times":            {Count: 1, Listings: []uint64{sub}},
		"its parent's listing": {Count: 1, Listings: []uint64{dir}},
	} {
		var taken []files.Inode
		c := Cache{Revoke: func(dir files.Inode) { taken = append(taken, dir) }}
		listed := leasedPage(5, dir, "..", "sub")
		listed.Entries[1].Attr.Mode, listed.Lease.ExactTimes = directoryKind, []uint64{sub}
		c.Learn(lookUp(dir, "sub"), listed, began)
		if c.Lend(sub, 0, began) == 0 {
			t.Fatal("the attributes are not lent")
		}
		c.Recall(revoking(revoked), began)
		if again := c.Lend(sub, 0, began); again != 0 || !slices.Equal(taken, []files.Inode{sub}) {
			t.Errorf("after the revocation of %s, the cache has taken back %v, and lends for %v", name, taken, again)
		}
	}
}
