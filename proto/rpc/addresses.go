package rpc

import (
	"context"
	"slices"
	"strings"
)

// Addresses are the cell's addresses: those given and the members that were learned, or
// as etcd has them now. Only the first answer of etcd is waited for, until ctx ends.
func (m *Meta) Addresses(ctx context.Context) ([]string, error) {
	if m.follower != nil {
		return m.follower.Addresses(ctx)
	}
	return union(m.static, m.Known()), nil
}

// Learn takes in the members that the leader names, if any. They are tried after the
// addresses that were given, which may all be replaced in time. etcd needs no such help.
func (m *Meta) Learn(members []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(members) > 0 {
		m.members = members
	}
}

// Known gives the addresses that etcd told last, or, without etcd, the leader.
func (m *Meta) Known() []string {
	if m.follower != nil {
		return m.follower.Known()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.members
}

// Remember gives it what was Known before, until it is told anew.
func (m *Meta) Remember(list []string) {
	if m.follower != nil {
		m.follower.Remember(list)
	} else {
		m.Learn(list)
	}
}

// Whereabouts is what NewMeta takes to find the cell as it is now, the server that
// answered last first.
func (m *Meta) Whereabouts() string {
	list := union(m.Known(), m.static)
	if addr, _ := m.Heard(); addr != "" {
		list = union([]string{addr}, list)
	}
	return strings.Join(list, ",")
}

// union is a, and then what only b has.
func union(a, b []string) []string {
	a = slices.Clip(a)
	for _, addr := range b {
		if !slices.Contains(a, addr) {
			a = append(a, addr)
		}
	}
	return a
}
