package nvmet

import (
	"log/slog"
	"testing"
	"testing/synctest"

	"strake/client"
	"strake/e2e/inprocess"
	"strake/internal/network/memnet"
)

// The steps that it runs are those of Start that need no kernel.
func TestAVolumeThatIsGoneOrHeldKeepsNoOtherFromBeingExported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := inprocess.Start(t, inprocess.Options{Chunkds: 2, Network: memnet.New()})
		cell := c.Dial()
		for _, name := range []string{"b-held", "c"} {
			if _, err := cell.CreateVolume(t.Context(), name, client.VolumeOptions{Size: 1 << 20}); err != nil {
				t.Fatal(err)
			}
		}
		writer, err := c.Dial().Open(t.Context(), "b-held", client.OpenOptions{Write: true})
		if err != nil {
			t.Fatal(err)
		}
		defer writer.Close()
		start := func(volumes ...string) (*Gateway, error) {
			g := &Gateway{cfg: Config{Volumes: volumes, Logger: slog.New(slog.DiscardHandler)}}
			if err := g.findVolumes(t.Context(), cell); err != nil {
				return g, err
			}
			return g, g.open(t.Context())
		}
		g, err := start("c", "b-held", "a@gone")
		if err != nil || len(g.paths) != 1 {
			t.Fatalf("got %d paths, %v; want one", len(g.paths), err)
		}
		defer g.paths[0].release()
		if p := g.paths[0]; p.name != "c" || p.current() != Active || p.group != 3 {
			t.Errorf("%s is %s in ANA group %d; want c active in the group that it has beside the others", p.name, p.current(), p.group)
		}
		if _, err := start("a@gone", "b-held"); client.KindOf(err) != client.ErrLeaseHeld {
			t.Errorf("without any volume to export, got %v", err)
		}
	})
}
