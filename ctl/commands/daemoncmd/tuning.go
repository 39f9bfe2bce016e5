package daemoncmd

import (
	"regexp"
	"strings"

	"github.com/spf13/pflag"

	"strake/chunkd"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
)

// addTuningFlags adds the flags that fit a chunk server to its machine and drives.
func addTuningFlags(f *pflag.FlagSet, cfg *chunkd.Config) {
	t := &cfg.Tuning
	t.OwnProcess = true
	f.Var((*cli.Size)(&t.Memory), "memory", "memory for all caches and buffers (default 0: an eighth of the machine's, at most half the container's, at least 512MiB)")
	f.Var((*readCacheSize)(&t.ReadCache), "read-cache", "the part of --memory that caches hot data; auto: what the rest leaves; 0: no cache")
	f.Var((*cli.Size)(&t.ChecksumCache), "checksum-cache", "the part of --memory for each device's block checksums (default 0: by its capacity)")
	f.Var((*cli.Size)(&t.IndexCache), "index-cache", "the part of --memory for each device's index (default 0: by its capacity)")
	f.IntVar(&t.QueueDepth, "queue-depth", 0, "maximum I/Os in flight at each device (default 0: the drive's queue length, from 64 to 512)")
	f.IntVar(&cfg.OpenFiles, "open-files", 0, "file descriptors to use for devices and connections (default 0: the process's limit)")
	f.Var((*linkSpeed)(&t.LinkSpeed), "link-speed", "speed of the network link, such as 100Gbit, which bounds reservations; auto: what the kernel reports")
	t.Engine = string(vfs.EngineAuto)
	f.Var((*engineName)(&t.Engine), "io-engine", "kernel interface for device reads: aio, io_uring, threads, or auto for the first of these that works")
}

// linkSpeed is Tuning.LinkSpeed as a flag. Unlike other rates it may be in bits, so its unit must say
// whether it counts bits or bytes.
type linkSpeed int64

var bitRate = regexp.MustCompile(`^(.*[MGTmgt])(?:(?i:bits?)(?:/s)?|b(?:ps|/s)?|bE)$`)

func (*linkSpeed) Type() string { return "speed" }

func (s *linkSpeed) String() string {
	if *s == 0 {
		return "auto"
	}
	return layout.BitRateText(int64(*s))
}

func (s *linkSpeed) Set(text string) error {
	text = strings.TrimSpace(text)
	if text == "0" || strings.EqualFold(text, "auto") {
		*s = 0
		return nil
	}
	inBytes, divisor := text, int64(1)
	if m := bitRate.FindStringSubmatch(text); m != nil {
		inBytes, divisor = m[1]+"B", 8
	}
	rate, err := layout.ParseRate(inBytes)
	// 100GB is more likely a typo for 100Gb than a speed in bytes.
	unitIsClear := divisor > 1 || strings.HasSuffix(text, "B/s") || strings.HasSuffix(text, "Bps")
	if err != nil || rate < divisor || !unitIsClear {
		return errs.New(errs.InvalidArgument, "", "it is not a speed in bits or bytes").WithHint("use one like 100Gbit or 12.5GB/s, or auto")
	}
	*s = linkSpeed(rate / divisor)
	return nil
}

// engineName is Tuning.Engine as a flag.
type engineName string

func (*engineName) Type() string { return "string" }

func (e *engineName) String() string { return string(*e) }

func (e *engineName) Set(text string) error {
	switch kind := vfs.EngineKind(strings.ToLower(strings.TrimSpace(text))); kind {
	case "", vfs.EngineAuto, vfs.EngineUring, vfs.EngineAIO, vfs.EngineThreads:
		*e = engineName(kind)
		return nil
	}
	return errs.New(errs.InvalidArgument, "", "unknown I/O engine").WithHint("use auto, io_uring, aio or threads")
}

// readCacheSize is Tuning.ReadCache as a flag, where auto is the default and 0 is none.
type readCacheSize int64

func (*readCacheSize) Type() string { return "size" }

func (s *readCacheSize) String() string {
	if *s == 0 {
		return "auto"
	}
	size := cli.Size(max(*s, 0))
	return size.String()
}

func (s *readCacheSize) Set(text string) error {
	if strings.EqualFold(strings.TrimSpace(text), "auto") {
		*s = 0
		return nil
	}
	err := (*cli.Size)(s).Set(text)
	if *s == 0 {
		*s = -1
	}
	return err
}
