package filesystems

import (
	"os/exec"
	"testing"
)

func TestAMapNeverUndoesBytesThatLayPastTheKernelsSize(t *testing.T) {
	const program = `
import mmap, os, sys
fd = os.open(sys.argv[1] + "/a/f", os.O_RDWR | os.O_CREAT)
os.write(fd, b"....")
os.close(fd)
fd = os.open(sys.argv[1] + "/a/f", os.O_RDWR)
m = mmap.mmap(fd, 4)
with open(sys.argv[1] + "/b/f", "ab") as other:
    other.write(b"more")
os.pwrite(fd, b"w", 0)  # The node learns the new size, and the kernel does not.
m[1] = ord("1")
m.flush()  # Since Linux 6.17, this zeroes the rest of the page.
os.pwrite(fd, b"end", 5000)
m[2] = ord("2")
m.flush()
content = open(sys.argv[1] + "/b/f", "rb").read(8)
assert content == b"w12.more", content`
	if out, err := exec.Command(python(t), "-c", program, mounts(t)).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
