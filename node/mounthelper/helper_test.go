package mounthelper

import (
	"errors"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestOptionsBecomeFlagsOrAreRefused(t *testing.T) {
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"-n -t fuse.strake -o defaults,_netdev,nofail,noauto,user,noatime,x-systemd.automount,X-mount.mkdir,", 0, "mount --source=runs -- runs /mnt\n"},
		{"-o ro,noexec -o allow_other=false", 0, " --read-only --noexec --allow-other=false -- "},
		{`-o cell="a:1,b:2",subdir=a_b=c,user=7:8`, 0, " --cell=a:1,b:2 --subdir=a_b=c --user=7:8 -- "},
		{"-s -o hard", 0, "hard is ignored"},
		{"-o foreground", 1, `unknown option "foreground"`},
		{"-o cell=a:1,b:2", 1, "quote a value with commas"},
		{`-o cell="a`, 1, "not closed"},
		{"-s -o subdir=", 1, "needs a value"},
		{"-s -o remount,ro", 1, "cannot change"},
		{"-o mount-timeout=5", 1, "such as 30s"},
		{"-N 1", 1, synopsis},
		{"--help", 0, "Usage: " + synopsis},
		{"third", 1, synopsis},
	} {
		var out strings.Builder
		code := Main(strings.Fields("runs /mnt -fv "+c.args), &out, &out)
		if code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: got exit %d and %q, want %d and %q", c.args, code, &out, c.code, c.want)
		}
	}
}

func TestAPathBecomesANameOnlyIfNoOtherNameLeadsThere(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := errors.Join(os.MkdirAll("home/below", 0o700), os.Mkdir("scratch", 0o700), os.Symlink("scratch", "runs")); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{"/home": "home", "/home/below": "", "/scratch": ""} {
		if got, err := originalSource(dir + path); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q and %v, want %q", path, got, err, want)
		}
	}
}

func TestAMountAtBootGetsItsUsersHome(t *testing.T) {
	t.Setenv("HOME", "")
	want := "HOME="
	if account, err := user.LookupId(strconv.Itoa(os.Geteuid())); err == nil {
		want += account.HomeDir
	}
	if !slices.Contains(environment(), want) {
		t.Errorf("the environment lacks %s", want)
	}
}
