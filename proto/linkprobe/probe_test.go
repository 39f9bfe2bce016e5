package linkprobe

import (
	"testing"
	"testing/synctest"

	"strake/internal/iotimeout/freezetest"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/proto/pb"
)

// probeUnresponsive probes a port that never answers, and calls connected while the probe waits.
func probeUnresponsive(t *testing.T, connected func()) pb.Outcome {
	net := memnet.New()
	l, err := net.Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	result := make(chan *pb.Result, 1)
	go func() {
		result <- Probe(t.Context(), network.Policy{Network: net}, 1, &pb.Target{ControlAddress: l.Addr().String()})
	}()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	connected()
	return (<-result).GetOutcome()
}

func TestAnUnresponsivePortFailsTheProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if got := probeUnresponsive(t, func() {}); got != pb.Outcome_NO_ANSWER {
			t.Errorf("got %v, want NO_ANSWER", got)
		}
	})
}

func TestAStarvedProcessIsNoWitness(t *testing.T) {
	if got := probeUnresponsive(t, func() { freezetest.Freeze(t, Timeout) }); got != pb.Outcome_UNKNOWN {
		t.Errorf("got %v, want UNKNOWN", got)
	}
}
