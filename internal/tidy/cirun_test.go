package tidy

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"strake/internal/skiptest"
)

// sampleParts is a table for .ci/run with two shares. The part "huge" never fits the target time.
const sampleParts = `
always | gate | main | 1  | always |
beside | gate | idle | 1  | beside |
one    | 1    | main | 1  | one    | a
two    | 2    | idle | 1  | two    | b
huge   | 2    | main | 99 | huge   | b
guest  | all  | main | 1  | guest SEED=@COMMITS@00 |
`

// ciRepository is a git repository with the real .ci/run and sampleParts. It installs nothing.
type ciRepository struct {
	t   *testing.T
	dir string
}

// newCIRepository returns a repository with one commit. Each part prints "ran NAME", and fails if $FAIL names it.
func newCIRepository(t *testing.T) ciRepository {
	for _, tool := range []string{"awk", "bash", "git", "make", "timeout"} {
		if _, err := exec.LookPath(tool); err != nil {
			skiptest.Missing(t, "%v", err)
		}
	}
	t.Parallel()
	r := ciRepository{t, t.TempDir()}
	if err := os.CopyFS(filepath.Join(r.dir, ".ci"), os.DirFS("../../.ci")); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		".ci/parts":      sampleParts,
		".ci/install.sh": `need() { :; }; install_for() { echo "installed $*"; }; install_tools() { :; }`,
		"Makefile":       "always beside one two huge guest:\n\t@echo ran $@; test $@ != \"$$FAIL\"\n",
	} {
		if err := os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	r.expect("git init -q", 0)
	r.commit("first")
	return r
}

func (r ciRepository) commit(file string) {
	r.expect("echo change >>"+file+" && git add . && git -c user.name=n -c user.email=e commit -qm change", 0)
}

// expect runs a script, and checks its exit code and that each pattern matches a whole line of its output.
func (r ciRepository) expect(script string, code int, patterns ...string) (output string) {
	r.t.Helper()
	cmd := exec.Command("bash", "-c", script)
	cmd.Dir, cmd.Env = r.dir, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + r.dir}
	out, _ := cmd.CombinedOutput() // The exit code is checked next.
	if got := cmd.ProcessState.ExitCode(); got != code {
		r.t.Fatalf("%s: exit code %d, want %d\n%s", script, got, code, out)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)^" + pattern + "$").Match(out) {
			r.t.Errorf("%s: no line matches %q\n%s", script, pattern, out)
		}
	}
	return string(out)
}

func TestCIRotatesItsSharesAndAddsWhatChanged(t *testing.T) {
	r := newCIRepository(t)
	plan := r.expect("bash .ci/run plan", 0, "gate and share 2 of 2: always beside two huge", "left out: one guest")
	if strings.Contains(plan, "ran ") || strings.Contains(plan, "installed") {
		t.Errorf("the plan ran something:\n%s", plan)
	}
	r.commit("b")
	r.expect("bash .ci/run", 0, "gate and share 1 of 2: always beside one", "installed always beside one",
		"ran always", "ran beside", "ran one", "ran two", `one +[\d.]+ min  ok`, "left out: huge guest")
	r.expect("git clone -q --depth 1 file://$PWD shallow && bash shallow/.ci/run plan", 0, "gate and share 1 of 2: .*")
}

func TestCIRunsAllPartsOrTheNamedOnes(t *testing.T) {
	r := newCIRepository(t)
	r.expect("bash .ci/run all", 0, "ran huge", "ran guest", "left out: nothing")
	r.expect("bash .ci/run guest two", 0, "installed two guest", "make guest SEED=100", "ran two", "ran guest", "left out: always beside one huge")
	r.expect("bash .ci/run install", 0, "installed always beside one two huge guest", "left out: always beside one two huge guest")
	r.expect("bash .ci/run three", 2, "no such part: three.*")
}

func TestCIFailsWhenAnyPartFailsAndStillRunsTheOthers(t *testing.T) {
	r := newCIRepository(t)
	r.commit("b")
	for _, part := range []string{"always", "beside", "two"} { // in the main lane, in the idle lane, and added for a change
		r.expect("FAIL="+part+" bash .ci/run", 1, "what failed:\n  "+part, part+` +[\d.]+ min  FAILED.*`, "ran one")
	}
}

func TestThePartsOfCINameTargetsAndFoldersThatExist(t *testing.T) {
	table, err := os.ReadFile("../../.ci/parts")
	if err != nil {
		t.Fatal(err)
	}
	makefile, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	row := regexp.MustCompile(`^\w+ *\| (?:gate|all|[1-9]) *\| (?:main|idle) \| \d+ *\| ([\w-]+)[^|]*\|(.*)\n$`)
	for line := range strings.Lines(string(table)) {
		if line == "\n" || line[0] == '#' {
			continue
		}
		columns := row.FindStringSubmatch(line)
		if columns == nil {
			t.Errorf("this line of .ci/parts is not a row of its table: %s", line)
			continue
		}
		if target := columns[1]; !strings.Contains(string(makefile), "\n"+target+":") {
			t.Errorf(".ci/parts names the target %s, which the Makefile lacks", target)
		}
		for folder := range strings.FieldsSeq(columns[2]) {
			if _, err := os.Stat(filepath.Join("..", "..", folder)); err != nil {
				t.Errorf(".ci/parts names a folder that is gone: %v", err)
			}
		}
	}
}
