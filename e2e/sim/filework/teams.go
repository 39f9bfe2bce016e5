package filework

import (
	"strconv"
	"syscall"
	"time"

	"strake/files"
	"strake/files/acl"
	"strake/files/node"
	"strake/files/quota"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// This file tests ACLs and the quota of a directory (F-acl and F-quota in doc.go). The nodes change a small tree below
// that directory, while they set and remove its quota, and change its ACLs.

const (
	teamName, visitorName = "team", "visitor"
	// The tree has teamWidth names in each directory, and teamDepth levels.
	teamWidth, teamDepth = 3, 3
)

// team is what the model knows of the directory.
type team struct {
	// Each ACL names one user, whose ID is the value of its setting. hasQuota is 0 or 1.
	accessACL, defaultACL, hasQuota setting
}

// teamACL returns the ACL of a value. Its mask depends on the value, so that a mode and an ACL of different changes do not match.
func teamACL(value uint32) acl.ACL {
	if value == 0 {
		return ""
	}
	return acl.New(acl.Entry{Tag: acl.Owner, Rights: 7}, acl.Entry{Tag: acl.NamedUser, ID: value, Rights: 7},
		acl.Entry{Tag: acl.OwningGroup}, acl.Entry{Tag: acl.Mask, Rights: value % 8}, acl.Entry{Tag: acl.Others})
}

func valueOf(list acl.ACL) uint32 {
	for e := range list.Entries() {
		if e.Tag == acl.NamedUser {
			return e.ID
		}
	}
	return 0
}

// useTeam ignores errors, which are expected under faults. It upgrades the file system while the other tasks use it.
func (p *program) useTeam() {
	for upgraded := false; !p.Resting; p.pause(1500 * time.Millisecond) {
		if !upgraded {
			_, err := p.cell.FileBackend().Meta().UpgradeFileSystem(background, &filespb.UpgradeFileSystemRequest{Command: p.Rand.Uint64() | 1, Volume: Name})
			upgraded = err == nil
		}
		since := p.tick()
		dir, err := p.fs.Lookup(background, files.RootInode, teamName)
		if err != nil {
			_, _ = p.fs.Mkdir(background, files.RootInode, teamName, 0o700, node.Creator{})
			continue
		}
		p.checkACL("the access ACL", &p.team.accessACL, since, dir.AccessACL.WithMode(dir.Mode))
		p.checkACL("the default ACL", &p.team.defaultACL, since, dir.DefaultACL)
		switch n := p.Rand.IntN(100); {
		case n < 10:
			p.setACL(dir.Inode)
		case n < 25:
			p.switchQuota(dir.Inode)
		case n < 35:
			p.crossBorder(dir.Inode)
		default:
			p.changeTeamTree(dir.Inode)
		}
	}
}

func (p *program) checkACL(what string, r *setting, since int64, got acl.ACL) {
	if value := valueOf(got); got != teamACL(value) || !r.mayHave(value, since) {
		p.Fail("F-acl: %s is %q, which was replaced or never set", what, got)
	}
}

func (p *program) setACL(dir files.Inode) {
	value := uint32(p.tick())
	if p.Chance(200) {
		value = 0
	}
	r, target := &filespb.SetAttr{Inode: uint64(dir), AccessAcl: []byte(teamACL(value))}, &p.team.accessACL
	if p.Chance(500) {
		r.AccessAcl, r.DefaultAcl, target = nil, r.AccessAcl, &p.team.defaultACL
	}
	_ = p.set(target, value, func() error {
		_, err := p.fs.SetACL(background, r)
		return err
	})
}

func (p *program) switchQuota(dir files.Inode) {
	value := uint32(min(1, p.Rand.IntN(3)))
	_ = p.set(&p.team.hasQuota, value, func() error {
		err := p.fs.SetDirectoryQuota(background, &filespb.SetDirectoryQuota{Inode: uint64(dir), Remove: value == 0})
		if errs.KindOf(err) == errs.NotFound && !p.fs.Removed() { // It had none.
			return nil
		}
		return err
	})
}

// crossBorder moves a name into or out of the directory, with all that is below it.
func (p *program) crossBorder(dir files.Inode) {
	since, name := p.tick(), strconv.Itoa(p.Rand.IntN(teamWidth))
	var err error
	if p.Chance(500) {
		err = p.fs.Rename(background, dir, name, files.RootInode, visitorName, true)
	} else {
		err = p.fs.Rename(background, files.RootInode, visitorName, dir, name, true)
	}
	switch {
	case err == nil && !p.team.hasQuota.mayHave(0, since):
		p.Fail("F-quota: a name has crossed the border of a quota")
	case err == syscall.EXDEV && !p.team.hasQuota.mayHave(1, since):
		p.Fail("F-quota: a quota that was removed has refused a rename")
	case err == syscall.EXDEV:
		p.Rare("a rename refused at the border of a quota")
	}
}

// somewhere returns a random place below a directory.
func (p *program) somewhere(dir files.Inode) (_ files.Inode, name string, found node.Attr) {
	for depth := 1; ; depth++ {
		name = strconv.Itoa(p.Rand.IntN(teamWidth))
		found, _ = p.fs.Lookup(background, dir, name)
		if depth == teamDepth || found.Mode&syscall.S_IFMT != syscall.S_IFDIR || p.Chance(250) {
			return dir, name, found
		}
		dir = found.Inode
	}
}

func (p *program) changeTeamTree(top files.Inode) {
	dir, name, found := p.somewhere(top)
	switch n := p.Rand.IntN(100); {
	case found.Inode == 0 && n < 60:
		since := p.tick()
		a, err := p.fs.Mkdir(background, dir, name, 0o777, node.Creator{Umask: 0o077})
		if err == nil && dir == top {
			p.checkACL("an inherited access ACL", &p.team.defaultACL, since, a.AccessACL.WithMode(a.Mode))
			p.checkACL("an inherited default ACL", &p.team.defaultACL, since, a.DefaultACL)
		}
	case found.Inode == 0:
		if h, err := p.fs.CreateFile(background, dir, name, 0o666, node.Creator{}); err == nil {
			_, _ = h.WriteAt(background, []byte(name), 0)
			_ = h.Close(background)
		}
	case n < 75:
		toDir, toName, _ := p.somewhere(top)
		_ = p.fs.Rename(background, dir, name, toDir, toName, false)
	default:
		_ = p.fs.Remove(background, dir, name, found.Mode&syscall.S_IFMT == syscall.S_IFDIR)
	}
}

// checkTeam compares the usage of the quota with the tree in a healed cell, and removes the tree.
func (p *program) checkTeam() {
	since := p.tick()
	list, err := p.fs.DirectoryQuotas(background)
	if err != nil || !p.team.hasQuota.mayHave(uint32(len(list)), since) {
		p.Fail("F-quota: the quotas are %v, %v", list, err)
	}
	for len(list) > 0 && list[0].Counting && !p.Scarce {
		p.pause(time.Second)
		list, _ = p.fs.DirectoryQuotas(background)
	}
	p.removeTree(files.RootInode, visitorName)
	below := p.removeTree(files.RootInode, teamName)
	if len(list) == 0 || list[0].Counting {
		return
	}
	p.Rare("the usage of a directory's quota compared with its tree")
	// The writes of a dead node count until its session has ended.
	if got := quota.Show(list[0].Balance); got.Names != below.Names || got.UsedBytes < below.UsedBytes || got.UsedBytes > below.UsedBytes+maxUncommitted {
		p.Fail("F-quota: the quota counts %+v, and the tree has %+v", got, below)
	}
}

// maxUncommitted is more than the writes below the directory that dead nodes can have reported: one block for each node.
const maxUncommitted = 3 * files.BlockSize

// removeTree removes a name, if it exists, and returns the usage of all that was below it.
func (p *program) removeTree(dir files.Inode, name string) (below quota.Shown) {
	a, err := p.fs.Lookup(background, dir, name)
	isDirectory := a.Mode&syscall.S_IFMT == syscall.S_IFDIR
	if isDirectory {
		var entries []node.Entry
		entries, _, err = p.fs.List(background, a.Inode, "", true)
		for _, e := range entries[min(1, len(entries)):] {
			more := p.removeTree(a.Inode, e.Name)
			below.Names += 1 + more.Names
			below.UsedBytes += e.Blocks*files.BlockSize + uint64(len(e.AccessACL)+len(e.DefaultACL)) + more.UsedBytes
		}
	}
	if err == nil {
		err = p.fs.Remove(background, dir, name, isDirectory)
	}
	if err != nil && err != syscall.ENOENT {
		p.Fail("F-end: %s cannot be removed: %v", name, err)
	}
	return below
}
