package slurm

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"strake/internal/skiptest"
	"strake/node/export/attach"
)

var strake = flag.String("strake", "", "the strake binary; without it, the tests are skipped")

// isolated is set in the environment once the test runs in its namespaces.
const isolated = "STRAKE_TEST_SLURM_ISOLATED"

// isolate makes the namespaces look like a machine on which strake is installed, and then runs
// its arguments. As the first process, the shell also reaps orphans.
const isolate = `set -e
hostname head
ip link set lo up
ip addr add 127.0.0.2/8 dev lo # getaddrinfo wants an address besides 127.0.0.1
mount -t tmpfs -o mode=755 test /run
mkdir -m 755 /run/usr /run/test /run/strake /run/strake-agent /run/munge
mkdir -m 1777 /run/tmp /run/test/out
cp -a /etc /run/etc
mount --bind /run/etc /etc
rm -rf /etc/slurm /etc/strake /etc/hosts /etc/resolv.conf
echo 127.0.0.1 localhost head >/etc/hosts
(cd ../.. && deploy/package/install.sh "$0" /run/munge /usr/local /run/usr)
mount --bind /run/usr/usr/local/bin /usr/local/bin
mkdir -m 755 /etc/slurm /etc/strake
cp /run/usr/usr/local/share/strake/slurm/* /etc/slurm
ln -s strake-job-submit.lua /etc/slurm/job_submit.lua
TMPDIR=/run/tmp "$@"
exit`

func TestMain(m *testing.M) {
	flag.Parse()
	if *strake == "" || os.Getenv(isolated) != "" {
		os.Exit(m.Run())
	}
	if err := requirements(); err != nil {
		fmt.Println("NOT CHECKED:", err)
		if skiptest.Strict() {
			os.Exit(1)
		}
		return
	}
	cmd := exec.Command("unshare", slices.Concat([]string{"--net", "--mount", "--uts", "--pid", "--mount-proc", "--kill-child", "sh", "-c", isolate, *strake}, os.Args)...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return foreign.MatchString(v) })
	cmd.Env, cmd.Stdout, cmd.Stderr = append(cmd.Env, isolated+"=1"), os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Run(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// foreign matches variables that could lead to another cell or another Slurm.
var foreign = regexp.MustCompile(`^(STRAKE|SLURM|SBATCH|SQUEUE|AWS)_`)

func requirements() error {
	for _, program := range []string{"slurmctld", "slurmd", "sbatch", "munged", "mkfs.ext4", "ip", "useradd", "lua5.1", "strace"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%w: install slurmctld, slurmd, slurm-client, munge, lua5.1, strace, e2fsprogs and iproute2", err)
		}
	}
	_, err := attach.Local(nil).Driver("loop")
	return err
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// await polls. Its limit only turns a hang into a message.
func await(t testing.TB, what string, look func() (state string, ok bool)) {
	t.Helper()
	for deadline := time.Now().Add(*patience); ; time.Sleep(100 * time.Millisecond) {
		if state, ok := look(); ok {
			return
		} else if time.Now().After(deadline) {
			t.Fatalf("gave up waiting until %s: %s", what, state)
		}
	}
}

var patience = flag.Duration("patience", 4*time.Minute, "how long to wait for any one condition")

// showSite prints the unfinished jobs, and what each process waits for.
const showSite = `squeue --Format=JobID:8,State,Reason:100,BurstBufferState,Admin_Comment:100; ps -e --forest -o pid,stat,wchan:20,args`

// try runs a program, and returns its output without the last line feed.
// If the program hangs, the error shows the state of the site.
func try(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), *patience)
	defer cancel()
	var state []byte
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.WaitDelay = outDir, *patience
	cmd.Cancel = func() error {
		state, _ = exec.Command("sh", "-c", showSite).CombinedOutput()
		return cmd.Process.Kill()
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%q: %w\n%s%s", args, err, out, state)
	}
	return strings.TrimSpace(string(out)), err
}

func run(t testing.TB, args ...string) string {
	t.Helper()
	out, err := try(args...)
	check(t, err)
	return out
}

// as returns the command line that runs a program as a user.
func as(user string, args ...string) []string {
	return append([]string{"setpriv", "--reuid", user, "--regid", user, "--init-groups", "--"}, args...)
}

func wantText(t testing.TB, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("want %q in:\n%s", part, got)
		}
	}
}
