package csi

import (
	"errors"
	"reflect"
	"testing"

	"google.golang.org/grpc/codes"
)

func TestAStorageClassCanSetEveryVolumeOption(t *testing.T) {
	var p parameters
	if err := p.read(values{"k": "2", "m": "1", "class": "inference", "tier": "warm", "overcommit": "true", "reserve-space": "true"}, storageClassKeys); err != nil {
		t.Fatal(err)
	}
	p.volume.Size, p.volume.Class = mib, p.Class
	for field, value := range reflect.ValueOf(p.volume).Fields() {
		if value.IsZero() {
			t.Errorf("no parameter sets %s", field.Name)
		}
	}
}

func TestAStorageClassReservesSpaceForClonesToo(t *testing.T) {
	run(t, func(f fixture) {
		reserve := values{"reserve-space": "true"}
		f.ok(errors.Join(f.create("new", mib, "", reserve), f.create("clone", mib, "new", reserve)))
		for _, name := range []string{"new", "clone"} {
			if v, err := f.cell.Volume(f.ctx, name); err != nil || v.GuaranteedBytes == 0 {
				f.Errorf("%+v, %v", v, err)
			}
		}
	})
}

func TestAStorageClassPrefixesTheNamesOfItsVolumes(t *testing.T) {
	run(t, func(f fixture) {
		gold := values{"name-prefix": " Gold- "}
		f.ok(errors.Join(f.create("pvc-1", mib, "", gold), f.create("pvc-1", mib, "", gold), second(f.cell.Volume(f.ctx, "gold-pvc-1"))))
		f.refused(f.create("pvc-2", mib, "", values{"name-prefix": "ckpt."}), codes.InvalidArgument, "reserved")
	})
}
