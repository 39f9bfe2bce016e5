package volumecmd

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/task"
)

const reserveSpaceHelp = "guarantee the space for its whole size, whatever other volumes write"

// settings are the flags of volume set.
type settings struct {
	class     string
	limit     cli.Size
	limitOps  int64
	reserve   bool
	emergency time.Duration
	geometry  client.GeometryOptions
	wait      bool
}

const setHelp = `Change the settings that are given. If one of several cannot be changed, the command stops, and its
error says which were changed and which were not. Two commands that change one volume at the same
time may each win for some of the settings.

The class and the limits also cover the volume's snapshots and tags, and reach open handles within a
second. A handle that was opened with a class of its own keeps that. A limit is for the reads and writes
of all clients together, without parity.

--k and --m change the geometry while the volume stays in use. Its data is then rewritten in the background,
with that of its snapshots and tags. A snapshot that is open waits until it is closed.

--emergency-reserve lets one volume of a full cell write a little more, so that its file system can
be mounted, files deleted and fstrim run. Stop the programs that filled it first, or they use up the
reserve too. The first release gives a third of it, and one after that is used up gives the rest.
Only an administrator can release it.`

func (a *app) volumeSet() *cobra.Command {
	var s settings
	c := &cobra.Command{
		Use: "set NAME", Short: "change a volume's settings", Long: setHelp, Args: cli.ExactArgs(1),
		Example: "  strake volume set db --class inference\n  strake volume set scratch --limit 200MiB --limit-iops 5000\n  strake volume set train --k 8 --m 2 --wait\n" +
			"  strake volume set db --reserve-space\n  strake volume set db --reserve-space=false\n  strake volume set train --emergency-reserve 1h",
		RunE: func(cmd *cobra.Command, args []string) error {
			given := cmd.Flags().Changed
			if err := s.check(given); err != nil {
				return err
			}
			a.WarnOfTinyRates(cmd.Flags())
			if given("emergency-reserve") {
				args[0] = a.AsAdministrator(args[0])
			}
			return a.WithVolume(cmd.Context(), "set volume", args[0], func(ctx context.Context, cell *client.Cell) error {
				changes := s.changes(ctx, cell, args[0], given)
				v, err := applyChanges(changes)
				if err != nil {
					return err
				}
				if s.wait {
					warnings := v.Warnings
					v, err = a.awaitReshape(ctx, cell, v)
					if err != nil {
						return errs.Wrap(err, "changed %s", flagsText(changes))
					}
					v.Warnings = warnings
				}
				return a.Print(v, func(w io.Writer) {
					volumePairs(w, v)
					cli.PrintWarnings(w, v.Warnings)
				})
			})
		},
	}
	f := c.Flags()
	f.StringVar(&s.class, "class", "", "default class")
	f.Var(&s.limit, "limit", "maximum bytes per second; at least 256KiB; 0: unlimited")
	f.Int64Var(&s.limitOps, "limit-iops", 0, "maximum reads and writes per second; 0: unlimited")
	f.BoolVar(&s.reserve, "reserve-space", false, reserveSpaceHelp+"; =false ends that")
	f.DurationVar(&s.emergency, "emergency-reserve", 0, "let it use the emergency reserve for this long, up to 24h; 0 ends that")
	f.IntVar(&s.geometry.K, "k", 0, "data shards, 1 to 16")
	f.IntVar(&s.geometry.M, "m", 0, "parity shards, 1 to 4: how many servers may be lost")
	f.BoolVar(&s.geometry.Overcommit, "overcommit", false, "allow a geometry with which its size exceeds the cell's capacity; rewriting pauses while the cell is full")
	f.BoolVar(&s.geometry.WeakenClones, "yes", false, "confirm a lower --m although the volume's clones then survive fewer failures too")
	f.BoolVar(&s.wait, "wait", false, "wait until all data has the new geometry, and show progress")
	return c
}

func (s *settings) check(given func(flag string) bool) error {
	s.class = strings.TrimSpace(s.class)
	switch {
	case !slices.ContainsFunc([]string{"class", "limit", "limit-iops", "reserve-space", "emergency-reserve", "k", "m"}, given):
		return cli.Usagef("nothing to change: give --class, --limit, --limit-iops, --k and --m, --reserve-space or --emergency-reserve")
	case s.class == "" && given("class"):
		return cli.Usagef("--class is empty; `strake class ls` lists the classes")
	case given("k") != given("m"):
		return cli.Usagef("--k and --m must be given together, e.g. --k 4 --m 2")
	case s.emergency < 0 || s.emergency > layout.MaxEmergency:
		return errs.New(errs.InvalidArgument, "set volume", "invalid --emergency-reserve %v", s.emergency).
			WithHint("give a time of up to 24h, or 0 to end the use of the reserve")
	}
	return checkVolume("set volume", layout.MinVolumeBytes, s.geometry.K, s.geometry.M, given("k"))
}

// stalledPolls is the number of consecutive polls without progress after which the command prints what a
// change is waiting for. It does not print at once because the cause, such as a clone or a reader, may be
// transient.
const stalledPolls = 6

// stall tells the user why a change of geometry or tier makes no progress, once for each reason.
type stall struct {
	polls      int    // consecutive polls without progress
	lastReason string // the last reason that was printed
}

func (s *stall) observe(a *app, v client.VolumeInfo, progress bool) {
	s.polls++
	if progress {
		s.polls = 0
	}
	if s.polls >= stalledPolls && v.WaitsFor != "" && v.WaitsFor != s.lastReason {
		s.lastReason = v.WaitsFor
		a.Warnf("%s waits: %s", v.Name, waitText(v))
	}
}

// awaitReshape waits until all data of a volume has its geometry.
func (a *app) awaitReshape(ctx context.Context, cell *client.Cell, v client.VolumeInfo) (_ client.VolumeInfo, err error) {
	left := v.ReshapeBytes
	var stalled stall
	p := a.NewProgress("rewrite "+v.Name, int64(left))
	defer p.Finish()
	for name := v.Name; v.ReshapeBytes > 0; {
		if err := task.Real.Sleep(ctx, movePoll); err != nil {
			return v, errs.Wrap(err, "wait for the rewriting of %s, which continues in the background", name)
		}
		if v, err = sameVolume(ctx, cell, v); err != nil {
			return v, err
		}
		stalled.observe(a, v, v.ReshapeBytes < left)
		if v.ReshapeBytes < left {
			p.Add(int64(left - v.ReshapeBytes))
			left = v.ReshapeBytes
		}
	}
	return v, nil
}

func reshapeText(v client.VolumeInfo) string {
	if v.ReshapeBytes == 0 {
		return ""
	}
	return layout.SizeText(v.ReshapeBytes) + " still have a former geometry"
}

// change is one call to the cell, which changes all of its settings or none.
type change struct {
	// flags are the command-line flags that this call applies.
	flags []string
	apply func() (client.VolumeInfo, error)
}

// changes returns the calls that the given flags need, in the order in which they are made.
func (s *settings) changes(ctx context.Context, cell *client.Cell, name string, given func(flag string) bool) (list []change) {
	qosChange := client.QoSChange{Class: s.class}
	if given("limit") {
		qosChange.LimitBytes = new(int64(s.limit))
	}
	if given("limit-iops") {
		qosChange.LimitOps = &s.limitOps
	}
	add := func(flags []string, apply func() (client.VolumeInfo, error)) {
		flags = slices.DeleteFunc(flags, func(flag string) bool { return !given(flag) })
		if len(flags) > 0 {
			list = append(list, change{flags, apply})
		}
	}
	add([]string{"class", "limit", "limit-iops"}, func() (client.VolumeInfo, error) {
		return cell.SetVolumeQoS(ctx, name, qosChange)
	})
	add([]string{"emergency-reserve"}, func() (client.VolumeInfo, error) {
		return cell.ReleaseEmergencyReserve(ctx, name, s.emergency)
	})
	// A reservation ends before the geometry changes, and begins after it, so that only the final combination must fit.
	reserve := func() (client.VolumeInfo, error) { return cell.ReserveSpace(ctx, name, s.reserve) }
	if !s.reserve {
		add([]string{"reserve-space"}, reserve)
	}
	add([]string{"k", "m"}, func() (client.VolumeInfo, error) {
		v, err := cell.SetGeometry(ctx, name, s.geometry)
		return v, overcommitHint(err)
	})
	if s.reserve {
		add([]string{"reserve-space"}, reserve)
	}
	return list
}

// applyChanges makes the changes, and stops at the first that fails. It undoes nothing, because that could
// fail too. If several flags were given, the error states the outcome of each.
func applyChanges(changes []change) (v client.VolumeInfo, err error) {
	severalFlags := len(changes) > 1 || len(changes[0].flags) > 1
	var warnings []string
	for i, c := range changes {
		v, err = c.apply()
		if err != nil && severalFlags {
			return v, errs.Wrap(err, "%s", outcomeText(changes, i, err))
		}
		if err != nil {
			return v, err
		}
		warnings = append(warnings, v.Warnings...)
	}
	v.Warnings = warnings
	return v, nil
}

// outcomeText says which flags have taken effect, given the error of changes[failed].
func outcomeText(changes []change, failed int, err error) string {
	text := "changed " + cmp.Or(flagsText(changes[:failed]), "nothing")
	if untried := flagsText(changes[failed+1:]); untried != "" {
		text += "; did not try " + untried
	}
	switch errs.KindOf(err) {
	case errs.Unavailable, errs.NotLeader, errs.Deadline, errs.Canceled: // The cell may have acted without replying.
		return text + "; may or may not have changed " + flagsText(changes[failed:failed+1])
	}
	return text + "; could not change " + flagsText(changes[failed:failed+1])
}

func flagsText(changes []change) string {
	var flags []string
	for _, c := range changes {
		for _, flag := range c.flags {
			flags = append(flags, "--"+flag)
		}
	}
	return strings.Join(flags, ", ")
}

func limitText(v client.VolumeInfo) string {
	if v.Limit == (client.Rate{}) {
		return ""
	}
	return qos.Rate(v.Limit).String()
}

func guaranteeText(v client.VolumeInfo) string {
	if v.GuaranteedBytes == 0 {
		return ""
	}
	return layout.SizeText(v.GuaranteedBytes) + " are reserved for its whole size, with parity and room for garbage collection"
}

func emergencyText(v client.VolumeInfo) string {
	if v.EmergencyUntil.IsZero() {
		return ""
	}
	return "it may use the emergency reserve until " + v.EmergencyUntil.Format("2006-01-02 15:04:05 UTC")
}
