package bench_test

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"strake/ctl/bench/localcell"
	"strake/e2e/testcell"
	"strake/internal/skiptest"
)

func TestATemporaryCellWithTLSRefusesOthersAndLeavesNoKeys(t *testing.T) {
	skiptest.Long(t, "starts a cell of processes")
	binary, err := testcell.Build(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), binary, "bench", "--tls", "--case", "seqread-4m", "--size", "16MiB", "--chunkds", "3", "--seconds", "1", "--repeat", "100")
	cmd.Env = append(os.Environ(), "TMPDIR="+dir)
	progress, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	awaitFirstFigure(t, progress)

	r, err := localcell.Command(t.Context(), binary, "status", "--cell", temporaryCellAddress(t, dir), "--credentials", "none")
	if err != nil || r.Code == 0 || !strings.Contains(r.Stderr, "requires a certificate") {
		t.Errorf("a client without credentials got %+v, %v", r, err)
	}

	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait() // An interrupted benchmark fails.
	if left, _ := os.ReadDir(dir); len(left) != 0 {
		t.Errorf("%v is left behind", left)
	}
}

func awaitFirstFigure(t *testing.T, progress io.Reader) {
	for lines := bufio.NewScanner(progress); lines.Scan(); {
		t.Log(lines.Text())
		if strings.Contains(lines.Text(), "MiB/s") {
			return
		}
	}
	t.Fatal("the benchmark has measured nothing")
}

// temporaryCellAddress reads the address from the log of the one cell below dir.
func temporaryCellAddress(t *testing.T, dir string) string {
	logs, err := filepath.Glob(filepath.Join(dir, "*", "meta-1.log"))
	if err != nil || len(logs) != 1 {
		t.Fatalf("the logs of metadata servers are %q: %v", logs, err)
	}
	log, err := os.ReadFile(logs[0])
	address := regexp.MustCompile(`127\.0\.0\.1:\d+`).Find(log)
	if address == nil {
		t.Fatalf("the log has no address: %s, %v", log, err)
	}
	return string(address)
}
