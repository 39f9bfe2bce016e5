package mount

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"strake/files/filestest"
	"strake/files/fusemount"
)

// expiringKernel lists the names that the mount has made it drop.
type expiringKernel struct {
	emptyKernel
	minor   uint32
	mu      sync.Mutex
	expired []string
}

func (k *expiringKernel) Minor() uint32 { return k.minor }

func (k *expiringKernel) ExpireName(_ uint64, name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.expired = append(k.expired, name)
}

// withCachedName runs a test after the kernel has cached the name "f" of a file.
func withCachedName(t *testing.T, test func(o *opener, file uint64)) {
	synctest.Test(t, func(t *testing.T) {
		connection, err := fusemount.NewConnection()
		must(t, err)
		o := &opener{t: t, cell: filestest.New(t, 1<<20), connection: connection}
		o.other = o.openNode()
		o.replace("f")
		o.crash()
		o.lookUp("f")
		test(o, o.lookUp("f"))
	})
}

func TestANameThatWasCachedBeforeACrashShowsAnotherNodesRename(t *testing.T) {
	for _, minor := range []uint32{expiresNamesSince - 1, expiresNamesSince} {
		withCachedName(t, func(o *opener, _ uint64) {
			o.crash()
			kernel := &expiringKernel{minor: minor}
			o.mount.kernel = kernel
			o.mount.followChanges()
			time.Sleep(time.Minute)
			o.rename("f", "g")
			time.Sleep(time.Second)
			kernel.mu.Lock()
			defer kernel.mu.Unlock()
			if !slices.Contains(kernel.expired, "f") {
				o.t.Errorf("a kernel with protocol 7.%d has dropped only %q", minor, kernel.expired)
			}
		})
	}
}

func TestTheLedgerDropsTheNamesOfAFileThatTheKernelForgets(t *testing.T) {
	for _, crashes := range []bool{false, true} {
		withCachedName(t, func(o *opener, file uint64) {
			if crashes {
				o.crash()
			}
			before := o.connection.Ledger.Keys(nameKeys)
			o.mount.Forget(file, 2)
			if after := o.connection.Ledger.Keys(nameKeys); len(before) != 1 || len(after) != 0 {
				o.t.Errorf("with crashes=%v, the ledger had %q, and has %q", crashes, before, after)
			}
		})
	}
}
