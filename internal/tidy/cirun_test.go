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

// sampleParts is a table for .ci/run. The part "huge" never fits into an hour.
const sampleParts = `
always | gate    | 1  | always | .
one    | changed | 0  | one    | a
two    | changed | 0  | two    | b
huge   | changed | 99 | huge   | c
guest  | release | 1  | guest  | a
`

// In sampleMakefile each part prints "ran NAME". It fails if $FAIL names it. If $HANG names it,
// it writes to the file $STARTED and never ends.
const sampleMakefile = `
always one two huge guest:
	@echo ran $@; test $@ != "$$FAIL"
	@if test $@ = "$$HANG"; then echo >"$${STARTED:-/dev/null}"; tail -f /dev/null; fi
race-packages:
	@echo p q
race:
	@$${RACE_TEST:-echo ran race} ./$(ONLY)
`

// ciRepository is a git repository with the real .ci/run and sampleParts. It installs nothing.
type ciRepository struct {
	t         *testing.T
	dir, home string
}

// newCIRepository returns a repository in which no part's inputs have changed since its release.
func newCIRepository(t *testing.T) ciRepository {
	for _, tool := range []string{"awk", "bash", "git", "make", "timeout"} {
		if _, err := exec.LookPath(tool); err != nil {
			skiptest.Missing(t, "%v", err)
		}
	}
	t.Parallel()
	r := ciRepository{t, t.TempDir(), t.TempDir()}
	if err := os.CopyFS(filepath.Join(r.dir, ".ci"), os.DirFS("../../.ci")); err != nil {
		t.Fatal(err)
	}
	r.expect("git init -q && git config user.name n && git config user.email e && mkdir -p e2e/release p/below q", 0)
	r.write(".ci/parts", sampleParts)
	r.write(".ci/install.sh", `install_go() { :; }; install_tools() { echo "installed $1"; }`)
	r.write("Makefile", sampleMakefile)
	r.commit("a", "b", "c", "p/file", "q/file")
	r.release()
	return r
}

func (r ciRepository) write(name, text string) {
	if err := os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o644); err != nil {
		r.t.Fatal(err)
	}
}

// commit changes the given files, if any, and makes a commit.
func (r ciRepository) commit(files ...string) {
	r.expect("echo change | tee -a "+strings.Join(files, " ")+" && git add . && git commit --allow-empty -qm change", 0)
}

// release makes the current commit the latest release.
func (r ciRepository) release() {
	r.expect("git rev-parse HEAD >>e2e/release/release.go", 0)
	r.commit()
}

// expect runs a script, and checks its exit code and that each pattern matches a whole line of its output.
func (r ciRepository) expect(script string, code int, patterns ...string) {
	r.t.Helper()
	cmd := exec.Command("bash", "-c", script)
	cmd.Dir, cmd.Env = r.dir, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + r.home}
	out, _ := cmd.CombinedOutput() // The exit code is checked next.
	if got := cmd.ProcessState.ExitCode(); got != code {
		r.t.Fatalf("%s: exit code %d, want %d\n%s", script, got, code, out)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)^" + pattern + "$").Match(out) {
			r.t.Errorf("%s: no line matches %q\n%s", script, pattern, out)
		}
	}
}

func TestCIRunsWhatHasChangedSinceTheReleaseOrItsLastPass(t *testing.T) {
	r := newCIRepository(t)
	r.expect("bash .ci/run plan", 0, "in this order: always")
	r.commit("a", "c", "p/below/file")
	r.expect("bash .ci/run", 0, "in this order: always race/p one huge", "installed one", "ran one", "ran race ./p",
		`left out as unchanged .*: two race/\* \(1\)`, "left to '.ci/run all': guest", ".* still due: huge", "parts: 3 passed, 0 failed, 1 skipped")
	r.commit()
	r.expect("git clone -q --depth 1 file://$PWD ~/fresh && bash ~/fresh/.ci/run plan", 0, "in this order: always huge")
	r.write("q/uncommitted", "")
	r.expect("bash .ci/run plan", 0, "in this order: always race/q huge")
	r.expect("git status --short", 0, `\?\? q/uncommitted`)
}

func TestCIStartsWithFailuresThenRacesThenTheLongestWait(t *testing.T) {
	r := newCIRepository(t)
	r.expect("bash .ci/run one two && touch -d yesterday ~/.cache/strake-ci/records/*/two", 0)
	r.commit("a", "b", "q/file")
	r.expect("FAIL=one bash .ci/run", 1, "in this order: always race/q two one", "what failed:\n  one")
	r.commit("b", "q/file")
	r.expect("FAIL=always bash .ci/run", 1, "in this order: always one race/q two", "parts: 3 passed, 1 failed, 0 skipped")
}

func TestCIStaysRedAfterAPlantedRaceAndAnEmptyCommit(t *testing.T) {
	skiptest.Long(t, "compiles with the race detector")
	if _, err := exec.LookPath("gcc"); err != nil {
		skiptest.Missing(t, "%v", err)
	}
	const racy = `package p
import "testing"
func TestCount(t *testing.T) {
	count, done := 0, make(chan bool)
	go func() { count++; close(done) }()
	count++; <-done
}`
	cache, err := exec.Command("go", "env", "GOCACHE").Output()
	if err != nil {
		t.Fatal(err)
	}
	run := "GOCACHE='" + strings.TrimSpace(string(cache)) + "' RACE_TEST='go test -vet=off -trimpath -race' bash .ci/run"
	r := newCIRepository(t)
	r.expect("go telemetry off && go mod init sample", 0)
	r.write("p/p_test.go", racy)
	for range 2 {
		r.commit()
		r.expect(run, 1, "what failed:\n  race/p", " +WARNING: DATA RACE")
	}
	r.expect("STRAKE_CI_RECORDS=~/none "+run, 1, "what failed:\n  race/p")
	r.write("p/p_test.go", strings.Replace(racy, "count++; <-done", "<-done; count++", 1))
	r.expect(run, 0, ".* ok +race/p")
}

func TestCIEndsAtItsTimeLimit(t *testing.T) {
	r := newCIRepository(t)
	r.expect("STRAKE_CI_SECONDS=2 HANG=always bash .ci/run", 1, " +The time ran out .*")
	r.expect("sed -i /gate/d .ci/parts", 0)
	r.commit("a", "b")
	const run = "STRAKE_CI_SECONDS=2 HANG=one bash .ci/run"
	r.expect(run, 0, ".* still due: one two")
	r.expect("FAIL=one bash .ci/run", 1)
	r.commit()
	r.expect(run, 1, " +It has failed with the same inputs.*")
}

func TestCIResumesTheCheckOfARelease(t *testing.T) {
	r := newCIRepository(t)
	r.expect("mkfifo ~/started; STARTED=~/started HANG=two bash .ci/run all & read <~/started; kill $!; wait $!", 130,
		"in this order: always race/p race/q one two huge guest")
	r.expect("bash .ci/run all", 0, "in this order: two huge guest", "ran huge", "ran guest")
	r.expect("bash .ci/run all", 0, "in this order: nothing")
	r.commit("b")
	r.expect("bash .ci/run all", 0, "in this order: always two")
	r.release()
	r.expect("bash .ci/run all", 0, "parts: 7 passed, 0 failed, 0 skipped")
}

func TestCISaysInItsLastLineThatPartsAreDue(t *testing.T) {
	r := newCIRepository(t)
	r.commit("a", "c")
	r.expect("bash .ci/run gate | tail -1", 0, "This run is not complete. Parts that are still due: 3. .*")
	r.expect("bash .ci/run | tail -1", 0, "This run is not complete. Parts that are still due: 2. .*")
	r.expect("bash .ci/run all | tail -1", 0, "parts: .* 0 failed, 0 skipped")
}

func TestCIRunsTheNamedParts(t *testing.T) {
	r := newCIRepository(t)
	r.commit("a")
	r.expect("bash .ci/run gate", 0, "in this order: always")
	r.expect("bash .ci/run guest race always", 0, "in this order: guest race/p race/q always", "ran always")
	r.expect("bash .ci/run install", 0, "installed always", "installed guest")
	r.expect("bash .ci/run three", 2, "no such part: three.*")
}

func TestThePartsOfCIAgreeWithTheMakefileAndTheTree(t *testing.T) {
	table, err := os.ReadFile("../../.ci/parts")
	if err != nil {
		t.Fatal(err)
	}
	texts, makefile := loadTree(t).texts, ""
	for _, name := range makefiles {
		makefile += texts[name]
	}
	_, tests, _ := strings.Cut(makefile, "##@ Develop")
	tests, _, found := strings.Cut(tests, "##@ Measure")
	if !found {
		t.Fatal("the Makefile lacks the headings between which its tests are")
	}
	for _, match := range regexp.MustCompile(`(?m)^([\w-]+):.* ## `).FindAllStringSubmatch(tests, -1) {
		target := match[1]
		if !regexp.MustCompile(`\d +\| ` + target + ` |#   ` + target + `: `).Match(table) {
			t.Errorf(".ci/parts neither runs the target %s nor says why not", target)
		}
	}
	row := regexp.MustCompile(`^[\w/]+ +\| (?:gate|changed|release) *\| \d+ *\| ([\w-]+)[^|]*\| (.+)\n$`)
	for line := range strings.Lines(string(table)) {
		if line == "\n" || line[0] == '#' {
			continue
		}
		columns := row.FindStringSubmatch(line)
		if columns == nil {
			t.Errorf("this line of .ci/parts is not a row of its table: %s", line)
			continue
		}
		if target := columns[1]; !strings.Contains(makefile, "\n"+target+":") {
			t.Errorf(".ci/parts names the target %s, which the Makefile lacks", target)
		}
		for folder := range strings.FieldsSeq(strings.TrimPrefix(columns[2], "PRODUCT")) {
			if _, err := os.Stat(filepath.Join("..", "..", folder)); err != nil {
				t.Errorf(".ci/parts names a folder that is gone: %v", err)
			}
		}
	}
}
