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
	// sharesFiles says that a file below it also had a name in another project, which counts it.
	sharesFiles bool
}

func projectKey(id files.Project) string { return pack(projects, uint64(id)) }

func (p project) encode() string {
	value := pack("", uint64(p.top), p.bytes, p.names)
	if p.sharesFiles {
		return pack(value, 1)
	}
	return value
}

func projectOf(key, value string) project {
	k, v := keyDecoder(key), decoder{value}
	return project{id: files.Project(k.number()), top: v.inode(), bytes: v.number(), names: v.number(), sharesFiles: v.number() != 0}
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
	s.beginWalk(dir)
	return 0
}

// beginWalk gives the top directory of a project an ID that no inode has, and queues it. The caller stores the project.
func (s *State) beginWalk(top *inode) {
	top.project, top.hasQuota = s.Books.UnusedProject(), true
	s.putInode(top)
	if s.hasRows(entryPrefix(top.number)) {
		s.put(unlabelledKey(top.project, top.number), "")
	}
}

// recountSharers ends a transaction that has deleted a project, whose files may have names in others. A walk cannot
// tell which of those it has visited, unless they get new labels.
func (s *State) recountSharers() {
	for _, p := range s.projects() {
		if top, errno := s.inode(p.top); p.sharesFiles && errno == 0 {
			s.deleteProject(p.id)
			s.beginWalk(&top)
			p.id, p.sharesFiles = top.project, false
			s.put(projectKey(p.id), p.encode())
		}
	}
}

func (s *State) deleteProject(id files.Project) {
	s.deletedProject = true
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
