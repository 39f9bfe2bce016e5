package e2e

import (
	"cmp"
	"flag"
	"strings"
	"testing"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/ctl/bench/workload"
	"strake/internal/identity"
	"strake/internal/identity/identitytest"
)

var (
	endings      = flag.Int("endings", 0, "make TestTorture run only its ending, so many times")
	endingEngine = flag.String("endings.engine", "auto", "the chunk servers' --io-engine")
	endingTLS    = flag.Bool("endings.tls", false, "use TLS")
)

// ending loses a server, has all damage repaired, and reads the volumes without two more servers. It
// returns the servers that it has killed.
func (x *torture) ending(rested *workload.History, veteran *client.Volume) []*localcell.Process {
	lost := x.lose("lost for ever")
	check(x.t, x.writer.Kill())
	x.checkLeft()
	x.repair()
	x.verifyAll("after the repair", rested, veteran)
	holders := x.holders()
	x.r.Shuffle(len(holders), func(i, j int) { holders[i], holders[j] = holders[j], holders[i] })
	for _, p := range holders[:2] {
		x.note("SIGKILL after the repair", p)
		check(x.t, p.Kill())
	}
	x.verifyAll("without two more servers", rested, veteran)
	x.checkMismatches()
	return append(holders[:2], lost)
}

func (x *torture) verifyAll(when string, rested *workload.History, veteran *client.Volume) {
	x.t.Helper()
	cell, err := x.c.Dial(x.t.Context())
	check(x.t, err)
	defer cell.Close()
	x.verifyVolume(when+", by the old reader", cell, rested, veteran)
	for name, history := range map[string]*workload.History{resting: rested, "v": x.history} {
		v, err := cell.Open(x.t.Context(), name, client.OpenOptions{})
		check(x.t, err)
		x.verifyVolume(when, cell, history, v)
	}
}

// repeatEndings runs the ending many times in one cell. Its chunk servers use the real disk, and so the
// kernel's I/O interfaces.
func repeatEndings(t *testing.T) {
	x := newTorture(t)
	opts := localcell.Options{ChunkdArgs: []string{"--io-engine", *endingEngine}}
	credentials := func(identity.Role, string, ...string) string { return "" }
	if *endingTLS {
		credentials = identitytest.New(t, nil).Dir
	}
	opts.Credentials = credentials(identity.Admin, "torture")
	t.Setenv(credentialsEnv, opts.Credentials)
	onHost := x.program()
	opts.Program = func(server string) (string, []string) {
		if strings.HasPrefix(server, "meta") { // the command would refuse so short a rebuild delay
			program, env := onHost(server)
			return program, append(env, credentialsEnv+"="+credentials(identity.Meta, server))
		}
		return binary(t), []string{"STRAKE_CREDENTIALS=" + cmp.Or(credentials(identity.Chunk, server), "none")}
	}
	rested, veteran := x.begin(opts)
	for n := 1; n <= *endings; n++ {
		x.flushEach = n%2 == 0
		x.spawn()
		x.progress(20)
		for _, p := range x.ending(rested, veteran) {
			check(t, p.Restart())
		}
		check(t, x.c.WaitComplete(t.Context()))
		x.await("no shard is lost", x.whole)
		t.Logf("ending %d of %d passed", n, *endings)
	}
}
