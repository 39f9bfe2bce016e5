package qoscmd

import (
	"strings"
	"testing"

	"strake/client"
)

func TestCalibrationTableListsRatesAndErrors(t *testing.T) {
	var out strings.Builder
	calibrationTable(&out, []client.Calibration{{Server: 1, ReadBytes: 60 << 20, WriteBytes: 40 << 20}, {Server: 9, Error: "away"}})
	if text := out.String(); strings.Count(text, "MiB/s") != 2 || !strings.Contains(text, "away") {
		t.Errorf("the table:\n%s", text)
	}
}
