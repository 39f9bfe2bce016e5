package mclock

import (
	"errors"
	"strings"
	"testing"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
)

func TestBadParametersAreRefused(t *testing.T) {
	for _, c := range []struct {
		p    qos.Params
		says string
	}{
		{qos.Params{Reservation: qos.Rate{Bytes: -1}}, "reservation of -1"},
		{qos.Params{Limit: qos.Rate{Ops: -5}}, "limit of -5 ops/s"},
		{qos.Params{Reservation: qos.Rate{Bytes: 2}, Limit: qos.Rate{Bytes: 1}}, "below the reservation"},
		{qos.Params{Reservation: qos.Rate{Ops: 2}, Limit: qos.Rate{Ops: 1}}, "below the reservation"},
		{qos.Params{Limit: qos.Rate{Bytes: 1 << 51}}, "want at most"},
		{qos.Params{Reservation: qos.Rate{Ops: 1 << 40}}, "want at most"},
		{qos.Params{Weight: -1}, "weight -1"},
		{qos.Params{Weight: qos.MaxWeight + 1}, "weight 10001"},
		{qos.Params{Target: -time.Second}, "latency target"},
		{qos.Params{Target: time.Nanosecond}, "latency target"},
		{qos.Params{Target: time.Hour}, "latency target"},
	} {
		core := New(Options{})
		for _, err := range []error{core.SetClass(0, one, c.p), core.SetFlow(0, Key{1, one, 0}, c.p)} {
			if !errors.Is(err, errs.InvalidArgument) || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%+v: got %v, want an invalid argument: %s", c.p, err, c.says)
			}
		}
		if got := core.ParamsOf(Key{1, one, 0}); got != qos.Defaults(one) {
			t.Errorf("%+v was kept: %+v", c.p, got)
		}
	}
}

func TestDefaultsAreValid(t *testing.T) {
	for c := range 256 {
		if p := qos.Defaults(layout.Class(c)); p.Check() != nil || p.Weight == 0 {
			t.Errorf("class %v: %+v", layout.Class(c), p)
		}
	}
	if i, b := qos.Defaults(layout.ClassInference), qos.Defaults(layout.ClassBackground); i.Weight <= b.Weight || i.Target == 0 {
		t.Errorf("inference %+v, background %+v", i, b)
	}
}

func TestFlowOverridesAreBounded(t *testing.T) {
	c := New(Options{Flows: 2})
	for tenant := range layout.TenantID(3) {
		err := c.SetFlow(0, Key{tenant, one, 0}, qos.Params{Weight: 7})
		if (err == nil) != (tenant < 2) || err != nil && !errors.Is(err, errs.Overloaded) {
			t.Errorf("tenant %d: %v", tenant, err)
		}
	}
	c.ResetFlow(0, Key{0, one, 0})
	if err := c.SetFlow(0, Key{2, one, 0}, qos.Params{Weight: 7}); err != nil || c.ParamsOf(Key{2, one, 0}).Weight != 7 {
		t.Errorf("after a reset: %v", err)
	}
}
