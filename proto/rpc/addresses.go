package rpc

import (
	"context"
	"slices"
	"strings"
)

// Addresses returns the cell's metadata addresses. These are the configured ones plus the learned members, or else
// the current list from etcd. It waits only for etcd's first answer, until ctx ends.
func (m *Meta) Addresses(ctx context.Context) ([]string, error) {
	if m.follower != nil {
		return m.follower.Addresses(ctx)
	}
	return union(m.static, m.Known()), nil
}

// Learn records the members that the leader reports, if any. They are tried after the configured addresses, all of
// which may eventually be replaced. With etcd this is not needed.
func (m *Meta) Learn(members []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(members) > 0 {
		m.members = members
	}
}

// Known returns the addresses that etcd last reported or, without etcd, those that the leader last reported.
func (m *Meta) Known() []string {
	if m.follower != nil {
		return m.follower.Known()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.members
}

// Remember restores an earlier result of Known, which is used until a newer list arrives.
func (m *Meta) Remember(list []string) {
	if m.follower != nil {
		m.follower.Remember(list)
	} else {
		m.Learn(list)
	}
}

// Whereabouts returns the cell's current addresses in the format that NewMeta takes. The server that answered last
// comes first.
func (m *Meta) Whereabouts() string {
	list := union(m.Known(), m.static)
	if addr, _ := m.Heard(); addr != "" {
		list = union([]string{addr}, list)
	}
	return strings.Join(list, ",")
}

// union returns a, followed by the elements of b that are not in a.
func union(a, b []string) []string {
	a = slices.Clip(a)
	for _, addr := range b {
		if !slices.Contains(a, addr) {
			a = append(a, addr)
		}
	}
	return a
}
