package mount

import "testing"

func TestAGrantedLockShowsAllOfTheFileAsItIsNow(t *testing.T) {
	const opened = `
write("a/f", "old"); fd = os.open("b/f", os.O_RDWR)
def lock(): fcntl.flock(fd, fcntl.LOCK_EX)
`
	const delegated = "lock(); fcntl.flock(fd, fcntl.LOCK_UN)\n"
	const cached = "m = mmap.mmap(fd, 0); m[:]; os.fstat(fd); os.listxattr(fd)\n"
	scripts := map[string]string{}
	for state, before := range map[string]string{
		"the first lock":            "",
		"a lock under a delegation": delegated,
		"a lock of the last writer": delegated + "os.write(fd, b'old'); os.fsync(fd)\n",
	} {
		for change, script := range map[string]string{
			"a write":               `write("a/f", "newer"); lock(); check((m[:], os.pread(fd, 9, 0)), (b"new", b"newer"))`,
			"a mode":                `os.chmod("a/f", 0o600); lock(); check(os.fstat(fd).st_mode & 0o777, 0o600)`,
			"a link":                `os.link("a/f", "a/g"); lock(); check(os.fstat(fd).st_nlink, 2)`,
			"a removal":             `os.remove("a/f"); lock(); check(os.fstat(fd).st_nlink, 0)`,
			"an extended attribute": `os.setxattr("a/f", "user.a", b"1"); lock(); check(os.listxattr(fd), ["user.a"])`,
		} {
			scripts[state+" after "+change] = opened + before + cached + script
		}
	}
	scripts["a lock of the only writer after a removal"] = `
fd = os.open("b/f", os.O_RDWR | os.O_CREAT); os.fstat(fd); os.remove("a/f")
fcntl.flock(fd, fcntl.LOCK_EX); check(os.fstat(fd).st_nlink, 0)`
	runScripts(t, scripts)
}
