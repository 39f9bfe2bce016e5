package datasetcmd

import (
	"archive/tar"
	"bufio"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/client/dataset"
)

var scaleFiles = flag.Int("files", 10_000_000, "number of files in BenchmarkManyFiles")

func scaleName(i int) string { return fmt.Sprintf("train/n%08d/n%08d_%d.JPEG", i%1000, i%1000, i) }

// writeScaleTar writes empty files that are not in order of their names. Only their number
// affects the index and memory.
func writeScaleTar(to io.Writer) error {
	buffered := bufio.NewWriterSize(to, 1<<20)
	w := tar.NewWriter(buffered)
	for i := range *scaleFiles {
		if err := w.WriteHeader(&tar.Header{Name: scaleName(i), Mode: 0o644, ModTime: time.Unix(1_700_000_000, 0)}); err != nil {
			return err
		}
	}
	if err := w.Close(); err != nil {
		return err
	}
	return buffered.Flush()
}

// BenchmarkManyFiles imports ten million files with the command, which takes 11 GB of
// disk, and then opens the dataset and looks up a file by number and one by name.
func BenchmarkManyFiles(b *testing.B) {
	setUp(b, nil)
	for i := 0; b.Loop(); i++ {
		name := fmt.Sprintf("many%d@v1", i)
		// A child inherits the peak memory of its parent, so a small process starts the command.
		cmd := exec.Command("python3", "-c", `import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True, stdout=subprocess.DEVNULL)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)`, "strake", "dataset", "import", name, "-", "-o", "json")
		var out strings.Builder
		cmd.Stdout, cmd.Stderr = &out, os.Stderr
		stdin, err := cmd.StdinPipe()
		must(b, err)
		must(b, cmd.Start())
		must(b, writeScaleTar(stdin))
		must(b, stdin.Close())
		must(b, cmd.Wait())
		var peakKiB float64
		_, err = fmt.Sscan(out.String(), &peakKiB)
		must(b, err)
		b.ReportMetric(peakKiB/1024, "import-peak-MiB")
		b.ReportMetric((cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), "import-cpu-s")
		measureOpen(b, name)
	}
}

// measureOpen counts the allocations of the whole process, which includes the servers.
func measureOpen(b *testing.B, name string) {
	ctx := b.Context()
	cell, err := client.Dial(ctx, client.Config{Addresses: os.Getenv("STRAKE_CELL")})
	must(b, err)
	defer cell.Close()
	for tag := (client.SnapshotInfo{}); !tag.Ready; time.Sleep(100 * time.Millisecond) { // the digest reads all data
		tag, err = cell.Snapshot(ctx, name)
		must(b, err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	begun := time.Now()
	vol, err := cell.OpenSnapshot(ctx, name)
	must(b, err)
	defer vol.Close()
	d, err := dataset.Open(ctx, vol, dataset.Options{})
	must(b, err)
	_, err = d.File(ctx, int64(*scaleFiles-1))
	must(b, err)
	_, err = d.Lookup(ctx, scaleName(*scaleFiles/2))
	must(b, err)
	b.ReportMetric(time.Since(begun).Seconds()*1000, "open-ms")
	runtime.ReadMemStats(&after)
	b.ReportMetric(float64(after.TotalAlloc-before.TotalAlloc)/(1<<20), "open-MiB")
	b.ReportMetric(float64(d.Info().IndexBytes)/float64(d.Len()), "index-B/file")
}
