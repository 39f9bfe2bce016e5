package agentcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
	wire "strake/proto/agent"
	"strake/proto/agent/agentclient"
)

const (
	// prefetchStep is how many bytes of stored data one request prefetches. Progress is reported after each
	// request.
	prefetchStep = 128 << 20
	// scanReportEvery is how often a prefetch that is still scanning for files, or waits for a digest, reports its progress.
	scanReportEvery = 5 * time.Second
)

// interruptedHint is the hint after a signal, without and with --pin.
var interruptedHint = map[bool]string{
	false: "run the same command again to continue",
	true:  "run the same command again to continue; if the pin was made, it stays until `strake cache unpin`",
}

// target is what the cache can hold: a snapshot or a tag, or a path in a file system or in its snapshot.
type target struct {
	name, path string
	// ofFiles is set if the target can only be in a file system. NAME@SNAPSHOT without a path may be a
	// snapshot of either a volume or a file system.
	ofFiles bool
}

// parseTarget also accepts the strake:// and strakefs:// URLs that Python programs use. TENANT/NAME@TAG is
// parsed as a tag, not as a path.
func parseTarget(arg string) target {
	rest, isURL := strings.CutPrefix(arg, "strakefs://")
	rest = strings.TrimSuffix(strings.TrimPrefix(rest, "strake://"), "/")
	name, path, _ := strings.Cut(rest, "/")
	afterTenant := path != "" && !strings.Contains(path, "/") && !strings.Contains(name, "@")
	if !isURL && (path == "" || afterTenant) && strings.Contains(rest, "@") {
		return target{name: rest}
	}
	return target{name: name, path: path, ofFiles: true}
}

func (t target) String() string { return strings.TrimSuffix(t.name+"/"+t.path, "/") }

type prefetchResult struct {
	Name         string `json:"name"`
	CachedBytes  int64  `json:"cached_bytes"`
	FetchedBytes int64  `json:"fetched_bytes"`
	PeerBytes    int64  `json:"peer_bytes"` // the part of FetchedBytes that came from other agents
	CellBytes    int64  `json:"cell_bytes"` // the rest
	Pinned       bool   `json:"pinned"`
	Files        int64  `json:"files,omitempty"` // set only for a file system
	// DigestWaitSeconds is how long an agent with peers waited for the tag's digest.
	DigestWaitSeconds float64 `json:"digest_wait_seconds,omitempty"`
	WithoutPeers      string  `json:"without_peers,omitempty"` // why an agent with peers could not use them
}

func (a *app) prefetchCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "prefetch NAME@TAG|NAME/PATH", Short: "copy a dataset, a snapshot or files of a file system into this node's cache", Args: cli.ExactArgs(1),
		Long: `Copy a dataset, tag or snapshot into the cache of this node's agent. Data that is already cached
is skipped, so an interrupted prefetch continues where it stopped. It must fit in the part of the
cache that is not pinned. With --pin it stays cached until 'strake cache unpin'.

An agent with --peer-listen takes a tag from other such agents where it can, and verifies it against
the tag's digest. If the cell is still computing the digest, the prefetch waits for it.

The agent decides for which tenant a user acts. --tenant only says whose dataset is meant.

NAME/PATH is a file or a directory of a file system, and NAME@SNAPSHOT/PATH one of its snapshot.
A directory includes all that is below it, and the files that its symbolic links lead to.
A pin keeps the files as they are now. Repeat it after they have changed.`,
		Example: "  strake prefetch imagenet@v1\n  strake prefetch llama@v3 --pin --class background\n  strake prefetch runs/models/llama",
	}
	pin := c.Flags().Bool("pin", false, "never evict it, also across restarts of the agent")
	cli.JobFlag(c)
	c.Flags().String("class", "", "QoS class of the reads (default: the volume's)")
	return a.withAgent(c, func(ctx context.Context, conn *agentclient.Conn, args []string) error {
		result, err := a.prefetch(ctx, conn, parseTarget(args[0]), *pin)
		if cli.Interrupted(ctx, err) {
			return &errs.Error{Kind: errs.Canceled, Cause: err, Hint: interruptedHint[*pin]}
		}
		if err != nil {
			return err
		}
		result.CellBytes = result.FetchedBytes - result.PeerBytes
		return a.Print(result, func(w io.Writer) {
			fetched := size(result.FetchedBytes) + " fetched"
			if result.PeerBytes > 0 {
				fetched += fmt.Sprintf(" (%s from peers)", size(result.PeerBytes))
			}
			state := map[bool]string{false: "cached", true: "cached and pinned"}[result.Pinned]
			fmt.Fprintf(w, "%s is %s: %s, %s already there\n", result.Name, state, fetched, size(result.CachedBytes))
		})
	})
}

func (a *app) prefetch(ctx context.Context, conn *agentclient.Conn, t target, pin bool) (result prefetchResult, err error) {
	if t.ofFiles {
		return a.prefetchFiles(ctx, conn, t, pin, nil)
	}
	var h wire.Handle
	err = conn.Call(ctx, "open", wire.Open{Name: a.NameForAgent(t.name), Class: a.Config.Class}, &h)
	if errs.KindOf(err) == errs.InvalidArgument { // It may be the snapshot of a file system.
		return a.prefetchFiles(ctx, conn, t, pin, err)
	}
	if err != nil {
		return result, err
	}
	return a.prefetchSnapshot(ctx, conn, h, pin)
}

func (a *app) prefetchSnapshot(ctx context.Context, conn *agentclient.Conn, h wire.Handle, pin bool) (prefetchResult, error) {
	result := prefetchResult{Name: h.Name, Pinned: pin}
	var step wire.Prefetched
	if err := conn.Call(ctx, "cache.prefetch", wire.Prefetch{Handle: h.Handle, Pin: pin, Shuffled: true}, &step); err != nil {
		return result, err
	}
	progress := a.NewProgress("prefetch "+h.Name, step.TotalBytes)
	defer progress.Finish()
	var shown int64
	var digestShownAt time.Time
	for began := time.Now(); step.Next < h.Size; {
		request := wire.Prefetch{Handle: h.Handle, Offset: step.Next, Length: prefetchStep, Shuffled: true}
		step = wire.Prefetched{}
		if err := conn.Call(ctx, "cache.prefetch", request, &step); err != nil {
			return result, err
		}
		if step.Digest != nil {
			result.DigestWaitSeconds = time.Since(began).Seconds()
			if time.Since(digestShownAt) >= scanReportEvery {
				a.Status(fmt.Sprintf("prefetch %s: waiting for the tag's digest: %s of %s hashed", h.Name, size(step.Digest.DoneBytes), size(step.Digest.TotalBytes)))
				digestShownAt = time.Now()
			}
			continue
		}
		if step.WithoutPeers != result.WithoutPeers {
			result.WithoutPeers = step.WithoutPeers
			a.Status(fmt.Sprintf("prefetch %s: reading only from the cell: %s", h.Name, step.WithoutPeers))
		}
		result.CachedBytes += step.CachedBytes
		result.FetchedBytes += step.FetchedBytes
		result.PeerBytes += step.PeerBytes
		arrived := max(shown, result.CachedBytes+result.FetchedBytes+step.UnverifiedBytes)
		progress.Add(arrived - shown)
		shown = arrived
	}
	return result, nil
}

// prefetchFiles prefetches a path of a file system. If there is no such file system, it returns notSnapshot unless that is nil.
func (a *app) prefetchFiles(ctx context.Context, conn *agentclient.Conn, t target, pin bool, notSnapshot error) (result prefetchResult, err error) {
	op := "prefetch " + t.String()
	if _, invalid := layout.ParseVolumeName(t.name); invalid != nil {
		if t.name == "" {
			invalid = errors.New("the path does not begin with the name of a file system")
		}
		return result, errs.As(invalid, errs.InvalidArgument, "%s", op).(*errs.Error).
			WithHint("name a dataset as NAME@TAG, or a path in a file system as NAME/PATH, without the directory that it is mounted on")
	}
	request := map[string]any{"name": a.NameForAgent(t.name), "class": a.Config.Class}
	if err := conn.Call(ctx, "fs.stat", request, nil); errs.KindOf(err) == errs.NotFound {
		return result, cmp.Or(notSnapshot, error(errs.New(errs.InvalidArgument, op, "there is no file system, or snapshot of one, named %s; of a volume, only snapshots and tags are cached", t.name).
			WithHint("`strake fs ls` lists the file systems, and `strake snapshot ls NAME` the snapshots and tags; name a whole dataset as NAME@TAG")))
	}
	request["path"], request["pin"] = []byte(t.path), pin
	var job struct {
		Handle uint32 `json:"handle"`
	}
	if err := conn.Call(ctx, "fs.begin_prefetch", request, &job); err != nil {
		return result, err
	}
	step := wire.Prefetching{Scanning: true}
	for shownAt := time.Now(); step.Scanning; {
		if err := conn.Call(ctx, "fs.prefetch", job, &step); err != nil {
			return result, err
		}
		if time.Since(shownAt) >= scanReportEvery {
			a.Infof("%s: found %d files so far", op, step.Files)
			shownAt = time.Now()
		}
	}
	progress := a.NewProgress("prefetch "+step.Name, step.TotalBytes)
	defer progress.Finish()
	for !step.Done {
		before := step.CachedBytes + step.FetchedBytes
		if err := conn.Call(ctx, "fs.prefetch", job, &step); err != nil {
			return result, err
		}
		progress.Add(step.CachedBytes + step.FetchedBytes - before)
	}
	return prefetchResult{Name: step.Name, CachedBytes: step.CachedBytes, FetchedBytes: step.FetchedBytes, Pinned: pin, Files: step.Files}, nil
}
