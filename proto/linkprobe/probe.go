package linkprobe

import (
	"context"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/proto/pb"
)

const (
	// Timeout limits a whole probe.
	Timeout = 2 * time.Second
	// TransferBytes is the size of a timed transfer, in each direction.
	TransferBytes = 256 << 10
	// A transfer that takes less than FastTransfer is never slow, so it is not repeated.
	FastTransfer = 16 * time.Millisecond
	// jumboBytes is more than the largest Ethernet frame holds.
	jumboBytes = 12 << 10
)

// port is a connection to one port of a server.
type port interface {
	// echo sends n bytes and receives them back. It returns the time for one direction's bytes.
	echo(ctx context.Context, n int) (time.Duration, error)
}

// Probe tests the path to a server. The outcome is unknown if this process was starved.
func Probe(ctx context.Context, policy network.Policy, cell layout.CellID, target *pb.Target) (result *pb.Result) {
	if Starved(func() { result = probe(ctx, policy, cell, target) }) {
		return &pb.Result{Outcome: pb.Outcome_UNKNOWN}
	}
	return result
}

func probe(ctx context.Context, policy network.Policy, cell layout.CellID, target *pb.Target) *pb.Result {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	control := newControlPort(policy, cell, target.GetControlAddress())
	defer control.close()
	result := &pb.Result{}
	var timed port = control
	if target.GetDataAddress() == "" {
		result.Outcome = reach(ctx, control)
	} else {
		data := &dataPort{policy: policy, address: target.GetDataAddress()}
		defer data.close()
		result.Outcome = reachBoth(ctx, control, data)
		result.DataCell, result.DataServer = uint64(data.cell), uint64(data.server)
		timed = data
	}
	if result.Outcome == pb.Outcome_REACHED && target.GetTransfers() > 0 {
		roundTrip, transfer := measure(ctx, timed, int(target.GetTransfers()))
		result.RoundTripNs, result.TransferNs = int64(roundTrip), int64(transfer)
	}
	result.Traffic = control.traffic
	return result
}

// reach tests one port.
func reach(ctx context.Context, p port) pb.Outcome {
	failure := pb.Outcome_NO_ANSWER
	_, err := p.echo(ctx, 1)
	if err == nil {
		failure = pb.Outcome_NO_LARGE_PACKETS
		_, err = p.echo(ctx, jumboBytes)
	}
	switch errs.KindOf(err) {
	case errs.OK:
		return pb.Outcome_REACHED
	case errs.Unavailable, errs.Deadline:
		return failure
	}
	return pb.Outcome_UNKNOWN
}

// reachBoth tests a chunk server's ports in parallel.
func reachBoth(ctx context.Context, control, data port) pb.Outcome {
	var ofControl pb.Outcome
	var other sync.WaitGroup
	other.Go(func() { ofControl = reach(ctx, control) })
	ofData := reach(ctx, data)
	other.Wait()
	switch {
	case ofControl == ofData:
		return ofData
	case ofControl == pb.Outcome_UNKNOWN || ofData == pb.Outcome_UNKNOWN:
		return pb.Outcome_UNKNOWN
	case ofControl == pb.Outcome_NO_ANSWER:
		return pb.Outcome_NO_CONTROL
	case ofData == pb.Outcome_NO_ANSWER:
		return pb.Outcome_NO_DATA
	}
	return pb.Outcome_NO_LARGE_PACKETS
}

// measure returns the best times of several attempts, which leaves out TCP's slow start and brief
// stalls of either process. An attempt that never finishes counts as Timeout.
func measure(ctx context.Context, p port, attempts int) (roundTrip, transfer time.Duration) {
	roundTrip, transfer = Timeout, Timeout
	for i := 0; i < attempts && transfer >= FastTransfer; i++ {
		took, err := p.echo(ctx, 1)
		if err != nil {
			break
		}
		roundTrip = min(roundTrip, took)
		took, err = p.echo(ctx, TransferBytes)
		if err != nil {
			break
		}
		transfer = min(transfer, max(took, time.Nanosecond))
	}
	return roundTrip, transfer
}
