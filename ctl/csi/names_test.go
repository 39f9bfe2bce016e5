package csi

import (
	"strings"
	"testing"

	"strake/internal/layout"
)

func FuzzNamesBecomeValidAndStayDistinct(f *testing.F) {
	for _, name := range []string{"pvc-0b1f", "PVC-0B1F", "csi.readers", "../ü", "-", strings.Repeat("a", 63), strings.Repeat("a", 128)} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		got := validName(name)
		if err := layout.CheckName("volume", got); err != nil || strings.HasPrefix(got, ownPrefix) {
			t.Fatalf("%q became %q: %v", name, got, err)
		}
		for _, other := range []string{name + "a", strings.ToLower(name)} {
			if other != name && validName(other) == got {
				t.Fatalf("%q and %q both became %q", name, other, got)
			}
		}
	})
}

func TestTheNamespaceDefaultReachesItsTenantOnlyIfItIsMapped(t *testing.T) {
	mapped, shared := Tenants{ByNamespace: map[string]string{"default": "default"}}, Tenants{Shared: []string{"public"}}
	if v, err := shared.dataset("default", "images@v1"); err == nil {
		t.Errorf("a pod mounts %s", v)
	}
	if tenant, err := shared.forPods("default"); err == nil {
		t.Errorf("a pod gets an agent for tenant %s", tenant)
	}
	if _, err := shared.dataset("default", "public/images@v1"); err != nil {
		t.Error(err)
	}
	if _, err := mapped.dataset("default", "images@v1"); err != nil {
		t.Error(err)
	}
}

func FuzzAnInlineDatasetBelongsToItsNamespace(f *testing.F) {
	for _, text := range []string{"images@v1", "b/images@v1", "a/../b/images@v1", "images@v1/b/c", "default/images@v1", "strake://b/images@v1"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if v, err := (Tenants{}).dataset("a", text); err == nil && (!strings.HasPrefix(v.String(), "a/") || v.Snapshot == "") {
			t.Fatalf("%q became %s", text, v)
		}
	})
}
