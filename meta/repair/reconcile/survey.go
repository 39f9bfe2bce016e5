package reconcile

import (
	"time"

	"strake/meta/state"
)

const (
	// surveyAlways is the number of devices up to which a survey is cheap enough to run on every call.
	surveyAlways = 512
	// surveyPerDevice is the pause between surveys for each device, which keeps their
	// cost at a few percent of a core.
	surveyPerDevice = 80 * time.Microsecond
	// maxSurveyPause is just under the leader's interval, so that an idle leader skips none.
	maxSurveyPause = 900 * time.Millisecond
)

// Survey paces work that reads every device of the cell. The zero value is due.
type Survey struct {
	fleet uint64        // View.FleetChanged at the last survey
	next  time.Duration // when the next is due
}

// Due reports whether the work should be done now, and if so counts it as done. It is due when
// a record of a server or device has changed, after a pause that grows with the cell, and
// always in a small cell.
func (s *Survey) Due(view *state.View, now time.Duration) bool {
	_, devices := view.FleetSize()
	if devices > surveyAlways && view.FleetChanged() <= s.fleet && now < s.next {
		return false
	}
	s.fleet, s.next = view.FleetChanged(), now+min(time.Duration(devices)*surveyPerDevice, maxSurveyPause)
	return true
}
