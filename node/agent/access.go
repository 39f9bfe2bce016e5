package agent

import (
	"context"
	"net"
	"os"
	"slices"
	"strings"

	"strake/internal/errs"
)

// maxCellAddresses bounds the addresses of a hello that the agent resolves.
const maxCellAddresses = 16

// Access lists who may connect to an agent. Root and the agent's own user always may.
type Access struct {
	Everyone bool
	Users    []uint32
	Groups   []uint32 // primary or supplementary
}

// peer is the process at the other end of a socket, as the kernel reports it.
type peer struct {
	pid    int32
	user   uint32
	groups []uint32
}

func peerOf(conn *net.UnixConn) (p peer, err error) {
	p.pid, p.user, p.groups, err = peerCredentials(conn)
	return p, err
}

func (a Access) check(p peer) error {
	member := func(group uint32) bool { return slices.Contains(a.Groups, group) }
	if a.Everyone || p.user == 0 || p.user == uint32(os.Geteuid()) || slices.Contains(a.Users, p.user) || slices.ContainsFunc(p.groups, member) {
		return nil
	}
	return errs.New(errs.PermissionDenied, "", "user %d may not use this agent", p.user).
		WithHint("ask the operator to add you with --allow-user or --allow-group")
}

// sameCell reports whether two lists of addresses share a metadata server. The agent never
// connects to an address that an application names: a server there could claim the cell's
// ID and fill the cache with other data.
func sameCell(ctx context.Context, ours, theirs string) bool {
	if ours == theirs {
		return true
	}
	if strings.Contains(ours, "://") || strings.Contains(theirs, "://") {
		return false
	}
	known := resolve(ctx, ours)
	return slices.ContainsFunc(resolve(ctx, theirs), func(a string) bool { return slices.Contains(known, a) })
}

// resolve returns the addresses in a list, both as written and with their hosts resolved.
func resolve(ctx context.Context, list string) (all []string) {
	addresses := strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
	for _, address := range addresses[:min(len(addresses), maxCellAddresses)] {
		all = append(all, address)
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			continue
		}
		ips, _ := net.DefaultResolver.LookupHost(ctx, host) // an unknown host matches nothing
		for _, ip := range ips {
			all = append(all, net.JoinHostPort(ip, port))
		}
	}
	return all
}
