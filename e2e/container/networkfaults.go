package container

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
)

// This file and diskfaults.go inject network and disk faults into containers from the host, using rules in a container's
// network namespace and files on its volume.
//
// Every fault can be undone with Heal, Widen or FreeDisk. Heal and FreeDisk may be called when there is no fault.
// Rules go only in the INPUT chain, so a rule at one end cuts one direction.

// CheckNetworkFaults checks that this host can set rules in a container's network namespace. The error says what is missing.
func CheckNetworkFaults() error {
	if os.Geteuid() != 0 {
		return fmt.Errorf("only root may enter a container's network namespace")
	}
	for _, tool := range []string{"nsenter", "iptables", "ip", "tc"} {
		if _, err := exec.LookPath(tool); err != nil {
			return err
		}
	}
	return nil
}

// Deafen makes node drop all packets from the others, which still receive its packets.
func Deafen(ctx context.Context, node *Node, others ...*Node) error {
	for _, o := range others {
		ip, err := o.IP(ctx)
		if err != nil {
			return err
		}
		if err := rule(ctx, node, "-A", "INPUT", "-s", ip, "-j", "DROP"); err != nil {
			return err
		}
	}
	return nil
}

// Cut partitions two nodes from each other. Both can still reach all other nodes.
func Cut(ctx context.Context, a, b *Node) error {
	if err := Deafen(ctx, a, b); err != nil {
		return err
	}
	return Deafen(ctx, b, a)
}

// Lossy makes a node drop the given fraction, from 0 to 1, of incoming packets.
func Lossy(ctx context.Context, node *Node, fraction float64) error {
	return rule(ctx, node, "-A", "INPUT", "-m", "statistic", "--mode", "random", "--probability", strconv.FormatFloat(fraction, 'f', 3, 64), "-j", "DROP")
}

// Slow admits the given number of packets per second into a node, and drops the rest.
func Slow(ctx context.Context, node *Node, packets int) error {
	err := rule(ctx, node, "-A", "INPUT", "-m", "limit", "--limit", fmt.Sprintf("%d/second", packets), "--limit-burst", "20", "-j", "ACCEPT")
	if err != nil {
		return err
	}
	return rule(ctx, node, "-A", "INPUT", "-j", "DROP")
}

// Narrow limits a node's outgoing traffic to kbits kbit/s, with a queue of at most 200 ms as on a slow link.
// Widen removes the limit. Narrow returns errors.ErrUnsupported if the kernel lacks that queueing discipline.
func Narrow(ctx context.Context, node *Node, kbits int) error {
	return shape(ctx, node, "add", "root", "tbf", "rate", fmt.Sprintf("%dkbit", kbits), "burst", "32kb", "latency", "200ms")
}

// Widen undoes Narrow.
func Widen(ctx context.Context, node *Node) error { return shape(ctx, node, "del", "root") }

// shape changes the queueing discipline of a node's network device.
func shape(ctx context.Context, node *Node, verb string, args ...string) error {
	out, err := enter(ctx, node, "ip", "-o", "-4", "addr", "show", "scope", "global")
	if err != nil {
		return err
	}
	fields := strings.Fields(out) // N: DEVICE inet ...
	if len(fields) < 2 {
		return fmt.Errorf("%s has no network device: %q", node.Name, out)
	}
	out, err = enter(ctx, node, append([]string{"tc", "qdisc", verb, "dev", fields[1]}, args...)...)
	if strings.Contains(out, "qdisc kind is unknown") {
		return errors.ErrUnsupported
	}
	return err
}

// Heal removes all rules from a node.
func Heal(ctx context.Context, node *Node) error {
	return rule(ctx, node, "-F", "INPUT")
}

// rule changes the filter rules in a node's network namespace.
func rule(ctx context.Context, node *Node, args ...string) error {
	_, err := enter(ctx, node, append([]string{"iptables", "-w", "5"}, args...)...)
	return err
}

// enter runs a program of the host in a node's network namespace and returns its combined output.
func enter(ctx context.Context, node *Node, command ...string) (string, error) {
	pid, err := node.Pid(ctx)
	if err != nil {
		return "", err
	}
	out, err := exec.CommandContext(ctx, "nsenter", append([]string{"-t", strconv.Itoa(pid), "-n"}, command...)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%v in %s: %w: %s", command, node.Name, err, out)
	}
	return string(out), err
}
