package client

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sync/errgroup"

	"strake/client/internal/session"
	"strake/internal/discovery"
	"strake/internal/errs"
	"strake/internal/layout"
)

// fleetAtOnce bounds the cells that are asked at once.
const fleetAtOnce = 16

// FleetCell describes a cell listed in etcd, with its status or the error from
// requesting it.
type FleetCell struct {
	Name        string   `json:"name"`
	ID          string   `json:"id"`      // empty until the cell has formed
	Address     string   `json:"address"` // as Config.Addresses takes it
	Servers     []string `json:"metadata_servers"`
	Health      string   `json:"health"` // healthy, degraded, at-risk, unreachable
	ServersUp   uint32   `json:"servers_up"`
	ServersDown uint32   `json:"servers_down"`
	Volumes     uint64   `json:"volumes"`
	Error       string   `json:"error,omitempty"`
}

// Fleet lists the cells in etcd by name, with their status. cfg.Addresses is
// `etcd://HOST:PORT[,HOST:PORT...]`; a cell name in it is ignored. A cell that does not
// respond within 5 s is listed as unreachable.
func Fleet(ctx context.Context, cfg Config) ([]FleetCell, error) {
	return visit(ctx, cfg, func(ctx context.Context, c *Cell, entry *FleetCell) error {
		s, err := c.Status(ctx)
		entry.Health, entry.ServersUp, entry.ServersDown, entry.Volumes = s.Health, s.ServersUp, s.ServersDown, s.Volumes
		return err
	})
}

// visit calls f for each cell of the fleet that can be dialled.
func visit(ctx context.Context, cfg Config, f func(context.Context, *Cell, *FleetCell) error) ([]FleetCell, error) {
	etcd, err := discovery.Parse(cfg.Addresses)
	if err != nil {
		return nil, cfg.adviseVariables(err)
	}
	etcd.Policy = cfg.policy()
	known, err := discovery.Cells(ctx, etcd)
	if err != nil {
		return nil, cfg.adviseVariables(err)
	}
	list := make([]FleetCell, len(known))
	var group errgroup.Group
	group.SetLimit(fleetAtOnce)
	for i, k := range known {
		entry := &list[i]
		*entry = FleetCell{Name: k.Name, Address: etcd.Of(k.Name).String(), Servers: append([]string{}, k.Addresses...), Health: "unreachable"}
		if k.ID != 0 {
			entry.ID = fmt.Sprintf("%016x", k.ID)
		}
		group.Go(func() error {
			if err := entry.ask(ctx, cfg, f); err != nil {
				entry.Error = err.Error()
			}
			return nil
		})
	}
	return list, group.Wait()
}

func (e *FleetCell) ask(ctx context.Context, cfg Config, f func(context.Context, *Cell, *FleetCell) error) error {
	ctx, cancel := context.WithTimeout(ctx, session.DialTimeout)
	defer cancel()
	if len(e.Servers) == 0 {
		return errs.New(errs.Unavailable, "", "etcd lists none of its metadata servers")
	}
	cfg.Addresses = e.Address
	cell, err := Dial(ctx, cfg)
	if err != nil {
		return err
	}
	defer cell.Close()
	return f(ctx, cell, e)
}

// FindVolume returns the address of the cell that has a volume, in the form of
// Config.Addresses. Errors: ErrNotFound, ErrInvalidArgument if several cells have the
// name, ErrUnavailable if a cell that may have it is unreachable.
func FindVolume(ctx context.Context, cfg Config, name string) (address string, err error) {
	op := "find volume " + name
	list, err := visit(ctx, cfg, func(ctx context.Context, c *Cell, entry *FleetCell) error {
		_, err := c.Volume(ctx, name)
		if errs.KindOf(err) == errs.NotFound {
			entry.Health = ""
			return nil
		}
		if err == nil {
			entry.Health = "has it"
		}
		return err
	})
	if err != nil {
		return "", err
	}
	var has, unreachable []string
	for _, c := range list {
		switch {
		case c.Error != "":
			unreachable = append(unreachable, c.Name+": "+c.Error)
		case c.Health == "has it":
			has, address = append(has, c.Name), c.Address
		}
	}
	switch {
	case len(has) == 1:
		return address, nil
	case len(has) > 1:
		err := errs.New(errs.InvalidArgument, op, "the name exists in several cells: %s", strings.Join(has, ", ")).WithHint("name the cell: --cell etcd://HOST/CELL")
		return "", cfg.adviseVariables(err)
	case len(unreachable) > 0:
		return "", errs.As(errors.New(strings.Join(unreachable, "; ")), errs.Unavailable, "%s: not found in the reachable cells", op).(*errs.Error).
			WithHint("retry when all cells are reachable; `strake cell ls` shows which are")
	}
	return "", errs.New(errs.NotFound, op, "it is not in the fleet's %s", layout.CountText(len(list), "cell", "cells")).WithHint("`strake cell ls` lists them")
}
