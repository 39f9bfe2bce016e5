package guest_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/e2e/guest"
	"strake/e2e/testcell"
	"strake/internal/skiptest"
)

var cache = flag.String("guest", "", "the directory that build.sh has filled; without it the tests are skipped")

// scriptTimeout ends a script that hangs. Under emulation most take a few seconds, but the stress
// test takes many minutes on a busy machine.
const scriptTimeout = 15 * time.Minute

// What TestMain has built.
var (
	binary string
	image  guest.Image
)

func TestMain(m *testing.M) {
	flag.Parse()
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func run(m *testing.M) (int, error) {
	if *cache == "" {
		return m.Run(), nil
	}
	if _, err := exec.LookPath("qemu-system-x86_64"); err != nil {
		return 0, fmt.Errorf("%w: install qemu-system-x86", err)
	}
	dir, err := os.MkdirTemp("", "strake-guest-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	if binary, err = testcell.Build(context.Background(), dir); err != nil {
		return 0, err
	}
	if image, err = guest.NewImage(context.Background(), *cache, binary, dir); err != nil {
		return 0, err
	}
	return m.Run(), nil
}

// newCell starts a cell that guests can reach.
func newCell(t *testing.T) *localcell.Cluster {
	t.Helper()
	if *cache == "" {
		skiptest.RunBy(t, "test-kernel")
	}
	return testcell.New(t, localcell.Options{Binary: binary, AdvertiseHost: "localhost"})
}

// build makes a static program for the guests with the go command, whose last argument is the package.
func build(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	cmd := exec.CommandContext(t.Context(), "go", append(args[:len(args)-1:len(args)-1], "-ldflags=-s", "-o", path, args[len(args)-1])...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	return path
}

// strake runs a command on the host.
func strake(t *testing.T, cell *localcell.Cluster, args ...string) {
	t.Helper()
	if r, err := cell.Run(t.Context(), args...); err != nil || r.Code != 0 {
		t.Fatalf("strake %s: %v, exit status %d: %s", strings.Join(args, " "), err, r.Code, r.Stderr)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// codeBlocks returns the blocks of one language on a page of the manual.
func codeBlocks(t *testing.T, page, language string) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile("../../docs/" + page)
	must(t, err)
	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		blocks = append(blocks, match[1])
	}
	return blocks
}

// step is one of several checks that share a machine and build on each other.
type step struct {
	name  string
	short bool // also runs with -short
	run   func(t *testing.T)
}

// runSteps stops at the first failure, which leaves the machine in an unknown state.
func runSteps(t *testing.T, steps ...step) {
	for _, s := range steps {
		if (s.short || !testing.Short()) && !t.Run(s.name, s.run) {
			t.FailNow()
		}
	}
}

// machine is a guest whose scripts use a test's cell.
type machine struct {
	*guest.Machine
	variables string // set at the start of each script
}

// kernelBug matches the kernel's reports of its own faults, which a driver's misuse causes.
var kernelBug = regexp.MustCompile(`(?m)^.*(WARNING: CPU|BUG:|Kernel panic).*$`)

func boot(t *testing.T, cell *localcell.Cluster) *machine {
	return bootAll(t, cell, guest.Options{})[0]
}

// bootAll boots machines that use a cell on the host.
func bootAll(t *testing.T, cell *localcell.Cluster, options ...guest.Options) []*machine {
	t.Helper()
	machines := bootMachines(t, options...)
	for _, m := range machines {
		m.set("STRAKE_CELL", strings.ReplaceAll(cell.Cell, "127.0.0.1", "localhost"))
	}
	return machines
}

// bootMachines boots machines concurrently.
func bootMachines(t *testing.T, options ...guest.Options) (machines []*machine) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), scriptTimeout)
	defer cancel()
	var group errgroup.Group
	for _, o := range options {
		o.Image, o.Log = cmp.Or(o.Image, image), filepath.Join(t.TempDir(), "kernel.log")
		m := &machine{}
		machines = append(machines, m)
		t.Cleanup(func() { m.finish(t, o) })
		group.Go(func() (err error) {
			m.Machine, err = guest.Start(ctx, o)
			return err
		})
	}
	must(t, group.Wait())
	return machines
}

func (m *machine) finish(t *testing.T, o guest.Options) {
	if m.Machine != nil {
		if t.Failed() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			logs, err := m.Run(ctx, "diagnose")
			t.Logf("--- logs of machine %d (%v)\n%s", o.Number, err, logs)
		}
		m.PowerOff()
	}
	log, _ := os.ReadFile(o.Log)
	if at := kernelBug.FindIndex(log); at != nil {
		t.Errorf("the kernel of machine %d reports a bug:\n%s", o.Number, log[at[0]:min(len(log), at[0]+6000)])
	}
	if t.Failed() {
		t.Logf("--- kernel log of machine %d\n%s", o.Number, log[max(0, len(log)-6000):])
	}
}

// set gives all later scripts a variable.
func (m *machine) set(name, value string) {
	m.variables += fmt.Sprintf("export %s='%s'\n", name, value)
}

// sh runs a script that must succeed, and returns its output.
func (m *machine) sh(t *testing.T, script string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), scriptTimeout)
	defer cancel()
	output, err := m.Run(ctx, m.variables+script)
	if err != nil {
		t.Fatalf("%v\n--- script\n%s\n--- output\n%s", err, strings.TrimSpace(script), output)
	}
	return output
}

// script makes a step of one script.
func (m *machine) script(script string) func(*testing.T) {
	return func(t *testing.T) { m.sh(t, script) }
}

// fioWrites is how many writes each job of check_fio makes.
func fioWrites() string {
	if testing.Short() {
		return "64"
	}
	return "250"
}

// awaitLeaseExpiry waits until the cell has ended the session of a volume's writer.
func awaitLeaseExpiry(t *testing.T, cell *localcell.Cluster, volume string) {
	t.Helper()
	c, err := cell.Dial(t.Context())
	must(t, err)
	defer c.Close()
	must(t, cell.WaitStatus(t.Context(), "without a writer of "+volume, func(client.CellStatus) bool {
		info, err := c.Volume(t.Context(), volume)
		return err == nil && info.Holder == ""
	}))
}
