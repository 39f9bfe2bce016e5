package filetree

import (
	"cmp"
	"slices"
	"syscall"

	"strake/files"
	"strake/files/names"
	"strake/proto/filespb"
)

// This file has the queries of an index.

func kindOf(a *filespb.Attr) uint32    { return a.GetMode() & syscall.S_IFMT }
func isDirectory(a *filespb.Attr) bool { return kindOf(a) == syscall.S_IFDIR }

func hasACLs(index *names.View) bool { return index.Features()&files.ACLs != 0 }

// entries lists a directory in the order of creation, which is mostly that of the data.
func entries(index *names.View, dir uint64) (list []*filespb.Entry) {
	for request := (&filespb.List{Dir: dir, Attributes: true}); ; request.After = list[len(list)-1].Name {
		reply := index.Read(&filespb.Request{Op: &filespb.Request_List{List: request}})
		list = append(list, reply.Entries...)
		if !reply.More {
			break
		}
	}
	list = slices.DeleteFunc(list, func(e *filespb.Entry) bool { return e.Attr == nil })
	slices.SortFunc(list, func(a, b *filespb.Entry) int { return cmp.Compare(a.Inode, b.Inode) })
	return list
}

// byName returns what a directory holds. It is empty if there is no such directory.
func byName(index *names.View, dir uint64) map[string]*filespb.Attr {
	found := map[string]*filespb.Attr{}
	for _, e := range entries(index, dir) {
		found[string(e.Name)] = e.Attr
	}
	return found
}

func getAttr(index *names.View, inode uint64) *filespb.Reply {
	return index.Read(&filespb.Request{Op: &filespb.Request_GetAttr{GetAttr: &filespb.GetAttr{Inode: inode}}})
}

func target(index *names.View, link uint64) []byte { return getAttr(index, link).Target }

func extents(index *names.View, a *filespb.Attr) []*filespb.Extent {
	return index.Extents(files.Inode(a.Inode)).Extents
}

func xattrs(index *names.View, a *filespb.Attr) []*filespb.Xattr {
	if !a.HasXattrs {
		return nil
	}
	return index.Read(&filespb.Request{Op: &filespb.Request_GetXattrs{GetXattrs: &filespb.GetXattrs{Inode: a.Inode}}}).Xattrs
}
