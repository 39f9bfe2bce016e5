package admin_test

import (
	"context"
	"fmt"
	"log"

	"strake/client"
	"strake/client/admin"
	"strake/e2e/examplecell"
)

// Give a tenant a quota, which the cell then enforces. A client.Cell has all methods of a Client.
func Example() {
	cell, stop := examplecell.Dial() // In a program, use client.LoadConfig and client.Dial.
	defer stop()
	ctx := context.Background()

	quota := uint64(1 << 30)
	if _, err := cell.CreateTenant(ctx, "vision", admin.TenantChange{QuotaBytes: &quota}); err != nil {
		log.Panic(err)
	}
	_, err := cell.CreateVolume(ctx, "vision/images", admin.VolumeOptions{Size: 2 << 30})
	fmt.Println(client.KindOf(err))
	// Output: no-space
}
