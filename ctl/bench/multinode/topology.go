package multinode

import (
	"context"
	"errors"
	"os"
	"strings"

	"strake/client"
	"strake/internal/errs"
)

// Node is one process of the job, with its workers.
type Node struct {
	Rank  int    `json:"rank"`
	Host  string `json:"host"`
	Cores int    `json:"cores"` // how many cores the node may use
	// MachineCores is 0 if it is unknown. Both it and Cores count each hardware thread as a core.
	MachineCores int `json:"machine_cores,omitempty"`
}

// Cell describes the cell when the benchmark began. Health and ServersDown also cover the end of each run.
type Cell struct {
	Address      string `json:"address"`
	Health       string `json:"health"`
	K            int    `json:"k"`
	M            int    `json:"m"`
	MetaServers  int    `json:"metadata_servers"`
	ChunkServers int    `json:"chunk_servers"`
	ServersDown  int    `json:"chunk_servers_down"`
	// A cell does not show these to a tenant.
	Devices    int `json:"devices,omitempty"`
	Domains    int `json:"failure_domains,omitempty"`
	TopDomains int `json:"top_failure_domains,omitempty"` // at the widest level, such as racks
}

func describeCell(ctx context.Context, cell *client.Cell, address string) (Cell, error) {
	status, err := cell.Status(ctx)
	if err != nil {
		return Cell{}, err
	}
	c := Cell{Address: address, Health: status.Health, MetaServers: len(status.Members),
		ChunkServers: int(status.ServersUp + status.ServersDown), ServersDown: int(status.ServersDown)}
	servers, err := cell.Servers(ctx)
	if errors.Is(err, errs.PermissionDenied) {
		return c, nil
	}
	domains, tops := map[string]bool{}, map[string]bool{}
	for _, s := range servers {
		c.Devices += len(s.Devices)
		top, _, _ := strings.Cut(s.Domain, "/")
		domains[s.Domain], tops[top] = true, true
	}
	c.Domains, c.TopDomains = len(domains), len(tops)
	return c, err
}

// recordProblems adds what has gone wrong in the cell since it was described.
func (c *Cell) recordProblems(ctx context.Context, cell *client.Cell) error {
	status, err := cell.Status(ctx)
	if err != nil {
		return err
	}
	if status.Health != "healthy" {
		c.Health = status.Health
	}
	c.ServersDown = max(c.ServersDown, int(status.ServersDown))
	return nil
}

// machineCores counts the machine's online processors, including those that this process may not use.
func machineCores() (cores int) {
	stat, _ := os.ReadFile("/proc/stat") // Without it, the count is unknown.
	for line := range strings.Lines(string(stat)) {
		if strings.HasPrefix(line, "cpu") && !strings.HasPrefix(line, "cpu ") {
			cores++
		}
	}
	return cores
}
