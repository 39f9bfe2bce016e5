package ctl

import (
	"fmt"
	"path"
	"testing"

	"strake/client"
)

func TestDevServersAndDevicesHaveTheIdsInTheirNames(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cell, err := client.Dial(t.Context(), client.Config{Network: testNet, Addresses: devTest(t, 6)})
		must(t, err)
		defer cell.Close()
		servers, err := cell.Servers(t.Context())
		must(t, err)
		for _, s := range servers {
			d := s.Devices[0]
			if path.Base(s.Domain) != fmt.Sprint("server-", s.ID) || path.Base(d.Path) != fmt.Sprint("chunkd-", d.ID) {
				t.Errorf("server %d is %s, its device %d is %s", s.ID, s.Domain, d.ID, d.Path)
			}
		}
	})
}
