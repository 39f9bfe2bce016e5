package archivecmd

import (
	"context"
	"strings"

	"github.com/spf13/pflag"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/retention"
)

// withChosenContent gives a policy the defaults for tags and checkpoints, except where a flag has turned those off.
func withChosenContent(flags *pflag.FlagSet, p client.Policy) client.Policy {
	noTags, noCheckpoints := flags.Changed("tags") && !p.Tags, flags.Changed("checkpoints") && !p.Checkpoints
	p = p.WithDefaults()
	p.Tags, p.Checkpoints, p.Partial = p.Tags && !noTags, p.Checkpoints && !noCheckpoints, noTags || noCheckpoints
	return p
}

func coverageOf(p client.Policy) retention.Coverage {
	return retention.Coverage{Scheduled: p.Every > 0, Archived: p.URL != "", Tags: p.Tags, Checkpoints: p.Checkpoints}
}

// checkBackupsContinue refuses a policy that would end backups: those of the policy old that it replaces, or those that
// a broader pattern makes of the volumes that it takes over.
func checkBackupsContinue(ctx context.Context, cell *client.Cell, old, p client.Policy) error {
	replaced := []client.Policy{old}
	if layout.IsPattern(p.Volume) && (!p.Checkpoints || p.Every > 0 || p.Tags || p.EvictAfter > 0) { // else it is only for runs
		all, err := cell.Policies(ctx)
		if err != nil {
			return err
		}
		for _, other := range all {
			if takesOver(p, other) {
				replaced = append(replaced, other)
			}
		}
	}
	for _, other := range replaced {
		before := coverageOf(other)
		if p.Partial { // the flags have asked for that
			before.Tags, before.Checkpoints = false, false
		}
		if ended := before.EndedBy(coverageOf(p)); len(ended) > 0 {
			return errs.New(errs.InvalidArgument, "", "it would end the %s of %s", strings.Join(ended, " and the "), qualified(other.Volume)).
				WithHint("repeat the current settings (%s), or add --yes", strings.Join(settingsOf(other, p), " "))
		}
	}
	return nil
}

// takesOver reports whether the policy of a pattern would replace a volume's copy of another pattern.
func takesOver(p, copied client.Policy) bool {
	pattern, _ := layout.ParsePattern(p.Volume) // The cell has accepted all three names.
	from, _ := layout.ParsePattern(copied.From)
	volume, _ := layout.ParseVolumeName(copied.Volume)
	return copied.From != "" && pattern.Covers(volume) && pattern.Outranks(from)
}
