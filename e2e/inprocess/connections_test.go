package inprocess

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"strake/client"
	"strake/internal/network/memnet"
)

func TestAServerWithTooManyConnectionsSaysSoAndStillServesInference(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := Start(t, Options{Network: memnet.New(), Chunkds: 3, Connections: 12}), t.Context()
		admin := c.Dial()
		c.WaitUp(admin, 3)
		open := func(o client.OpenOptions) *client.Volume {
			v, err := c.Dial().Open(ctx, "v", o)
			if err != nil {
				t.Fatal(err)
			}
			return v
		}
		read := func(v *client.Volume) error {
			_, err := v.ReadAt(make([]byte, 4096), 0)
			return err
		}
		warns := func() bool {
			status, err := admin.Status(ctx)
			return err == nil && strings.Contains(fmt.Sprint(status.Warnings), "too many connections")
		}
		if _, err := admin.CreateVolume(ctx, "v", client.VolumeOptions{Size: 1 << 20}); err != nil {
			t.Fatal(err)
		}
		writer := open(client.OpenOptions{Write: true})
		if _, err := writer.WriteAt([]byte("data"), 0); err != nil || writer.Close() != nil {
			t.Fatal("cannot fill the volume:", err)
		}
		var crowd []*client.Volume
		for range 48 {
			crowd = append(crowd, open(client.OpenOptions{Class: "training"}))
			time.Sleep(10 * time.Second)
		}
		if warns() {
			t.Error("the status warns although idle connections have made room")
		}

		results, end := make(chan error, len(crowd)), time.Now().Add(30*time.Second)
		for _, v := range crowd {
			go func() {
				var err error
				for ; err == nil && time.Now().Before(end); time.Sleep(time.Second) {
					err = read(v)
				}
				results <- err
			}()
		}
		if err := <-results; err == nil || !strings.Contains(err.Error(), "too many connections") {
			t.Errorf("a reader beyond the limit got: %v", err)
		}
		if err := read(open(client.OpenOptions{Class: "inference"})); err != nil || !warns() {
			t.Errorf("inference got %v, and the status warns: %v", err, warns())
		}
		time.Sleep(11 * time.Minute)
		if warns() {
			t.Error("the status still warns")
		}
	})
}
