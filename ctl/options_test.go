package ctl

import (
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"strake/client"
)

// The agent decodes into client.VolumeOptions itself, and package csi has its own test.
func TestEveryFrontEndOffersEveryVolumeOption(t *testing.T) {
	python, err := os.ReadFile("../client/python/strake/_cell.py")
	must(t, err)
	createVolume := string(regexp.MustCompile(`(?s)def create_volume\(.*?def `).Find(python))
	for field := range reflect.TypeFor[client.VolumeOptions]().Fields() {
		key := strings.ToLower(regexp.MustCompile(`\B[A-Z]`).ReplaceAllString(field.Name, "_$0"))
		if !strings.EqualFold(key, field.Name) && field.Tag.Get("json") != key {
			t.Errorf("the agent does not know %s", key)
		}
		if !strings.Contains(createVolume, `"`+key+`":`) {
			t.Errorf("Python's create_volume does not send %s", key)
		}
		for _, verb := range []string{"create", "import"} {
			c, _, err := Tree().Find([]string{"volume", verb})
			must(t, err)
			if flag := strings.ReplaceAll(key, "_", "-"); c.Flag(flag) == nil {
				t.Errorf("volume %s lacks --%s", verb, flag)
			}
		}
	}
}
