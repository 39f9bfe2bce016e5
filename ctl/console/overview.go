package console

import (
	"strings"

	"strake/client"
	"strake/ctl/activity"
)

// How much of each list the overview shows.
const (
	overviewRows  = 5
	overviewRacks = 6
)

type overview struct {
	Room   string // empty if the leader does not report it
	Space  space
	Charts []titledChart
	Racks  paged[rack]
	Jobs   []job
	Scrub  scrubSummary
	Recent []client.Event
}

func overviewView(p *page) any {
	s := p.Status.Value
	return overview{
		Room:   activity.RoomText(s),
		Space:  space{s.TotalBytes, s.UsedBytes, s.ReservedBytes, s.OtherBytes}.Own(),
		Charts: p.charts(ranges[0].span),
		Racks:  paginate(p, "racks", overviewRacks, racksOf(p.servers())),
		Jobs:   head(p.jobs(), overviewRows),
		Scrub:  summarizeScrub(p.Scrub.Value),
		Recent: head(filter(p.Events.Value, func(e client.Event) bool { return !strings.HasPrefix(e.Name, "lease-") && e.Name != "epoch-closed" }), overviewRows),
	}
}

func eventsView(p *page) any {
	return paginate(p, "page", pageRows, filter(p.Events.Value, func(e client.Event) bool { return p.matches(e.Name, e.Text, e.Sentence, e.User) }))
}
