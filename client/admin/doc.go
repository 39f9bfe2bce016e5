// Package admin administers a cell: volumes, snapshots and tags, QoS classes and
// reservations, tenants and the audit log, servers and devices, rebuild, scrub and backup.
//
// A client.Cell embeds a [Client], so every method is available on the result of
// client.Dial. Package client has aliases for most of the types:
//
//	cell, err := client.Dial(ctx, client.Config{Addresses: "127.0.0.1:7400"})
//	info, err := cell.CreateVolume(ctx, "train", client.VolumeOptions{Size: 1 << 40})
//
// The errors that the comments name, such as ErrNotFound, are those of package client.
// Every change carries a command ID, so the cell applies it once even if it is retried
// after a failover. A Client keeps no state and takes no lock.
package admin
