package filesystems

import (
	"bufio"
	"context"
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"strake/client"
	"strake/internal/skiptest"
)

func python(t *testing.T) string {
	path, err := exec.LookPath("python3")
	if err != nil {
		skiptest.Missing(t, "it needs python3")
	}
	return path
}

// eventually repeats a check of something that no call waits for. The test's own deadline bounds it.
func eventually(check func() bool) {
	for tick := time.Tick(10 * time.Millisecond); !check(); {
		<-tick
	}
}

func TestAWriterCanBeTerminatedInAnOutageAndItsDataArrivesAfterwards(t *testing.T) {
	skiptest.Long(t, "it waits through an outage on real time")
	const program = `
import mmap, os, sys
fd = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
os.write(fd, b"written,-------")
m = mmap.mmap(fd, 0)
m[0]
print(flush=True)
input()
m[8:] = b" mapped"
print(flush=True)
input()`
	r := newRig(t, 0)
	writer := exec.Command(python(t), "-c", program, r.dir+"/f")
	input, inputErr := writer.StdinPipe()
	output, outputErr := writer.StdoutPipe()
	must(t, errors.Join(inputErr, outputErr, writer.Start()))
	lines := bufio.NewScanner(output)
	lines.Scan()
	// The periodic commit then blocks the file, so the write-back of the map cannot go ahead either.
	<-r.beginOutage()
	_, err := input.Write([]byte("\n"))
	must(t, err)
	lines.Scan()
	must(t, writer.Process.Signal(syscall.SIGTERM))
	if err := writer.Wait(); err == nil || err.Error() != "signal: terminated" {
		t.Fatalf("the writer ended with: %v", err)
	}
	r.endOutage()
	eventually(func() bool {
		h, err := r.other.Open(t.Context(), "f", os.O_RDONLY, 0)
		must(t, err)
		defer h.Close(context.Background())
		got := make([]byte, 100)
		n, err := h.ReadAt(t.Context(), got, 0)
		must(t, err)
		return string(got[:n]) == "written, mapped"
	})
}

func TestACacheKeepsTheFileOfAThreadedProgramThatExitsNormally(t *testing.T) {
	const program = `
import os, sys, threading, time
for _ in range(4):
    threading.Thread(target=time.sleep, args=(999,), daemon=True).start()
os.write(os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT), b"whole")
if sys.argv[2] == "kill":
    os.kill(os.getpid(), 15)
    time.sleep(999)
os._exit(0)`
	dir := mountsOf(t, client.FileSystemOptions{Size: 1 << 30, Cache: true})
	// An open for writing on the other node waits until the first has released the file, or has given it up.
	contentOf := func(name string) string {
		f, err := os.OpenFile(dir+"/b/"+name, os.O_RDWR|os.O_CREATE, 0o644)
		for errors.Is(err, syscall.EBUSY) {
			f, err = os.OpenFile(dir+"/b/"+name, os.O_RDWR|os.O_CREATE, 0o644)
		}
		must(t, err)
		defer f.Close()
		got := make([]byte, 100)
		n, _ := f.Read(got)
		return string(got[:n])
	}
	for _, name := range []string{"1", "2", "3"} {
		must(t, exec.Command(python(t), "-c", program, dir+"/a/"+name, "exit").Run())
		if got := contentOf(name); got != "whole" {
			t.Errorf("the file of a program that exited has %q", got)
		}
	}
	if err := exec.Command(python(t), "-c", program, dir+"/a/killed", "kill").Run(); err == nil {
		t.Error("the program was not killed")
	}
	if got := contentOf("killed"); got != "" {
		t.Errorf("the file of a killed program has %q", got)
	}
}

func TestALookupThatTimesOutDetachesNoNestedMount(t *testing.T) {
	if os.Getuid() != 0 {
		skiptest.Missing(t, "it needs root")
	}
	r := newRig(t, time.Second)
	nested := r.dir + "/job/data"
	// A busy machine can make each of these time out.
	eventually(func() bool { return os.MkdirAll(nested, 0o755) == nil })
	eventually(func() bool { return unix.Mount("tmpfs", nested, "tmpfs", 0, "") == nil })
	defer unix.Unmount(nested, unix.MNT_DETACH)
	eventually(func() bool { return os.WriteFile(nested+"/f", nil, 0o644) == nil })

	r.beginOutage()
	var err error
	eventually(func() bool { // until the node's own memory of directories has expired
		_, err = os.Stat(nested + "/f")
		return err != nil
	})
	fails(t, err, syscall.EIO)
	r.endOutage()
	eventually(func() bool {
		_, err = os.Stat(nested + "/f")
		return !errors.Is(err, syscall.EIO)
	})
	must(t, err)
}
