package scaleout

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/e2e/hardware"
	"strake/internal/skiptest"
)

// TestReportOfProcesses measures the cell that links.sh has started, with the cases of TestReport.
func TestReportOfProcesses(t *testing.T) {
	servers, err := strconv.Atoi(os.Getenv("STRAKE_SHAPED_SERVERS"))
	if err != nil {
		skiptest.RunBy(t, "bench-scale")
	}
	b := &bench{t: t, machines: slowLinks(servers, 100*hardware.Mbit)}
	b.node, b.sentByServers = b.dialProcesses, b.receivedBySwitch
	b.awaitServers()
	fmt.Printf("\nReal processes: %d servers with 100 Mbit/s each, and devices in memory\n", servers)
	size := *streamMiB * mib / 4
	b.report(size, 6, size/8)
	if wanted("mount") {
		b.reportMount(size)
	}
}

func (b *bench) dialProcesses() *client.Cell {
	cell, err := client.Dial(b.t.Context(), client.Config{Addresses: os.Getenv("STRAKE_CELL"), WaitForServers: true})
	b.must(err)
	b.t.Cleanup(func() { _ = cell.Close() }) // A case may have closed it.
	return cell
}

func (b *bench) awaitServers() {
	for admin := b.node(); ; time.Sleep(100 * time.Millisecond) {
		status, err := admin.Status(b.t.Context())
		b.must(err)
		if int(status.ServersUp) == b.servers {
			return
		}
	}
}

// receivedBySwitch adds up what has come in on the ports of the chunk servers.
func (b *bench) receivedBySwitch() (total int64) {
	for _, bytes := range b.receivedByPort() {
		total += bytes
	}
	return total
}

// receivedByPort returns what has come in from each host, by its number.
func (b *bench) receivedByPort() map[int]int64 {
	table, err := os.ReadFile("/proc/net/dev")
	b.must(err)
	received := map[int]int64{}
	for line := range strings.Lines(string(table)) {
		var port int
		var bytes int64
		if _, err := fmt.Sscanf(strings.TrimSpace(line), "port%d:%d", &port, &bytes); err == nil {
			received[port] = bytes
		}
	}
	return received
}

// reportMount has dd write a file through one mount, and read it through another.
func (b *bench) reportMount(size int64) {
	b.must(command(os.Getenv("STRAKE_BIN"), "fs", "create", "files", "--size", fmt.Sprint(2*size))())
	writing := command("dd", "if=/dev/zero", "of="+b.mountedFile(), "bs=1M", fmt.Sprint("count=", size/mib), "conv=fsync")
	printRow("dd writes through a mount", b.measure(size, writing), b.writeLimit())
	reading := command("dd", "if="+b.mountedFile(), "of=/dev/null", "bs=1M")
	printRow("dd reads through a mount", b.measure(size, reading), b.limit(1, b.drive.Read))
}

// mountedFile makes a new mount, and returns the path of the same file on each.
func (b *bench) mountedFile() string {
	dir := b.t.TempDir()
	b.must(command(os.Getenv("STRAKE_BIN"), "mount", "files", dir)())
	b.t.Cleanup(func() { b.must(command("umount", dir)()) })
	return filepath.Join(dir, "model")
}

// command returns a job that runs a program.
func command(program string, args ...string) func() error {
	return func() error {
		output, err := exec.Command(program, args...).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%s %q: %w: %s", program, args, err, output)
		}
		return nil
	}
}
