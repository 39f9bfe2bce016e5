package filetree

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"syscall"

	"strake/client/internal/pipeline"
	"strake/files"
	"strake/files/names"
	"strake/files/node"
)

// Updater makes a file system match an index. It downloads and writes only what differs. Nothing else may
// change the file system meanwhile.
//
// It first pairs the file system's inodes with those of the index, so that what was renamed is moved and
// not copied. It then removes the directory entries that are no longer wanted, adds the new ones, and edits
// the files. Last, it compares the result with the index.
type Updater struct {
	Restorer
	// Base is an earlier index of the same source, whose content the file system has. If it is nil, the file system may hold anything.
	// Inodes are then paired by their paths, and their data is read and compared.
	Base *names.View
	// Load returns the present index of the file system.
	Load func(context.Context) (*names.View, error)
	// Matches reports whether a block is the one at an offset of a data volume's image. It is called concurrently.
	Matches func(ctx context.Context, volume uint64, block []byte, off int64) (bool, error)

	local    *names.View       // before the update
	localOf  map[uint64]uint64 // maps each inode of From to the local inode that is paired with it
	sourceOf map[uint64]uint64 // the inverse
	// A paired inode that loses all its directory entries is parked in a temporary directory until it gets
	// a new one.
	parking     files.Inode
	parkingName string
	isParked    map[uint64]bool // by local inode

	group group // is used only on the goroutine of Run
}

// Run performs the update. After a failure, the state of the file system is undefined.
func (u *Updater) Run(ctx context.Context) (err error) {
	u.local, err = u.Load(ctx)
	if err != nil {
		return err
	}
	u.setsACLs = hasACLs(u.From) || hasACLs(u.local)
	u.pair()
	if err := u.removeDirectoryQuotas(ctx); err != nil {
		return err
	}
	if err := u.removeUnwanted(ctx); err != nil {
		return err
	}
	if err := u.addWanted(ctx); err != nil {
		return err
	}
	if u.parking != 0 {
		if err := u.To.Remove(ctx, files.RootInode, u.parkingName, true); err != nil {
			return err
		}
	}
	if err := u.setDirectoryQuotas(ctx); err != nil {
		return err
	}
	return u.finish(ctx)
}

// pair walks the file system together with Base, or with From if there is no Base, and pairs the inodes
// that have the same path. It keeps only the pairs whose source inode still exists in From.
func (u *Updater) pair() {
	reference := u.Base
	if reference == nil {
		reference = u.From
	}
	wanted := reachable(u.From)
	u.localOf, u.sourceOf = map[uint64]uint64{files.RootInode: files.RootInode}, map[uint64]uint64{files.RootInode: files.RootInode}
	for dirs := [][2]uint64{{files.RootInode, files.RootInode}}; len(dirs) > 0; dirs = dirs[1:] {
		present := byName(u.local, dirs[0][1])
		for _, e := range entries(reference, dirs[0][0]) {
			local := present[string(e.Name)]
			if kindOf(local) != kindOf(e.Attr) {
				continue
			}
			if isDirectory(local) {
				dirs = append(dirs, [2]uint64{e.Inode, local.Inode})
			}
			isFree := u.localOf[e.Inode] == 0 && u.sourceOf[local.Inode] == 0
			isOtherLink := kindOf(local) == syscall.S_IFLNK && !bytes.Equal(target(u.local, local.Inode), target(u.From, e.Inode))
			if wanted[e.Inode] && isFree && !isOtherLink {
				u.localOf[e.Inode], u.sourceOf[local.Inode] = local.Inode, e.Inode
			}
		}
	}
}

// reachable returns the inodes that have a path.
func reachable(index *names.View) map[uint64]bool {
	found := map[uint64]bool{}
	for dirs := []uint64{files.RootInode}; len(dirs) > 0; dirs = dirs[1:] {
		for _, e := range entries(index, dirs[0]) {
			found[e.Inode] = true
			if isDirectory(e.Attr) {
				dirs = append(dirs, e.Inode)
			}
		}
	}
	return found
}

// findUnwanted returns the directory entries that must be removed from the file system, with a directory's
// contents before the directory itself. It also returns the paired inodes that keep an entry, and the
// paired files that are too long, both keyed by inode.
func (u *Updater) findUnwanted() (leaving []item, stays map[uint64]bool, tooLong map[uint64]item) {
	stays, tooLong = map[uint64]bool{}, map[uint64]item{}
	var visit func(dir uint64, path string)
	visit = func(dir uint64, path string) {
		wanted := byName(u.From, u.sourceOf[dir])
		for _, e := range entries(u.local, dir) {
			it, source := item{files.Inode(dir), string(e.Name), path + "/" + string(e.Name), e.Attr}, u.sourceOf[e.Inode]
			if isDirectory(e.Attr) {
				visit(e.Inode, it.path)
			}
			if source != 0 && kindOf(e.Attr) == syscall.S_IFREG && u.keptBytes(e.Attr) < e.Attr.Size {
				tooLong[e.Inode] = it
			}
			if source != 0 && wanted[it.name].GetInode() == source {
				stays[e.Inode] = true
			} else {
				leaving = append(leaving, it)
			}
		}
	}
	visit(files.RootInode, "")
	return leaving, stays, tooLong
}

// removeUnwanted removes directory entries and truncates files. It comes first, so that the file system
// never needs the room for both contents.
func (u *Updater) removeUnwanted(ctx context.Context) error {
	leaving, stays, tooLong := u.findUnwanted()
	u.isParked = map[uint64]bool{}
	var directories []item // They are removed once they are empty.
	err := pipeline.Run(ctx, workers, 0, func(p *pipeline.Pipeline) (err error) {
		for _, it := range tooLong {
			if err := p.Go(func(ctx context.Context, _ []byte) error { return it.wrap(u.shorten(ctx, it.attr)) }, nil); err != nil {
				return err
			}
		}
		for _, it := range leaving {
			inode := it.attr.Inode
			switch {
			case u.sourceOf[inode] != 0 && !stays[inode] && !u.isParked[inode]:
				err = it.wrap(u.park(ctx, it))
			case isDirectory(it.attr):
				directories = append(directories, it)
			default:
				err = p.Go(func(ctx context.Context, _ []byte) error { return it.wrap(u.To.Remove(ctx, it.dir, it.name, false)) }, nil)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	for i := 0; err == nil && i < len(directories); i++ {
		err = directories[i].wrap(u.To.Remove(ctx, directories[i].dir, directories[i].name, true))
	}
	return err
}

func (u *Updater) park(ctx context.Context, it item) error {
	if u.parking == 0 {
		wanted, present := byName(u.From, files.RootInode), byName(u.local, files.RootInode)
		for i := 0; u.parkingName == "" || wanted[u.parkingName] != nil || present[u.parkingName] != nil; i++ {
			u.parkingName = fmt.Sprint(".strake-standby-", i)
		}
		dir, err := u.To.Mkdir(ctx, files.RootInode, u.parkingName, 0o700, node.Creator{})
		if err != nil {
			return err
		}
		u.parking = dir.Inode
	}
	u.isParked[it.attr.Inode] = true
	return u.To.Rename(ctx, it.dir, it.name, u.parking, strconv.FormatUint(it.attr.Inode, 10), true)
}

// addWanted creates the directory entries that are missing, and edits the paired files.
func (u *Updater) addWanted(ctx context.Context) error {
	dirs := []item{{dir: files.RootInode, attr: getAttr(u.From, files.RootInode).Attr}} // dir is each one's own local inode
	links, edited := hardLinks{first: map[uint64]item{}}, map[uint64]bool{}
	err := pipeline.RunWide(ctx, workers, pieceBytes, func(p *pipeline.Pipeline) (err error) {
		for ; len(dirs) > 0; dirs = dirs[1:] {
			present := byName(u.local, uint64(dirs[0].dir))
			for _, e := range entries(u.From, dirs[0].attr.Inode) {
				it, local := item{dirs[0].dir, string(e.Name), dirs[0].path + "/" + string(e.Name), e.Attr}, u.localOf[e.Inode]
				switch {
				case local == 0:
					err = u.create(ctx, p, &it, &links)
				case present[it.name].GetInode() != local:
					err = it.wrap(u.place(ctx, local, it))
				}
				if err == nil && local != 0 && kindOf(it.attr) == syscall.S_IFREG && !edited[local] {
					edited[local] = true
					err = u.edit(ctx, p, it, getAttr(u.local, local).Attr)
				}
				if err != nil {
					return err
				}
				if local != 0 {
					it.dir = files.Inode(local)
				}
				if isDirectory(it.attr) {
					dirs = append(dirs, it)
				}
			}
		}
		return nil
	})
	if err == nil {
		err = u.writeGroup(ctx)
	}
	if err != nil {
		return err
	}
	return u.createHardLinks(ctx, &links)
}

// place creates a directory entry for a paired inode.
func (u *Updater) place(ctx context.Context, inode uint64, it item) error {
	if u.isParked[inode] {
		delete(u.isParked, inode)
		return u.To.Rename(ctx, u.parking, strconv.FormatUint(inode, 10), it.dir, it.name, true)
	}
	_, err := u.To.Link(ctx, files.Inode(inode), it.dir, it.name)
	return err
}
