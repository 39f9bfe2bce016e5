package cli

import (
	"context"
	"fmt"
	"io"
	"net"
	"path"
	"slices"
	"strconv"
	"strings"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
)

// matchesServer reports whether a name is a server's address, its host, or the last part of its failure domain.
func matchesServer(s *client.ServerInfo, name string) bool {
	host, _, _ := net.SplitHostPort(s.Address) // empty if it has no port
	domain := layout.CleanDomain(s.Domain)
	name = layout.CleanDomain(name)
	return name != "" && slices.ContainsFunc([]string{s.Address, s.Control, host, domain, path.Base(domain)}, func(own string) bool {
		short, _, _ := strings.Cut(own, ".")
		return strings.EqualFold(name, own) || strings.EqualFold(name, short) && net.ParseIP(own) == nil && !strings.Contains(own, ":")
	})
}

// CheckName rejects a text that cannot be the name of a server or a device. It needs no cell.
func CheckName(what, text string) error {
	if _, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64); err == nil || strings.TrimSpace(text) == "" {
		_, err := ParseID(what, strings.TrimSpace(text))
		return err
	}
	return nil
}

// ServerID returns the ID of the server that text names by ID, address or host name. It does not check that
// a given ID exists.
func ServerID(ctx context.Context, cell *client.Cell, text string) (uint64, error) {
	return findOne(ctx, cell, "server", text, func(s *client.ServerInfo, name string) (ids []uint64) {
		if matchesServer(s, name) {
			ids = append(ids, s.ID)
		}
		return ids
	})
}

// ServersIn returns the server that text names by ID, or all servers on the named host or in the named
// failure domain. It does not check that a given ID exists.
func ServersIn(ctx context.Context, cell *client.Cell, text string) (ids []uint64, isID bool, err error) {
	text = strings.TrimSpace(text)
	if id, err := ParseID("server", text); err == nil {
		return []uint64{id}, true, nil
	}
	list, err := cell.Servers(ctx)
	if err != nil {
		return nil, false, err
	}
	domain := "/" + layout.CleanDomain(text) + "/"
	for i := range list {
		if s := &list[i]; matchesServer(s, text) || s.Domain != "" && strings.Contains("/"+layout.CleanDomain(s.Domain)+"/", domain) {
			ids = append(ids, s.ID)
		}
	}
	if len(ids) == 0 {
		return nil, false, Usage(errs.New(errs.NotFound, "", "no chunk server is on a host or in a failure domain named %q", text).
			WithHint("`strake server ls` lists their IDs, addresses and domains"))
	}
	return ids, false, nil
}

// DeviceID returns the ID of the device that text names by ID or as SERVER:PATH. It does not check that a
// given ID exists.
func DeviceID(ctx context.Context, cell *client.Cell, text string) (uint64, error) {
	return findOne(ctx, cell, "device", text, func(s *client.ServerInfo, name string) (ids []uint64) {
		for _, d := range s.Devices {
			server, ok := strings.CutSuffix(strings.TrimSuffix(name, "/"), ":"+strings.TrimSuffix(d.Path, "/"))
			if ok && (matchesServer(s, server) || server == fmt.Sprint(s.ID)) {
				ids = append(ids, d.ID)
			}
		}
		return ids
	})
}

func findOne(ctx context.Context, cell *client.Cell, what, text string, match func(*client.ServerInfo, string) []uint64) (uint64, error) {
	text = strings.TrimSpace(text)
	if id, err := ParseID(what, text); err == nil {
		return id, nil
	}
	list, err := cell.Servers(ctx)
	if err != nil {
		return 0, err
	}
	var ids []uint64
	for i := range list {
		ids = append(ids, match(&list[i], text)...)
	}
	switch len(ids) {
	case 0:
		forms := map[string]string{"server": "a host or an address", "device": "HOST:PATH"}[what]
		return 0, Usage(errs.New(errs.NotFound, "", "%q is not a %s id, and no %[2]s has that name", text, what).WithHint("give an ID or %s; `strake server ls` lists them", forms))
	case 1:
		return ids[0], nil
	}
	return 0, errs.New(errs.Conflict, "", "%s names several %ss: %s", text, what, strings.Trim(fmt.Sprint(ids), "[]")).WithHint("give one's ID; `strake server ls` lists them")
}

// MemberTable prints the metadata servers.
func MemberTable(w io.Writer, members []client.MemberStatus) {
	var rows [][]string
	for _, m := range members {
		role := "follower"
		switch {
		case m.Leader:
			role = "leader"
		case !m.Voter:
			role = "catching up"
		}
		state := "reachable"
		if !m.Reachable {
			state = "unreachable"
		}
		rows = append(rows, []string{m.Address, role, state, strconv.FormatUint(m.Lag, 10)})
	}
	Table(w, []string{"METADATA SERVER", "ROLE", "STATE", "LAG"}, rows)
}

// Printable quotes user-supplied text if it has control characters or others that need escaping.
func Printable(text string) string {
	if quoted := strconv.Quote(text); quoted[1:len(quoted)-1] != text {
		return quoted
	}
	return text
}
