package activity

import (
	"maps"
	"slices"

	"strake/client"
)

// Objectives returns what `strake slo` would have shown at the time of the sample.
func (l *Sample) Objectives() []Attainment {
	var classes []client.Class
	for _, number := range slices.Sorted(maps.Keys(l.Classes)) {
		classes = append(classes, l.Classes[number].Class)
	}
	return Enforced(Attainments(classes, l.Servers), l.Enforcements)
}

// sloMissed is the part of requests that an objective lets take longer.
const sloMissed = 0.01

// Attainment is how a class's objective was kept.
type Attainment struct {
	Class    string  `json:"class"`
	P99Ns    int64   `json:"p99_ns"`
	Bytes    int64   `json:"bytes"`
	Judged5m uint64  `json:"judged_5m"`
	Kept5m   float64 `json:"kept_5m"` // part of the requests; 1 when there were none
	Burn5m   float64 `json:"burn_5m"` // 1: exactly as many late ones as the objective allows
	Judged1h uint64  `json:"judged_1h"`
	Kept1h   float64 `json:"kept_1h"`
	Burn1h   float64 `json:"burn_1h"`
	Met      bool    `json:"met"` // over the hour

	Silent []uint64 `json:"silent_servers,omitempty"` // their requests are not counted

	Enforcement *client.Enforcement `json:"enforcement,omitempty"`
}

// Attainments sums the servers' counts up.
func Attainments(classes []client.Class, servers []client.ServerFigures) (list []Attainment) {
	var silent []uint64
	for _, s := range servers {
		if s.Err != nil {
			silent = append(silent, s.Server.ID)
		}
	}
	for _, c := range classes {
		if c.SLO == 0 {
			continue
		}
		sum := client.SLOFigures{}
		for _, s := range servers {
			for _, o := range s.SLOs {
				if o.Class == c.Number {
					sum.Judged5m, sum.Late5m = sum.Judged5m+o.Judged5m, sum.Late5m+o.Late5m
					sum.Judged1h, sum.Late1h = sum.Judged1h+o.Judged1h, sum.Late1h+o.Late1h
				}
			}
		}
		late := func(late, judged uint64) float64 {
			if judged == 0 {
				return 0
			}
			return float64(late) / float64(judged)
		}
		short, hour := late(sum.Late5m, sum.Judged5m), late(sum.Late1h, sum.Judged1h)
		list = append(list, Attainment{Class: c.Name, P99Ns: int64(c.SLO), Bytes: c.SLOBytes, Judged5m: sum.Judged5m, Kept5m: 1 - short, Burn5m: short / sloMissed,
			Judged1h: sum.Judged1h, Kept1h: 1 - hour, Burn1h: hour / sloMissed, Met: hour <= sloMissed, Silent: silent})
	}
	return list
}
