package csi

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

func TestSanity(t *testing.T) {
	for _, accessType := range []string{"mount", "block"} {
		t.Run(accessType, func(t *testing.T) {
			w, n := newWorldWithNode(t)
			attributes := filepath.Join(w.dir, "attributes.yaml")
			check(t, os.WriteFile(attributes, []byte("class: inference\n"), 0o644))
			out, err := n.run(tool(t, "sanity", "csi-sanity"), "--ginkgo.no-color", "--csi.endpoint=unix://"+n.socket, "--csi.controllerendpoint=unix://"+w.socket,
				"--csi.mountdir="+n.dir+"/pod", "--csi.stagingdir="+n.dir+"/staging", "--csi.testvolumeaccesstype="+accessType,
				"--csi.testvolumesize=67108864", "--csi.testvolumeexpandsize=134217728", "--csi.testvolumemutableparameters="+attributes)
			check(t, err)
			summary := regexp.MustCompile(`SUCCESS! -- [1-9]\d+ Passed.*`).FindString(out)
			if summary == "" {
				t.Fatalf("no specs have passed:\n%s", out)
			}
			t.Log(summary)
			volumes, err := w.cell.Volumes(t.Context(), "", false)
			if devices := n.devices(); err != nil || len(volumes)+len(devices) > 0 {
				t.Errorf("left behind: volumes %v, devices %v (%v)", volumes, devices, err)
			}
		})
	}
}
