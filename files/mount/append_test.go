package mount

import (
	"fmt"
	"os"
	"testing"

	"strake/internal/skiptest"
)

// needInodeLock skips a test on the kernels on which Kernel.AwaitWriteCall may not wait.
func needInodeLock(t *testing.T) {
	release, err := os.ReadFile("/proc/sys/kernel/osrelease")
	must(t, err)
	var major, minor int
	_, err = fmt.Sscanf(string(release), "%d.%d", &major, &minor)
	must(t, err)
	if major == 6 && minor >= 19 || major == 7 && minor <= 1 {
		skiptest.Unsupported(t, skiptest.Kernel, "Linux 6.19 to 7.1 cannot report the end of a write")
	}
}

// Each writer goes on without a pause until both have had the file three times. So the test also
// shows that such a writer hands the file over.
func TestAnAppendOfManyBuffersStaysWholeAndInOrder(t *testing.T) {
	needInodeLock(t)
	const script = `
write("a/log", ""); leases = mmap.mmap(-1, 3)
records = [[bytearray(b"%d%03d" % (n, i)) for i in range(600)] for n in (0, 1)]
for n in 0, 1:
    if os.fork() == 0:
        fd = os.open("ab"[n] + "/log", os.O_WRONLY | os.O_APPEND | flags)
        while min(leases[:2]) < 3:
            check(os.writev(fd, records[n]), 2400)
            if leases[2] != n: leases[2] = n; leases[n] += 1
        os.close(fd); os._exit(0)
check((os.wait()[1], os.wait()[1]), (0, 0))
log, whole = read("a/log"), [b"".join(r).decode() for r in records]
check(sum(log[at:at + 2400] not in whole for at in range(0, len(log), 2400)), 0)`
	runScripts(t, map[string]string{
		"one piece at a time": "flags = 0" + script,
		"all pieces at once":  "flags = os.O_DIRECT" + script,
	})
}
