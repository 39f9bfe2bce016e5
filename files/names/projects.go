package names

import (
	"maps"
	"slices"
	"syscall"

	"strake/files"
	"strake/files/kv"
	"strake/files/quota"
	"strake/proto/filespb"
)

// project is the quota of a directory. Each inode below that directory is labelled with its ID (labels.go), and package quota
// counts the inodes by their labels. A removed quota leaves its labels behind, and they then mean nothing.
type project struct {
	id           files.Project
	top          files.Inode
	bytes, names uint64 // 0 is no limit
}

func projectKey(id files.Project) string { return pack(projects, uint64(id)) }

func (p project) encode() string { return pack("", uint64(p.top), p.bytes, p.names) }

func projectOf(key, value string) project {
	k, v := keyDecoder(key), decoder{value}
	return project{id: files.Project(k.number()), top: v.inode(), bytes: v.number(), names: v.number()}
}

func (v *View) project(id files.Project) project {
	value, _ := v.tree.Get(projectKey(id))
	return projectOf(projectKey(id), value)
}

func (v *View) projects() (list []project) {
	for key, value := range v.tree.From(projects, "") {
		list = append(list, projectOf(key, value))
	}
	return list
}

// learnLimits passes a row of the table of projects on to the quota counters.
func learnLimits(books *quota.Books, row kv.Entry) {
	if p := projectOf(row.Key, row.Value); row.Deleted {
		books.RemoveProject(p.id)
	} else {
		books.SetProject(p.id, p.bytes, p.names)
	}
}

// setDirectoryQuota sets or removes a quota. A cache makes room by evicting files, so it has none.
func (s *State) setDirectoryQuota(r *filespb.SetDirectoryQuota, reply *filespb.Reply) syscall.Errno {
	dir, errno := s.directory(files.Inode(r.GetInode()))
	switch {
	case errno != 0:
		return errno
	case r.Remove && !dir.hasQuota:
		return syscall.ENODATA
	case r.Remove:
		s.deleteProject(dir.project)
		dir.project, dir.hasQuota = 0, false
		s.putInode(&dir)
		return 0
	case s.Cache || dir.number == files.RootInode:
		return syscall.EPERM
	}
	if !dir.hasQuota {
		if errno := s.addProject(&dir, reply); errno != 0 {
			return errno
		}
	}
	p := s.project(dir.project)
	p.top = dir.number
	if r.Bytes != nil {
		p.bytes = *r.Bytes
	}
	if r.Names != nil {
		p.names = *r.Names
	}
	s.put(projectKey(p.id), p.encode())
	return 0
}

// addProject makes a directory the top of a new project. The caller stores the project. An inode has one label, so quotas cannot be nested.
func (s *State) addProject(dir *inode, reply *filespb.Reply) syscall.Errno {
	others, above := s.projects(), s.projectBelow(dir)
	for _, other := range others {
		if other.id == above || s.mayBeWithin(other.top, dir.number) {
			reply.DirectoryQuotas = s.describeProjects([]project{other})
			return syscall.EXDEV
		}
	}
	switch {
	case len(others) >= files.MaxQuotas:
		return syscall.EMLINK
	case s.IndexFull() || s.NoRoom:
		return syscall.ENOSPC
	}
	dir.project, dir.hasQuota = s.Books.UnusedProject(), true
	s.putInode(dir)
	if s.hasRows(entryPrefix(dir.number)) {
		s.put(unlabelledKey(dir.project, dir.number), "")
	}
	return 0
}

func (s *State) deleteProject(id files.Project) {
	s.delete(projectKey(id))
	for _, row := range s.rows(unlabelledPrefix(id), "", all) {
		s.delete(row.Key)
	}
}

// DirectoryQuotas returns the quotas of directories, with their limits and without their usage.
func (v *View) DirectoryQuotas() []*filespb.DirectoryQuota { return v.describeProjects(v.projects()) }

func (v *View) describeProjects(list []project) (described []*filespb.DirectoryQuota) {
	tops := map[files.Inode]bool{}
	for _, p := range list {
		tops[p.top] = true
	}
	paths := v.pathsOf(slices.Collect(maps.Keys(tops)))
	for _, p := range list {
		described = append(described, &filespb.DirectoryQuota{
			Inode:    uint64(p.top),
			Path:     []byte(paths[p.top]),
			Balance:  &filespb.Balance{Account: quota.ProjectAccount(p.id).Message(), LimitBytes: p.bytes, LimitNames: p.names},
			Counting: v.hasRows(unlabelledPrefix(p.id)),
		})
	}
	return described
}
