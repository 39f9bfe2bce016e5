package console

import (
	"cmp"
	"slices"

	"strake/client"
)

// job is a reservation, and the rate that is delivered to it.
type job struct {
	client.Reservation
	// Gets is the job's own rate if its I/O names the job, or else that of its tenant in its class.
	Gets client.Rate
}

// Share returns the fraction of the reservation that the job gets, by bytes or by operations, whichever
// fraction is larger.
func (j job) Share() float64 {
	return max(ratio(float64(j.Gets.Bytes), float64(j.Rate.Bytes)), ratio(float64(j.Gets.Ops), float64(j.Rate.Ops)))
}

// jobs returns all jobs, those that have stalled longest first.
func (p *page) jobs() (list []job) {
	for _, r := range p.Jobs.Value.List {
		j := job{r, r.Served}
		if r.Bound {
			j.Gets = r.Delivered
		}
		list = append(list, j)
	}
	slices.SortFunc(list, func(a, b job) int { return cmp.Or(cmp.Compare(b.Stall, a.Stall), cmp.Compare(a.Job, b.Job)) })
	return list
}

type jobList struct {
	paged[job]
	Count    int
	Reserved int64 // bytes per second in the hot tier
	Stalled  int   // jobs that have waited for data
	Unbound  bool  // a job on this page shows its tenant's rate
}

func jobsView(p *page) any {
	all := p.jobs()
	view := jobList{Count: len(all), paged: paginate(p, "page", pageRows, filter(all, func(j job) bool { return p.matches(j.Job, j.Tenant, j.Class) }))}
	view.Unbound = slices.ContainsFunc(view.Rows, func(j job) bool { return !j.Bound })
	for _, j := range all {
		if j.Tier != "warm" {
			view.Reserved += j.Rate.Bytes + j.CheckpointBytes
		}
		if j.Stall > 0 {
			view.Stalled++
		}
	}
	return view
}
