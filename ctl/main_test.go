package ctl

import (
	"bytes"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"strake/ctl/cli"
	"strake/internal/network"
	"strake/internal/network/memnet"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestMain(m *testing.M) {
	os.Unsetenv("STRAKE_CONFIG")
	os.Setenv("STRAKE_CREDENTIALS", "none")
	// The runtime makes its channels for signals at the first Notify, which must not be in a bubble.
	cli.SurviveBrokenPipe()()
	os.Exit(m.Run())
}

// testNet is the network of the running test: in memory inside bubble, else nil for TCP.
// Tests that need real time may be parallel, because those start after all others have ended.
var testNet network.Network

// bubble runs a test on fake time and an in-memory network.
func bubble(t *testing.T, test func(*testing.T)) {
	t.Helper()
	defer func() { testNet = nil }()
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		n.Latency = 50 * time.Microsecond
		testNet = n
		test(t)
	})
}

func policy() network.Policy { return network.Policy{Network: testNet} }

// run runs a command line on the test's network.
func run(args ...string) (stdout, stderr string, code int) {
	var out, bad bytes.Buffer
	p := program()
	p.Network = testNet
	code = p.Main(args, &out, &bad)
	return out.String(), bad.String(), code
}
