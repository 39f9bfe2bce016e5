package names

import (
	"math"
	"reflect"
	"syscall"
	"testing"

	"strake/files"
	"strake/files/kv"
)

// obviousUsage visits a directory's own names before its subdirectories, as the reference for UsageBelow.
type obviousUsage struct {
	*View
	seen   map[files.Inode]bool
	users  map[uint32]*Usage
	byPath map[string]Usage
}

func (o obviousUsage) walk(dir files.Inode, path string) (total Usage) {
	for e := range o.entriesFrom(entryPrefix(dir), "") {
		in, _ := o.inode(e.inode)
		u := Usage{Names: 1}
		if !o.seen[e.inode] {
			u = in.usage()
		}
		o.seen[e.inode] = true
		if o.users[in.uid] == nil {
			o.users[in.uid] = &Usage{}
		}
		o.users[in.uid].add(u)
		total.add(u)
	}
	for e := range o.entriesFrom(entryPrefix(dir), "") {
		if e.kind == syscall.S_IFDIR {
			total.add(o.walk(e.inode, path+"/"+e.name))
		}
	}
	o.byPath[path] = total
	return total
}

func TestUsageAgreesWithAWalkAndWithTheCounters(t *testing.T) {
	d, withLinks := newDriver(&kv.Tree{}, false), 0
	for i := range 8000 {
		d.step(t)
		if i%20 != 0 {
			continue
		}
		owned, _ := d.inode(files.Inode(d.some(inodes)))
		owned.uid = uint32(i % 3)
		d.putInode(&owned)
		want := obviousUsage{&d.View, map[files.Inode]bool{}, map[uint32]*Usage{}, map[string]Usage{}}
		want.walk(files.RootInode, "")
		got := d.UsageBelow(files.RootInode, math.MaxInt)
		byPath := map[string]Usage{"": got.Total}
		for _, dir := range got.Directories {
			byPath[dir.Path] = dir.Usage
		}
		if !reflect.DeepEqual(byPath, want.byPath) || !reflect.DeepEqual(got.Users, want.users) {
			t.Fatalf("step %d: the users differ, or got %v, want %v", i, byPath, want.byPath)
		}
		if total := d.UsageBelow(files.RootInode, i%3).Total; total.UsedBytes != d.UsedBytes() || total.Names != d.Names() {
			t.Fatalf("step %d: got %+v, want %d bytes and %d names", i, total, d.UsedBytes(), d.Names())
		}
		if len(want.seen) < int(d.Names()) && len(byPath) > 2 && d.UsedBytes() > 0 {
			withLinks++
		}
	}
	if withLinks < 20 {
		t.Errorf("only %d states had hard links, directories and data", withLinks)
	}
}

func TestUsageSurvivesCyclesDanglingNamesAndHugeSizes(t *testing.T) {
	s := newDriver(&kv.Tree{}, false)
	s.putInode(&inode{number: 2, mode: syscall.S_IFDIR})
	s.putInode(&inode{number: 4, mode: syscall.S_IFREG, size: 1 << 63})
	s.putInode(&inode{number: 5, mode: syscall.S_IFREG, size: 1 << 63})
	for _, e := range []entry{{2, "cycle", 2, syscall.S_IFDIR}, {2, "dangling", 3, syscall.S_IFREG}, {2, "a", 4, syscall.S_IFREG}, {2, "b", 5, syscall.S_IFREG}} {
		s.put(e.key(), e.encode())
	}
	if got, want := s.UsageBelow(2, 1).Total, (Usage{ApparentBytes: math.MaxUint64, Files: 2, Names: 3}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
