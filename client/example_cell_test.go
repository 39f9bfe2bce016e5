package client_test

import (
	"context"
	"log"

	"strake/client"
	"strake/e2e/examplecell"
)

// cellWithVolume connects to a new cell that has an empty 1 GiB volume, "train".
func cellWithVolume() (cell *client.Cell, stop func()) {
	cell, stop = examplecell.Dial()
	if _, err := cell.CreateVolume(context.Background(), "train", client.VolumeOptions{Size: 1 << 30}); err != nil {
		log.Panic(err)
	}
	return cell, stop
}

// writeText writes text at the start of a volume.
func writeText(cell *client.Cell, name, text string) {
	vol, err := cell.Open(context.Background(), name, client.OpenOptions{Write: true})
	if err == nil {
		_, err = vol.WriteAt([]byte(text), 0)
	}
	if err == nil {
		err = vol.Close()
	}
	if err != nil {
		log.Panic(err)
	}
}

// readText returns the first n bytes of a volume or snapshot.
func readText(cell *client.Cell, name string, n int) string {
	vol, err := cell.Open(context.Background(), name, client.OpenOptions{})
	if err != nil {
		log.Panic(err)
	}
	defer vol.Close()
	p := make([]byte, n)
	if _, err := vol.ReadAt(p, 0); err != nil {
		log.Panic(err)
	}
	return string(p)
}
