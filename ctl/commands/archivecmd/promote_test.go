package archivecmd

import (
	"strings"
	"testing"

	"strake/ctl/activity"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/proto/pb"
)

func reported(format string, before, promoted activity.Standbys) (string, error) {
	var out strings.Builder
	err := (&app{&cli.App{Out: &out, Format: format}}).reportPromotion("promote", before, promoted)
	return out.String(), err
}

func TestAPromotionReportsAllThatTheListShowed(t *testing.T) {
	for _, format := range []string{"text", "json"} {
		before := activity.Standbys{
			Standbys: []activity.Standby{{Pattern: "lab/*", Problem: "no route"}, {Pattern: "other/*", Problem: "irrelevant"}},
			Replicas: []activity.Replica{{Name: "lab/d", Kind: "volume", State: activity.StandbyFailing, Problem: "lost manifest; try: irrelevant"}},
		}
		out, err := reported(format, before, activity.Standbys{
			Replicas: []activity.Replica{{Name: "lab/d", Kind: "volume", State: pb.ReplicaPromoted, Step: "v1", Note: "renamed to e"}},
			Notices:  []activity.StandbyNotice{{Name: "lab/d", Text: "removed @v0"}},
		})
		for _, want := range []string{"no route", "lost manifest", "renamed to e", "removed @v0"} {
			if err != nil || !strings.Contains(out, want) || strings.Contains(out, "irrelevant") {
				t.Errorf("want %q, got %v: %s", want, err, out)
			}
		}
	}
}

func TestANameWithNothingToCopyDoesNotFailAPromotion(t *testing.T) {
	list := activity.Standbys{
		Replicas: []activity.Replica{{Name: "cold", State: pb.ReplicaStopped}},
		Notices:  []activity.StandbyNotice{{Name: "cold", Text: "its newest archive is evicted"}},
	}
	if out, err := reported("text", list, list); err != nil {
		t.Errorf("got %v: %s", err, out)
	}
	list.Replicas[0].Newer = "cold@live"
	if out, err := reported("text", list, list); errs.KindOf(err) != errs.Conflict || !strings.Contains(errs.HintOf(err), "archive restore") {
		t.Errorf("with a live version: got %v: %s", err, out)
	}
}
