package filesystems

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"strake/client"
	"strake/e2e/inprocess"
	"strake/files/acl"
	"strake/files/node"
	"strake/files/paths"
	"strake/internal/layout"
	"strake/internal/skiptest"
	"strake/internal/task"
)

var aclSeeds = flag.Int("acl.seeds", 1, "number of random histories in which ACLs are compared with a local file system")

// account is a thread that makes system calls as one user.
type account struct {
	paths.User
	calls chan func()
}

func logIn(t *testing.T, u paths.User) account {
	a := account{u, make(chan func())}
	t.Cleanup(func() { close(a.calls) })
	go func() {
		runtime.LockOSThread() // The thread ends with the goroutine.
		for call := range a.calls {
			call()
		}
	}()
	must(t, a.do(func() error {
		raw := func(trap uintptr, id uint32) error {
			if _, _, errno := unix.RawSyscall(trap, uintptr(id), uintptr(id), uintptr(id)); errno != 0 {
				return errno
			}
			return nil
		}
		var groups []int
		for _, group := range u.Groups {
			groups = append(groups, int(group))
		}
		err := unix.Unshare(unix.CLONE_FS)
		unix.Umask(int(u.Umask))
		return errors.Join(err, unix.Setgroups(groups), raw(unix.SYS_SETRESGID, u.GID), raw(unix.SYS_SETRESUID, u.UID))
	}))
	return a
}

func (a account) do(call func() error) error {
	result := make(chan error)
	a.calls <- func() { result <- call() }
	return <-result
}

// aclRig has two mounts of a file system, a node without a mount, and a local directory as the reference.
type aclRig struct {
	mounts [2]string
	local  string
	fs     *node.FS
}

func newACLRig(t *testing.T, cacheNames time.Duration) aclRig {
	if os.Getuid() != 0 {
		skiptest.Missing(t, "it needs root")
	}
	needFUSE(t)
	c, dir := inprocess.Start(t, inprocess.Options{Chunkds: 3, Direct: true}), t.TempDir()
	r := aclRig{mounts: [2]string{dir + "/a", dir + "/b"}, local: dir + "/local"}
	must(t, errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o755), os.Mkdir(r.local, 0o755)))
	if unix.Removexattr(r.local, acl.DefaultName) == unix.ENOTSUP {
		skiptest.Missing(t, "the temporary directory has no ACLs")
	}
	_, err := c.Dial().CreateFileSystem(t.Context(), "fs", client.FileSystemOptions{Size: 1 << 30})
	must(t, err)
	mountTwice(t, c, dir, cacheNames)
	r.fs, err = node.Open(t.Context(), node.Config{RT: task.Real, Log: quiet, Cell: c.Dial().Internal().Files(), Name: layout.VolumeName{Volume: "fs"}})
	must(t, err)
	t.Cleanup(func() { must(t, r.fs.Close(context.Background())) })
	return r
}

// randomACL prefers many rights, so that most calls are allowed.
func randomACL(r *rand.Rand) acl.ACL {
	var entries []acl.Entry
	add := func(tag acl.Tag, id uint32) {
		entries = append(entries, acl.Entry{Tag: tag, ID: id, Rights: min(7, r.Uint32N(14))})
	}
	addSome := func(tag acl.Tag, first uint32) {
		for i := range uint32(3) {
			if r.IntN(3) == 0 {
				add(tag, first+i)
			}
		}
	}
	add(acl.Owner, 0)
	addSome(acl.NamedUser, ada)
	add(acl.OwningGroup, 0)
	addSome(acl.NamedGroup, team)
	if len(entries) > 2 || r.IntN(2) == 0 {
		add(acl.Mask, 0)
	}
	add(acl.Others, 0)
	return acl.New(entries...)
}

// fileCall is one operation on a path, as a system call and, where there is one, as the call of a node without a mount.
type fileCall struct {
	text   string
	system func(path string) error
	direct func(ctx context.Context, w paths.Walker, path string) error
}

func openCall(flags int, mode uint32) fileCall {
	return fileCall{fmt.Sprintf("open %#o %#o", flags, mode), func(path string) error {
		fd, err := unix.Open(path, flags|unix.O_CLOEXEC, mode)
		if err == nil {
			err = unix.Close(fd)
		}
		return err
	}, func(ctx context.Context, w paths.Walker, path string) error {
		h, err := w.Open(ctx, path, flags, mode)
		if err == nil {
			err = h.Close(ctx)
		}
		return err
	}}
}

// randomCall returns a call for a directory or for a file. Their names differ, so no call fails for the kind of a name.
func randomCall(r *rand.Rand, ofDirectory bool) fileCall {
	mode, list := r.Uint32N(0o1000)|r.Uint32N(0o1000)|r.Uint32N(0o1000), randomACL(r)
	name := []string{acl.AccessName, acl.DefaultName}[r.IntN(2)]
	switch n := r.IntN(20); {
	case n < 4:
		return fileCall{fmt.Sprintf("set %s %q", name, list), func(path string) error { return unix.Setxattr(path, name, []byte(list), 0) }, nil}
	case n < 5:
		return fileCall{"remove " + name, func(path string) error { return unix.Removexattr(path, name) }, nil}
	case n < 7:
		mode |= r.Uint32N(8) << 9
		return fileCall{fmt.Sprintf("chmod %#o", mode), func(path string) error { return unix.Chmod(path, mode) }, nil}
	case n < 8:
		group := team + r.IntN(3)
		return fileCall{fmt.Sprint("chgrp ", group), func(path string) error { return unix.Chown(path, -1, group) }, nil}
	case n < 9:
		remove := map[bool]func(string) error{false: unix.Unlink, true: unix.Rmdir}[ofDirectory]
		return fileCall{"remove", remove, func(ctx context.Context, w paths.Walker, path string) error { return w.Remove(ctx, path) }}
	case n < 10: // It moves the name up by one level.
		to := func(path string) string {
			return filepath.Join(filepath.Dir(filepath.Dir(path)), filepath.Base(path)+"-moved")
		}
		return fileCall{"rename", func(path string) error { return unix.Rename(path, to(path)) },
			func(ctx context.Context, w paths.Walker, path string) error { return w.Rename(ctx, path, to(path)) }}
	case n < 12:
		return fileCall{fmt.Sprint("access ", mode&7), func(path string) error { return unix.Faccessat2(unix.AT_FDCWD, path, mode&7, unix.AT_EACCESS) }, nil}
	case ofDirectory:
		return fileCall{fmt.Sprintf("mkdir %#o", mode), func(path string) error { return unix.Mkdir(path, mode) },
			func(ctx context.Context, w paths.Walker, path string) error { return w.Mkdir(ctx, path, mode) }}
	case n < 15:
		return openCall(os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	}
	return openCall(r.IntN(3), 0)
}

// protectionOf describes all that decides the rights to a path.
func protectionOf(path string) string {
	var st unix.Stat_t
	text := fmt.Sprintf("%v: %#o %d:%d", unix.Stat(path, &st), st.Mode, st.Uid, st.Gid)
	value := make([]byte, 4096)
	for _, name := range []string{acl.AccessName, acl.DefaultName} {
		n, err := unix.Getxattr(path, name, value)
		text += fmt.Sprintf(" %q %v", acl.ACL(value[:max(0, n)]), err)
	}
	n, _ := unix.Listxattr(path, value)
	return fmt.Sprint(text, " ", n)
}

func TestUsersGetTheSameAnswersOnEveryNodeAsOnALocalFileSystem(t *testing.T) {
	rig := newACLRig(t, 0)
	accounts := []account{
		logIn(t, paths.User{Umask: 0o022}),
		logIn(t, paths.User{UID: ada, GID: team, Umask: 0o022}),
		logIn(t, paths.User{UID: bob, GID: team + 1, Groups: []uint32{team}, Umask: 0o077}),
		logIn(t, paths.User{UID: bob + 1, GID: team + 2, Groups: []uint32{team + 1}, Umask: 0o002}),
	}
	for seed := range uint64(*aclSeeds) {
		r, top := rand.New(rand.NewPCG(seed, 0)), fmt.Sprint("/", seed, "/top")
		for _, root := range []string{rig.local, rig.mounts[0]} {
			must(t, errors.Join(os.MkdirAll(root+top, 0o755), os.Chmod(root+top, 0o777)))
		}
		results := map[error]int{}
		for step := range 600 {
			user, ofDirectory := accounts[r.IntN(len(accounts))], r.IntN(2) == 0
			path := top + []string{"", "/d0", "/d1", "/d0/d0"}[r.IntN(4)] + map[bool]string{false: "/f", true: "/d"}[ofDirectory] + fmt.Sprint(r.IntN(2))
			call, way := randomCall(r, ofDirectory), r.IntN(3)
			if info, err := os.Stat(rig.local + path); err == nil && !ofDirectory && info.Mode()&(os.ModeSetuid|os.ModeSetgid) != 0 {
				call.direct = nil // Without a mount, these bits are cleared by the open, and not by the first write.
			}
			want := user.do(func() error { return call.system(rig.local + path) })
			var got error
			if way == 2 && call.direct != nil {
				got = call.direct(t.Context(), paths.Walker{FS: rig.fs, User: user.User}, path)
			} else {
				got = user.do(func() error { return call.system(rig.mounts[way%2] + path) })
			}
			has, shouldHave := protectionOf(rig.mounts[r.IntN(2)]+path), protectionOf(rig.local+path)
			if got != want || has != shouldHave {
				t.Fatalf("seed %d, step %d: user %d calls %s on %s in way %d, and gets %v, want %v\nit has  %s\ninstead of %s",
					seed, step, user.UID, call.text, path, way, got, want, has, shouldHave)
			}
			results[got]++
		}
		if results[nil] < 100 || results[syscall.EACCES] < 20 {
			t.Errorf("seed %d has too few calls of some kind: %v", seed, results)
		}
	}
}

func TestProgramsCopyACLsInAndOut(t *testing.T) {
	for _, program := range []string{"setfacl", "rsync"} {
		if _, err := exec.LookPath(program); err != nil {
			skiptest.Missing(t, "it needs "+program)
		}
	}
	rig := newACLRig(t, 0)
	const script = `set -euxo pipefail; cd "$0"; A=$1 B=$2
		mkdir -p tree/team; echo private > tree/secret; echo plain > tree/team/plain; chmod 600 tree/secret
		setfacl -m u:1001:r tree/secret; setfacl -m g:2000:rwx -dm g:2000:rwx tree/team
		acls() { (cd $1; find . | sort | xargs getfacl -n); }
		acls tree > want
		mkdir $A/inheriting; setfacl -dm u:1002:rwx $A/inheriting
		for to in . inheriting; do
			cp -a tree $A/$to/cp; rsync -aA tree/ $A/$to/rsync; cp -a tree moved; mv moved $A/$to/mv
			for copy in cp rsync mv; do acls $B/$to/$copy | diff want -; done
		done
		tar c --acls tree | tar x --acls -C $A; tar c --acls -C $B tree | tar x --acls --one-top-level=back; acls back/tree | diff want -
		reads() { setpriv --reuid $1 --regid 0 --clear-groups cat $B/mv/secret; }
		reads 1001; if reads 1002; then exit 1; fi
		setfacl -x u:1001 $A/mv/secret; if reads 1001; then exit 1; fi`
	if out, err := exec.Command("bash", "-c", script, rig.local, rig.mounts[0], rig.mounts[1]).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// The kernel keeps an inode's ACL through the lookup of a name that it does not hold yet.
func TestARevokedACLDoesNotApplyThroughAnotherHardLink(t *testing.T) {
	rig, user := newACLRig(t, 0), logIn(t, paths.User{UID: ada, GID: team})
	a, b := rig.mounts[0], rig.mounts[1]
	sharedWith := func(uid uint32) []byte {
		return []byte(acl.New(acl.Entry{Tag: acl.Owner, Rights: 6}, acl.Entry{Tag: acl.NamedUser, ID: uid, Rights: 4},
			acl.Entry{Tag: acl.OwningGroup}, acl.Entry{Tag: acl.Mask, Rights: 4}, acl.Entry{Tag: acl.Others}))
	}
	must(t, errors.Join(os.WriteFile(a+"/first", nil, 0o600), os.Link(a+"/first", a+"/second"), unix.Setxattr(a+"/first", acl.AccessName, sharedWith(ada), 0)))
	must(t, user.do(func() error { return unix.Access(b+"/first", unix.R_OK) }))
	must(t, unix.Setxattr(a+"/first", acl.AccessName, sharedWith(bob), 0))
	fails(t, user.do(func() error { return unix.Access(b+"/second", unix.R_OK) }), syscall.EACCES)
}

func TestAnOpenThroughCachedNamesMeetsADirectorysNewRights(t *testing.T) {
	rig, user := newACLRig(t, time.Hour), logIn(t, paths.User{UID: ada, GID: team})
	for i := range 5 { // Each round may be saved by a notice that comes in time.
		a, b := fmt.Sprint(rig.mounts[0], "/", i), fmt.Sprint(rig.mounts[1], "/", i)
		open := func() error { return openCall(os.O_RDONLY, 0).system(b + "/file") }
		must(t, errors.Join(os.Mkdir(a, 0o755), os.WriteFile(a+"/file", nil, 0o644), user.do(open), user.do(open)))
		must(t, os.Chmod(a, 0o700))
		fails(t, user.do(open), syscall.EACCES)
	}
}
