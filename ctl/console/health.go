package console

import (
	"regexp"
	"slices"
	"strings"

	"strake/client"
	"strake/ctl/activity"
	"strake/internal/errs"
)

// shownFindings is how many problems the overview shows before it is expanded. It shows all warnings.
const shownFindings = 3

// health is the cell's state in words.
type health struct {
	Label, Tone string
	Summary     string
	NextStep    string
	CanLose     string
	Findings    []finding // the worst first
	More        []finding // collapsed by default
}

// finding is a problem or a warning.
type finding struct{ Tone, Text, Advice string }

// isCause reports whether a problem is a failed server or device, which causes other problems.
func (f finding) isCause() bool { return failedPart.MatchString(f.Text) }

var failedPart = regexp.MustCompile(`^(\d+ )?(chunk |metadata )?(servers?|devices?) .*\b(is|are) (down|dead)\b`)

// Health describes the cell's health, or why its status is unavailable.
func (p *page) Health() health {
	switch err := p.Status.Err; {
	case p.Status.Denied() || errs.KindOf(err) == errs.Unauthenticated:
		return health{Label: "No access", Tone: "bad", Summary: err.Error(),
			NextStep: adviceOr(err, "restart the console with --credentials for an admin or client certificate")}
	case err != nil:
		return health{Label: "Unreachable", Tone: "bad", Summary: err.Error(),
			NextStep: adviceOr(err, "check --cell, and on each metadata server run: strake health")}
	case !p.Status.Known():
		return health{Label: "Connecting", Tone: "plain", Summary: "Waiting for the metadata servers at " + p.Address + "."}
	}
	return healthOf(p.Status.Value)
}

func adviceOr(err error, otherwise string) string {
	if hint := errs.HintOf(err); hint != "" {
		return hint
	}
	return otherwise
}

func healthOf(s client.CellStatus) health {
	h := health{Label: "Healthy", Tone: "good", Summary: "All servers are up, and all data has its full redundancy."}
	switch {
	case s.SegmentsLost > 0:
		h = health{Label: "Data unavailable", Tone: "bad", Summary: "Some data is missing more shards than its parity covers."}
	case s.Health == "at-risk":
		h = health{Label: "Data at risk", Tone: "bad", Summary: "Some data has no redundancy left. One more failure would make it unreadable."}
	case s.Health != "healthy":
		h = health{Label: "Degraded", Tone: "warn", Summary: "The cell needs attention."}
	case activity.HealthText(s.Health, s.ServersUp) == activity.NotReady:
		return health{Label: "Not ready", Tone: "plain", Summary: "The cell needs chunk servers to store data.", Findings: findings("plain", s.Warnings)}
	}
	problems := findings(h.Tone, s.Problems)
	slices.SortStableFunc(problems, func(a, b finding) int { return trueFirst(a.isCause(), b.isCause()) })
	if h.Tone != "good" {
		h.NextStep = nextStep(s, problems)
	}
	h.CanLose = activity.CanLoseText(s)
	shown := min(shownFindings, len(problems))
	h.Findings, h.More = slices.Concat(problems[:shown], findings("plain", s.Warnings)), problems[shown:]
	return h
}

// findings splits each text into its sentence and the advice on the following lines.
func findings(tone string, texts []string) (list []finding) {
	for _, text := range texts {
		sentence, advice, _ := strings.Cut(text, "\n")
		list = append(list, finding{tone, sentence, advice})
	}
	return list
}

// nextStep takes the advice from the worst problem that has any. If there are several problems,
// it says which one is meant.
func nextStep(s client.CellStatus, problems []finding) string {
	for i, f := range problems {
		if s.SegmentsLost == 0 && i > 0 && problems[0].isCause() && !f.isCause() {
			break
		}
		if f.Advice != "" {
			problems[i].Advice = "" // It is shown as the next step instead.
			if len(problems) == 1 {
				return f.Advice
			}
			return f.Text + "; " + f.Advice
		}
	}
	if s.SegmentsDegraded > 0 {
		return "follow the rebuild on the Repair page, or with: strake rebuild status"
	}
	return "check the affected server and its log: strake server ls"
}
