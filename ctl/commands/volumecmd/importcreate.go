package volumecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
)

// minGrowth is the minimum headroom that import --create first tries to add when it grows a volume.
const minGrowth = 64 << 20

// creation holds the flags of import --create.
type creation struct {
	create bool
	size   cli.Size // 0 means as large as needed
	tier   cli.Tier
	volume client.VolumeOptions // without its size, class and tier
}

func (o *creation) addFlags(c *cobra.Command) {
	c.Flags().BoolVar(&o.create, "create", false, "create the volume, at the size that the source needs")
	c.Flags().Var(&o.size, "size", "with --create: the volume's size (default: the size needed)")
	c.Flags().IntVar(&o.volume.K, "k", 0, "with --create: data shards (default: as for volume create)")
	c.Flags().IntVar(&o.volume.M, "m", 0, "with --create: parity shards")
	c.Flags().BoolVar(&o.volume.Overcommit, "overcommit", false, "with --create: "+overcommitHelp)
	c.Flags().Var(&o.tier, "tier", "with --create: devices to store it on: hot or warm")
	c.Flags().BoolVar(&o.volume.ReserveSpace, "reserve-space", false, "with --create: "+reserveSpaceHelp)
	c.MarkFlagsMutuallyExclusive("overcommit", "reserve-space")
}

func (o *creation) check(cmd *cobra.Command, name string) error {
	given := cmd.Flags().Changed
	for _, flag := range []string{"size", "k", "m", "overcommit", "tier", "reserve-space"} {
		if given(flag) && !o.create {
			return cli.Usagef("--%s requires --create", flag)
		}
	}
	if given("k") != given("m") {
		return cli.Usagef("--k and --m must be given together, e.g. --k 4 --m 2")
	}
	bytes := int64(layout.MinVolumeBytes)
	if given("size") {
		bytes = o.size.WholeBlocks()
	}
	return checkVolume("create volume "+name, bytes, o.volume.K, o.volume.M, given("k"))
}

// flags returns the options as command-line flags.
func (o *creation) flags() string {
	text := " --create"
	if o.size > 0 {
		text += " --size " + o.size.String()
	}
	if o.volume.K > 0 {
		text += fmt.Sprintf(" --k %d --m %d", o.volume.K, o.volume.M)
	}
	if o.volume.Overcommit {
		text += " --overcommit"
	}
	if layout.Tier(o.tier) != layout.Hot {
		text += " --tier " + o.tier.String()
	}
	if o.volume.ReserveSpace {
		text += " --reserve-space"
	}
	return text
}

// creates reports whether the volume is to be created. With --skip, --create resumes
// in the volume that an earlier run created.
func (j *importJob) creates() bool { return j.create && j.skip == 0 }

// grows reports whether the volume's size follows the source.
func (j *importJob) grows() bool { return j.create && j.size == 0 }

// volumeSizeFor is the smallest size of a volume that holds the given number of bytes.
func volumeSizeFor(bytes int64) int64 {
	return max(layout.Blocks(bytes).Bytes(), layout.MinVolumeBytes)
}

func (j *importJob) createVolume(ctx context.Context) error {
	bytes := volumeSizeFor(j.needed())
	if !j.grows() {
		if bytes > j.size.WholeBlocks() {
			return errs.New(errs.OutOfRange, "import into "+j.name, "--size %s is too small: %d bytes are needed", &j.size, j.needed()).
				WithHint("omit --size, or give --size %s", nextSize(bytes))
		}
		bytes = j.size.WholeBlocks()
	}
	j.volume.Size, j.volume.Class, j.volume.Tier = bytes, j.app.Config.Class, j.tier.String()
	v, err := j.cell.CreateVolume(ctx, j.name, j.volume)
	if errors.Is(err, errs.AlreadyExists) {
		return errs.As(err, errs.AlreadyExists, "").(*errs.Error).WithHint("choose another name, or replace --create with --yes to overwrite the volume's content")
	}
	if err != nil {
		return overcommitHint(err)
	}
	j.created = &v
	for _, warning := range v.Warnings {
		j.notes.Add(strings.ReplaceAll(warning, "\n", "; "))
	}
	return nil
}

// grow makes the volume hold at least end bytes. It adds a quarter if the cell allows
// that, so that a long stream needs few steps; trim takes the excess back.
func (j *importJob) grow(ctx context.Context, vol *client.Volume, end int64) error {
	if !j.grows() {
		return doesNotFit(j.name, vol.Size(), end)
	}
	for extra := max(end/4, minGrowth); ; extra /= 16 {
		_, err := j.cell.ResizeVolumeWith(ctx, j.name, client.ResizeOptions{Size: volumeSizeFor(end + extra), Overcommit: j.volume.Overcommit})
		if err == nil {
			return vol.Refresh(ctx)
		}
		if extra == 0 || !errors.Is(err, errs.NoSpace) {
			return overcommitHint(err)
		}
	}
}

// trim shrinks a volume that grew to the size that end bytes need. It returns the
// volume's final size, or 0 without --create.
func (j *importJob) trim(ctx context.Context, now, end int64) (int64, error) {
	if !j.create {
		return 0, nil
	}
	want := max(volumeSizeFor(end), j.firstSize)
	if !j.grows() || now <= want {
		return now, nil
	}
	v, err := j.cell.ResizeVolume(ctx, j.name, want, true)
	return v.Size, err
}

// removeIfUnused removes a volume that this run created and failed to fill, so that the
// same command can be run again. It keeps the volume if another writer has opened it, or if the name now
// refers to a different volume.
func (j *importJob) removeIfUnused(ctx context.Context, cause error) {
	if j.created == nil || errors.Is(cause, errs.LeaseHeld) || errors.Is(cause, errs.LeaseLost) || errors.Is(cause, errs.StaleEpoch) {
		return
	}
	limit, cancel := j.app.AfterSignal(ctx, cli.StopStep)
	defer cancel()
	v, err := j.cell.Volume(limit, j.name)
	if err == nil && (v.ID != j.created.ID || v.Epoch > j.created.Epoch+1) {
		return
	}
	if err == nil {
		err = j.cell.RemoveVolume(limit, j.name, true)
	}
	if err != nil {
		j.notes.Add(fmt.Sprintf("the new volume %s is left behind: %v", j.name, err))
		return
	}
	j.created = nil
}

func (j *importJob) printCreated(w io.Writer, bytes int64) {
	if v := j.created; v != nil {
		j.size.NoteRounding(w)
		fmt.Fprintf(w, "created %s: %s (%d bytes), %d+%d, class %s\n", v.Name, layout.SizeText(uint64(bytes)), bytes, v.K, v.M, v.Class)
	}
}
