package cellcmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"strake/client"
	"strake/client/admin"
	"strake/ctl/cli"
	"strake/internal/layout"
	"strake/internal/network/rdma"
)

func rdmaText(s *admin.RDMAStatus) string {
	if s == nil {
		return ""
	}
	return fmt.Sprintf("on %s; %s over RDMA, %d over TCP", layout.CountText(int(s.Servers), "server", "servers"),
		layout.CountText(int(s.RDMAConnections), "connection", "connections"), s.TCPConnections)
}

// wantsRDMA reports whether a server or one of its clients has tried to use RDMA.
func wantsRDMA(s client.ServerInfo) bool {
	t := s.Transport
	if t == nil {
		return false
	}
	return t.NoRDMA == nil || !rdma.Reason(t.NoRDMA.Reason).Lasting() || len(t.Fallbacks) > 0 && rdma.Reason(t.NoRDMA.Reason) != rdma.Loopback
}

// transportTable lists each server's connections, with a row for each reason why some use TCP.
func transportTable(w io.Writer, list []client.ServerInfo) {
	if !slices.ContainsFunc(list, wantsRDMA) {
		return
	}
	var rows [][]string
	for _, s := range list {
		id, t := fmt.Sprint(s.ID), s.Transport
		switch {
		case t == nil && s.State == "up":
			rows = append(rows, []string{id, "-", "-", "-", "its release has no RDMA support"})
		case t == nil:
		case t.NoRDMA != nil && t.RDMAConnections == 0:
			rows = append(rows, []string{id, "-", "0", fmt.Sprint(t.TCPConnections), t.NoRDMA.Detail})
		default:
			rows = append(rows, []string{id, cmp.Or(t.RDMADevice, "-"), fmt.Sprint(t.RDMAConnections), "0", ""})
			if t.Required {
				rows[len(rows)-1][1] += " (required)"
			}
			for i, f := range t.Fallbacks {
				if t.Required {
					f.Detail = "refused: " + f.Detail
				}
				if i > 0 {
					rows = append(rows, make([]string, 5))
				}
				copy(rows[len(rows)-1][3:], []string{fmt.Sprint(f.Open), fmt.Sprintf("%s (last from %s)", f.Detail, f.Peer)})
			}
		}
	}
	fmt.Fprintln(w)
	cli.Table(w, []string{"ID", "RDMA DEVICE", "OVER RDMA", "OVER TCP", "WHY TCP"}, rows)
}
