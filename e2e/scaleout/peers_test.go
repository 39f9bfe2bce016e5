package scaleout

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"

	"strake/client"
	"strake/client/peering"
	"strake/internal/network"
	"strake/internal/skiptest"
	"strake/proto/agent/peerpb"
)

var (
	peersMiB   = flag.Int64("peers.mib", 3072, "the size of the tag that the nodes prefetch")
	peersMbit  = flag.Int("peers.mbit", 200, "the rate of a node's link; a server's has a quarter of it")
	peersCases = flag.String("peers.cases", "peers,faults,alone", "the cases of TestReportOfPeers to run")
	peersAlone = flag.Duration("peers.alone", 0, "end the case without peers after this time, and extrapolate from the bytes that the cell has sent")
)

const (
	peersTag = "model@v1"
	// startEvery lets the nodes arrive in the order of their numbers.
	startEvery = 100 * time.Millisecond
)

// peersBench has hosts 1 to servers for the chunk servers, and the next ones for the nodes.
type peersBench struct {
	*bench
	nodes int
	size  int64
	admin *client.Cell
}

// TestReportOfPeers has the nodes of links.sh prefetch one tag together.
func TestReportOfPeers(t *testing.T) {
	nodes, err := strconv.Atoi(os.Getenv("STRAKE_SHAPED_NODES"))
	if err != nil {
		skiptest.RunBy(t, "bench-peers")
	}
	b := &peersBench{bench: &bench{t: t}, nodes: nodes, size: *peersMiB * mib}
	b.servers, err = strconv.Atoi(os.Getenv("STRAKE_SHAPED_SERVERS"))
	b.must(err)
	b.node = b.dialProcesses
	b.awaitServers()
	b.admin = b.node()
	b.store()
	b.shape()
	fmt.Printf("%d nodes with %d Mbit/s prefetch %d MiB from %d servers with %d Mbit/s. One copy takes %.1f s on a node's link.\n",
		b.nodes, *peersMbit, *peersMiB, b.servers, *peersMbit/4, b.copySeconds())
	fmt.Printf("%-8s %12s %12s %12s %14s %11s\n", "case", "last node, s", "copy times", "cell, copies", "busiest, copies", "cores busy")
	for name := range strings.SplitSeq(*peersCases, ",") {
		if !slices.Contains([]string{"peers", "faults", "alone"}, name) {
			t.Fatalf("there is no case %q", name)
		}
		b.run(name)
	}
}

func (b *peersBench) copySeconds() float64 { return float64(b.size) * 8 / (float64(*peersMbit) * 1e6) }

// store makes the tag while the links have no limit, and reports how long its digest takes.
func (b *peersBench) store() {
	ctx, name := b.t.Context(), strings.TrimSuffix(peersTag, "@v1")
	_, err := b.admin.CreateVolume(ctx, name, client.VolumeOptions{Size: b.size, K: 4, M: 2})
	b.must(err)
	v, err := b.admin.Open(ctx, name, client.OpenOptions{Write: true})
	b.must(err)
	data := make([]byte, 4*mib)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // it cannot fail
	began := time.Now()
	for off := int64(0); off < b.size; off += int64(len(data)) {
		_, err := v.WriteAt(data[:min(int64(len(data)), b.size-off)], off)
		b.must(err)
	}
	b.must(v.Close())
	_, err = b.admin.CreateTags(ctx, peersTag)
	b.must(err)
	tagged := time.Now()
	_, err = peering.AwaitDigest(ctx, b.admin, b.openTag(), nil)
	b.must(err)
	fmt.Printf("\nWithout limits on the links, writing the tag takes %.1f s, and the wait for its digest %.1f s.\n",
		tagged.Sub(began).Seconds(), time.Since(tagged).Seconds())
}

func (b *peersBench) openTag() *client.Volume {
	tag, err := b.admin.OpenSnapshot(b.t.Context(), peersTag)
	b.must(err)
	return tag
}

func (b *peersBench) shape() {
	for host := 1; host <= b.servers+b.nodes; host++ {
		mbit := *peersMbit
		if host <= b.servers {
			mbit /= 4
		}
		for _, end := range []string{"qdisc add dev port%d", "-n host%d qdisc add dev uplink"} {
			b.must(command("tc", strings.Fields(fmt.Sprintf(end+" root tbf rate %dmbit burst 128k latency 100ms", host, mbit))...)())
		}
	}
}

// run measures one case with new agents. In the case faults, a liar arrives after a quarter of the
// nodes, and the node in the middle is paused after a quarter of the time of one copy.
func (b *peersBench) run(name string) {
	dir := b.t.TempDir()
	defer os.RemoveAll(dir)
	var agents []*exec.Cmd
	for node := range b.nodes {
		agents = append(agents, b.startAgent(dir, node, name != "alone"))
	}
	var prefetches sync.WaitGroup
	stop := sync.OnceFunc(func() {
		for _, agent := range agents {
			_ = agent.Process.Kill()
			_ = agent.Wait() // it reports the signal
		}
	})
	defer stop()
	paused, cut := -1, name == "alone" && *peersAlone > 0
	before, busy, began := b.receivedByPort(), b.busySeconds(), time.Now()
	for node := range b.nodes {
		if name == "faults" && node == b.nodes/4 {
			defer b.startLiar()()
		}
		if name == "faults" && node == b.nodes/2 {
			paused = node
			time.AfterFunc(time.Duration(b.copySeconds()/4*float64(time.Second)), func() { _ = agents[node].Process.Signal(syscall.SIGSTOP) })
		}
		if cut || node == paused {
			go b.prefetch(dir, node, false)
		} else {
			prefetches.Go(func() { b.prefetch(dir, node, true) })
		}
		time.Sleep(startEvery)
	}
	if cut {
		time.Sleep(*peersAlone)
	}
	prefetches.Wait()
	seconds := time.Since(began).Seconds()
	cores := (b.busySeconds() - busy) / seconds
	cell, busiest := b.copiesSince(before)
	if cut {
		name, seconds, cell = "alone*", seconds*float64(b.nodes)/cell, float64(b.nodes)
		defer fmt.Printf("* extrapolated from the first %v\n", *peersAlone)
	}
	fmt.Printf("%-8s %12.1f %12.2f %12.2f %14.2f %11.2f\n", name, seconds, seconds/b.copySeconds(), cell, busiest, cores)
}

// copiesSince returns what the chunk servers and the busiest node have sent, with all headers.
func (b *peersBench) copiesSince(before map[int]int64) (cell, busiest float64) {
	for port, bytes := range b.receivedByPort() {
		if copies := float64(bytes-before[port]) / float64(b.size); port <= b.servers {
			cell += copies
		} else {
			busiest = max(busiest, copies)
		}
	}
	return cell, busiest
}

// busySeconds returns the machine's CPU time since its start.
func (b *peersBench) busySeconds() float64 {
	stat, err := os.ReadFile("/proc/stat")
	b.must(err)
	var user, nice, system, idle, wait, irq, softIRQ float64
	_, err = fmt.Sscanf(string(stat), "cpu %f %f %f %f %f %f %f", &user, &nice, &system, &idle, &wait, &irq, &softIRQ)
	b.must(err)
	return (user + nice + system + irq + softIRQ) / 100
}

func socketOf(dir string, node int) string { return filepath.Join(dir, fmt.Sprint(node, ".sock")) }

func (b *peersBench) startAgent(dir string, node int, withPeers bool) *exec.Cmd {
	strake, own := os.Getenv("STRAKE_BIN"), filepath.Join(dir, strconv.Itoa(node))
	b.must(command(strake, "ca", "issue", "--role", "node", "--tenant", "default", "--name", fmt.Sprint("node", node), "--out", own+".credentials")())
	agent := exec.Command("ip", "netns", "exec", fmt.Sprint("host", b.servers+1+node), strake, "agent", "serve", "--socket", socketOf(dir, node),
		"--credentials", own+".credentials", "--cache-dir", own, "--cache-size", fmt.Sprint(b.size+b.size/8))
	if withPeers {
		agent.Args = append(agent.Args, "--peer-listen", ":7430")
	}
	if testing.Verbose() {
		agent.Stderr = os.Stderr
	}
	ready, err := agent.StdoutPipe()
	b.must(err)
	b.must(agent.Start())
	if _, err := ready.Read(make([]byte, 1024)); err != nil {
		b.t.Fatalf("the agent of node %d has not started, and -v shows why: %v", node, err)
	}
	return agent
}

// prefetch runs the command on a node. With check, it must fetch the whole tag.
func (b *peersBench) prefetch(dir string, node int, check bool) {
	var stderr bytes.Buffer
	cmd := exec.Command(os.Getenv("STRAKE_BIN"), "prefetch", peersTag, "--socket", socketOf(dir, node), "-o", "json")
	cmd.Stderr = &stderr
	began := time.Now()
	output, err := cmd.Output()
	if !check {
		return
	}
	var result struct {
		FetchedBytes int64 `json:"fetched_bytes"`
		CellBytes    int64 `json:"cell_bytes"`
	}
	if err != nil || json.Unmarshal(output, &result) != nil || result.FetchedBytes != b.size {
		b.t.Errorf("node %d: %v: %s%s", node, err, output, &stderr)
	}
	b.t.Logf("node %d took %.1f s, and %d MiB from the cell", node, time.Since(began).Seconds(), result.CellBytes/mib)
}

// liar is a member that sends wrong bytes, and vouches for them.
type liar struct {
	peerpb.UnimplementedTransferServer
}

func (liar) ReadLeaf(r *peerpb.ReadLeafRequest, out peerpb.Transfer_ReadLeafServer) error {
	wrong := bytes.Repeat([]byte{1}, mib)
	for _, part := range r.Ranges {
		for left := part.Length; left > 0; left -= mib {
			if err := out.Send(&peerpb.ReadLeafReply{Data: wrong[:min(left, mib)]}); err != nil {
				return err
			}
		}
	}
	return nil
}

// startLiar runs a liar on the switch.
func (b *peersBench) startLiar() (stop func()) {
	const address = "10.1.0.250:7430"
	policy := network.Policy{Credentials: b.admin.Internal().Credentials()}
	listener, err := policy.ListenFor(b.t.Context(), address, network.Port{Protocol: network.Private})
	b.must(err)
	server := grpc.NewServer(policy.ServerOptions()...)
	peerpb.RegisterTransferServer(server, liar{})
	go func() { _ = server.Serve(listener) }() // it ends with Stop
	membership, err := peering.Join(b.t.Context(), b.admin, b.openTag(), address, false)
	b.must(err)
	return func() {
		membership.Close()
		server.Stop()
	}
}
