package volumecmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/s3"
	"strake/ctl/cli"
	"strake/ctl/hostio"
	"strake/internal/errs"
	"strake/internal/layout"
)

// importOptions holds the flags of volume import.
type importOptions struct {
	offset, flushEvery, skip cli.Size
	force, yes               bool
	checksum                 checksumFlags
	allowChanges             bool
	class                    string
	stopTimeout              time.Duration
	object                   objectOptions
	creation
}

const importHelp = `Copy a file, a block device, a pipe, standard input (-), an object (s3://BUCKET/KEY) or a directory
into a volume. A directory is stored as the stream that "tar c" would write. A qcow2, VMDK or
compressed file is copied as it is, not converted.

If the volume holds data where the source would go, the command needs --yes. The rest of the volume
keeps its content. Holes and zero blocks take no space, and still replace the old content.

--create creates the volume at the size needed. -o json prints {"flushed_bytes":N} after each flush.

` + checksumHelp + `

SIGTERM and Ctrl-C stop the import within a second: it flushes what it has read if the cell
responds in time, releases the volume, and prints the command that resumes (--skip). The exit code
is then 1, and the JSON result has "complete": false. A resumed import fails unless the volume holds the
skipped bytes. Of an object, it compares the ETag and the last 64 KiB of those bytes.`

func (a *app) volumeImport() *cobra.Command {
	o := importOptions{flushEvery: 64 << 20}
	c := &cobra.Command{
		Use: "import NAME SOURCE", Short: "copy a file, a device, a directory (as a tar stream) or standard input into a volume", Args: cli.ExactArgs(2),
		Long: importHelp,
		Example: "  strake volume import train dataset.tar\n  strake volume import train /data/imagenet --create\n  zcat x.gz | strake volume import train -\n" +
			"  strake volume import train dataset.tar --skip 64MiB",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.creation.check(cmd, args[0]); err != nil {
				return err
			}
			if o.stopTimeout <= 0 {
				return cli.Usagef("--stop-timeout must be positive")
			}
			a.SetStopTimeout(o.stopTimeout)
			defer cli.SurviveBrokenPipe()() // so that the volume is released
			job := &importJob{app: a, importOptions: o, name: args[0], path: args[1], notes: a.NewNotes()}
			return job.run(cmd.Context(), cmd.InOrStdin())
		},
	}
	c.Flags().Var(&o.offset, "offset", "offset in the volume at which the source begins")
	c.Flags().Var(&o.skip, "skip", "resume an import: skip this many bytes of the source, which the volume already has")
	c.Flags().Var(&o.flushEvery, "flush-every", "flush after each such amount of data, at least 4MiB")
	c.Flags().BoolVar(&o.force, "force", false, "take the volume over from a live writer, which is fenced")
	c.Flags().BoolVar(&o.yes, "yes", false, "confirm that data in the volume is overwritten")
	c.Flags().BoolVar(&o.allowChanges, "allow-changes", false, "accept files that change while they are read, and a device that is mounted")
	o.checksum.add(c)
	cli.JobFlag(c)
	c.Flags().StringVar(&o.class, "class", "", "class of its writes (default: the volume's)")
	c.Flags().DurationVar(&o.stopTimeout, "stop-timeout", cli.DefaultStopTimeout, "how long to wait for the last flush after a signal")
	o.creation.addFlags(c)
	o.object.addFlags(c)
	return a.WithMetrics(c)
}

// importJob is one run of volume import.
type importJob struct {
	app *app
	importOptions
	name, path string
	notes      *cli.Notes

	source    *hostio.Source
	unread    int64 // the skipped bytes of an object that are not downloaded
	cell      *client.Cell
	created   *client.VolumeInfo // set if this run created the volume
	firstSize int64              // the volume's size before this import grew it
}

func (j *importJob) run(ctx context.Context, stdin io.Reader) (err error) {
	if s3.IsURL(j.path) {
		j.source, err = j.openObject(ctx)
	} else {
		j.source, err = hostio.OpenSource(ctx, j.path, hostio.SourceOptions{Stdin: stdin, Note: j.notes.Add, Archive: true, MayChange: j.allowChanges})
	}
	if errors.Is(err, hostio.ErrChanged) {
		return errs.As(err, errs.KindOf(err), "import into %s", j.name).(*errs.Error).WithHint("%s, or add --allow-changes", errs.HintOf(err))
	} else if err != nil {
		return errs.Wrap(err, "import into %s", j.name)
	}
	defer j.source.Close()
	if n := j.source.Size; n != hostio.UnknownSize && int64(j.skip) > n {
		return errs.New(errs.OutOfRange, "import into "+j.name, "--skip is %d bytes beyond the end of the source", int64(j.skip)-n).
			WithHint("check that this is the source of the import that stopped")
	}
	op := "import"
	if j.creates() {
		op = "create volume " + j.name
	}
	return j.app.WithVolume(ctx, op, j.name, func(ctx context.Context, cell *client.Cell) error {
		j.cell = cell
		if err := cell.CheckImport(ctx, j.name); errors.Is(err, errs.NoSpace) { // Open reports the other errors
			return err
		}
		if err := j.prepareVolume(ctx); err != nil {
			return err
		}
		vol, err := cell.Open(ctx, j.name, client.OpenOptions{Write: true, Force: j.force, Class: j.class})
		if err != nil {
			j.removeIfUnused(ctx, err)
			command := "volume import " + j.name + " " + hostio.Quote(j.path)
			if j.yes {
				command += " --yes"
			}
			return cli.TakeOverHint(err, command)
		}
		return j.importInto(ctx, vol)
	})
}

// needed is the size that the volume is known to need. It saturates just above the limit.
func (j *importJob) needed() int64 {
	const tooLarge = layout.MaxVolumeBytes + 1
	return min(int64(j.offset), tooLarge) + min(max(j.source.Size, int64(j.skip)), tooLarge)
}

// prepareVolume creates the volume, or checks its size and content before another writer is fenced.
func (j *importJob) prepareVolume(ctx context.Context) error {
	if j.creates() {
		return j.createVolume(ctx)
	}
	v, err := j.cell.Volume(ctx, j.name)
	switch {
	case errors.Is(err, errs.InvalidArgument): // the name is a snapshot; Open returns a clearer error
		return nil
	case errors.Is(err, errs.NotFound) && j.skip == 0:
		return errs.As(err, errs.NotFound, "").(*errs.Error).WithHint("add --create to create it, or list the volumes: strake volume ls")
	case errors.Is(err, errs.NotFound):
		return errs.As(err, errs.NotFound, "").(*errs.Error).WithHint("--skip resumes an import into a volume that exists; to begin one, leave it out")
	case err == nil && v.Size < j.needed() && !j.grows():
		return errs.Wrap(doesNotFit(j.name, v.Size, j.needed()), "import into %s", j.name)
	case err == nil && !j.yes && j.skip == 0:
		return errs.Wrap(j.checkEmpty(ctx), "import into %s", j.name)
	}
	return err
}

// checkEmpty fails if the import would overwrite data. A source of unknown size may reach the volume's end.
func (j *importJob) checkEmpty(ctx context.Context) error {
	vol, err := j.cell.Open(ctx, j.name, client.OpenOptions{Class: j.class})
	if err != nil {
		return err
	}
	defer j.app.Release(ctx, vol.Close)
	at, end := min(int64(j.offset), vol.Size()), vol.Size()
	if j.source.Size != hostio.UnknownSize {
		end = min(end, j.needed())
	}
	for e, err := range vol.Extents(ctx, at, end-at) {
		if err != nil {
			return err
		}
		from, to := max(at, e.Offset), min(end, e.Offset+e.Length)
		if to-from < layout.BlockSize { // The import shares a block with data, as when it appends to that.
			part := make([]byte, to-from)
			if _, err := vol.ReadAtContext(ctx, part, from); err != nil {
				return err
			}
			if bytes.Count(part, []byte{0}) == len(part) {
				continue
			}
		}
		return errs.New(errs.AlreadyExists, "", "it would overwrite the data that the volume holds from offset %d on", from).
			WithHint("add --yes to overwrite it; `strake snapshot create %s@NAME` keeps the present content", j.name)
	}
	return nil
}

// importInto copies the source into the volume, closes it, and reports the outcome: complete, stopped by a
// signal, or failed. In each case it reports how many bytes are durable.
func (j *importJob) importInto(ctx context.Context, vol *client.Volume) error {
	work, cancel := j.app.AfterSignal(ctx, 0)
	defer cancel()
	j.firstSize = vol.Size()
	r, err := j.copy(ctx, work, vol)
	closeErr := j.app.Release(ctx, func() error { return vol.CloseContext(work) })
	if err == nil && ctx.Err() != nil && j.source.Size == hostio.UnknownSize {
		err = context.Cause(ctx) // the same signal may have ended the program that feeds the pipe
	}
	if closeErr != nil && !cli.Interrupted(ctx, closeErr) && (err == nil || cli.Interrupted(ctx, err)) {
		err = closeErr
	}
	if err == nil {
		r.Created, err = j.trim(work, vol.Size(), int64(j.offset+j.skip)+r.Bytes)
	}
	if err != nil && r.Flushed == 0 {
		j.removeIfUnused(ctx, err)
	}
	r.Complete, r.Notes = err == nil, j.notes.All()
	switch {
	case err == nil:
		return j.print(r, func(w io.Writer) {
			j.printCreated(w, r.Created)
			r.text(w, "imported")
		})
	case errors.Is(err, hostio.ErrChanged): // What the volume has so far may be out of date.
		j.skip, r.Flushed = 0, 0
		return j.failed(err, r, "or add --allow-changes; then start again: ")
	case errors.Is(err, hostio.ErrOtherData):
		j.skip, r.Flushed = 0, 0
		return j.failed(err, r, "to replace the volume's data: ")
	case !cli.Interrupted(ctx, err) && r.Flushed == 0 && j.creates():
		return j.failed(err, r, "then start again: ")
	case !cli.Interrupted(ctx, err):
		return j.failed(err, r, "then resume: ")
	case j.app.JSON():
		if err := json.NewEncoder(j.app.Out).Encode(r); err != nil {
			return err
		}
	}
	return j.failed(context.Cause(ctx), r, "")
}

// copy runs the transfer. The result says how much is durable, whatever the error.
func (j *importJob) copy(ctx, work context.Context, vol *client.Volume) (CopyResult, error) {
	bar := j.app.NewProgress("importing", max(0, j.source.Size))
	defer bar.Finish()
	begun := time.Now()
	checksum, unhashed := j.checksum.choose(j.source.Holes)
	if j.unread > 0 { // The bytes of an object that were not downloaded cannot be hashed.
		checksum, unhashed = hostio.NoChecksum, 0
	}
	durable, err := hostio.Import{
		Volume: vol, Source: j.source, Offset: int64(j.offset), Skip: int64(j.skip), FlushEvery: int64(j.flushEvery), Checksum: checksum,
		Unread: j.unread, Preserve: j.skip > 0 && !j.yes, // without --skip, prepareVolume has checked the volume
		Grow:     func(ctx context.Context, end int64) error { return j.grow(ctx, vol, end) },
		Progress: bar.Add, Flushed: j.app.flushed,
		Head: func(p []byte) {
			if note := hostio.ConversionNote(p, j.path, j.name); note != "" && !j.source.Archive {
				j.notes.Add(note)
			}
		},
	}.Run(ctx, work)
	r := CopyResult{Volume: vol.Name(), Bytes: durable.Bytes, Flushed: durable.Bytes, Seconds: time.Since(begun).Seconds(), unhashed: unhashed}
	r.setChecksum(checksum, durable.Sum)
	return r, err
}

// print prints the result. As JSON it is one line, after the lines of the flushes.
func (j *importJob) print(r CopyResult, text func(io.Writer)) error {
	if j.app.JSON() {
		return json.NewEncoder(j.app.Out).Encode(r)
	}
	return j.app.Print(r, text)
}

// failed adds to an error how much is durable and how to resume.
func (j *importJob) failed(err error, r CopyResult, lead string) error {
	hint := lead + j.resumeCommand(r)
	// Drop the advice about the emergency reserve. It is meant for a file system, and this volume may
	// already be removed.
	if cause, _, _ := strings.Cut(errs.HintOf(err), "; "+errs.EmergencyAdvice); cause != "" {
		hint = cause + "; " + hint
	}
	return &errs.Error{Op: "import into " + j.name, Kind: errs.KindOf(err), Cause: err, Hint: hint,
		Message: fmt.Sprintf("only %d bytes are durable", r.Flushed)}
}

// resumeCommand is the command that continues where an import ended. A directory starts
// over: it may have changed meanwhile, and then its stream has other bytes.
func (j *importJob) resumeCommand(r CopyResult) string {
	command := fmt.Sprintf("strake volume import %s %s", j.name, hostio.Quote(j.path))
	if j.offset > 0 {
		command += " --offset " + j.offset.String()
	}
	skip := cli.Size(r.Flushed) + j.skip
	if j.creates() && j.created == nil || j.grows() && j.source.Size == hostio.UnknownSize && skip > 0 {
		command += j.creation.flags()
	}
	resumes := skip > 0 && !j.source.Archive
	if resumes {
		command += fmt.Sprintf(" --skip %d", skip)
	}
	if j.yes || !resumes && (!j.creates() || j.created != nil) { // A new start writes on top of what this run has written.
		command += " --yes"
	}
	if j.allowChanges {
		command += " --allow-changes"
	}
	if j.checksum.sha256 {
		command += " --sha256"
	}
	return command + j.object.resumeFlags(skip > 0)
}

// flushed prints a JSON line with the number of durable bytes. It does nothing with text output.
func (a *app) flushed(n int64) error {
	if !a.JSON() {
		return nil
	}
	return json.NewEncoder(a.Out).Encode(map[string]int64{"flushed_bytes": n})
}

// doesNotFit returns an error that states the minimum size of the volume.
func doesNotFit(name string, size, end int64) error {
	return errs.New(errs.OutOfRange, "", "the volume is too small: it has %s, and at least %d bytes are needed", layout.SizeText(uint64(size)), end).
		WithHint("strake volume resize %s --size %s", name, nextSize(end))
}
