package standby

import (
	"fmt"
	"strings"

	"strake/client/archive/internal/follow"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/versions"
	"strake/internal/errs"
)

// maxNamesBytes keeps a message with a list of names within the length that the leader stores.
const maxNamesBytes = 700

// describe adds a plan's notices, which are messages for the user, to the job's report to the leader. It
// returns an error if a tag's name will refer to different data than it does in the source.
func (j *job) describe(r follow.Replica, list []versions.Version, plan follow.Plan) error {
	if v, ok := follow.LeftOut(r, list); ok {
		j.notice(fmt.Sprintf("its newest archive, %s@%s, is evicted or removed in the source cell, and is not copied; `strake archive restore --as` gets it",
			j.sibling(v.Dir), v.Listed))
	}
	for _, v := range list {
		if v.MayReplace != "" {
			j.notice(v.Doubt())
		}
	}
	const reused = "the source has given these names to other data, and they still mean the earlier data here: "
	var tags []string
	for _, v := range plan.Misnamed {
		if v.Kind == format.KindTag {
			tags = append(tags, v.Name)
		} else {
			j.notice(reused + "@" + v.Name)
		}
	}
	if len(tags) == 0 {
		return nil
	}
	return errs.New(errs.Conflict, "", "%s", reused+namesText(tags)).
		WithHint("finish this cell's upgrade with `strake cell finalize`, which lets the standby rename tags")
}

// leftoverNotices describes what the replica keeps although its source may no longer have it. kind is
// "tags" or "checkpoints".
func leftoverNotices(kind string, l follow.Leftovers) (notices []string) {
	if len(l.Removed) > 0 {
		notices = append(notices, "it keeps "+kind+" that the source has removed: "+namesText(l.Removed))
	}
	if len(l.Unarchived) > 0 {
		notices = append(notices, "it keeps "+kind+" whose archives are gone, and that the source may have removed: "+namesText(l.Unarchived))
	}
	return notices
}

// namesText lists the names of versions, and counts those that do not fit.
func namesText(names []string) (text string) {
	for i, name := range names {
		if len(text) > maxNamesBytes {
			return fmt.Sprintf("%sand %d more", text, len(names)-i)
		}
		text += "@" + name + ", "
	}
	return strings.TrimSuffix(text, ", ")
}
