package filesystems

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// restTime lets a tree become older than anything that the name server remembers of its changes.
const restTime = 1500 * time.Millisecond

// packTree returns the path of an archive of Go's src/crypto.
func (p *processes) packTree() string {
	archive := p.b.TempDir() + "/tree.tar"
	p.script(".", `tar c -C "$(go env GOROOT)/src" -f `+archive+` crypto`)
	return archive
}

// BenchmarkTree works on a tree of small files, each time through a fresh mount.
func BenchmarkTree(b *testing.B) { benchmarkTree(b, "") }

// BenchmarkTreeWithACLs does that in a file system whose files all inherit an ACL. A baseline has none.
func BenchmarkTreeWithACLs(b *testing.B) {
	benchmarkTree(b, "setfacl -dm u:61001:rwx,g:62000:rx .")
}

func benchmarkTree(b *testing.B, prepare string) {
	compare(b, func(p *processes) func(figures) {
		archive := p.packTree()
		if p.binary != *baseline {
			p.withMounts(1, nil, func(dirs []string) { p.script(dirs[0], prepare) })
		}
		return func(f figures) {
			p.timeScript(f, "tar-x", "tar xf "+archive)
			time.Sleep(restTime)
			p.timeScript(f, "read", "tar c crypto | wc -c")
			// The kernel reads no ACL for an inode's owner.
			p.timeScript(f, "read-as-another", "setpriv --reuid 61001 --regid 61001 --clear-groups tar c crypto | wc -c")
			p.timeScript(f, "ls-lR", "ls -lR crypto | wc -l")
			p.timeScript(f, "ls-lR-cache-names", "ls -lR crypto | wc -l", "--cache-names", "1m")
			p.timeScript(f, "rm-rf", "rm -rf crypto")
		}
	})
}

// BenchmarkShuffledReads reads each file of a directory once, without a listing. The directory is too large for a lookup
// to fetch it, so the cache of names can only cost time.
func BenchmarkShuffledReads(b *testing.B) {
	const count, writers = 2000, 16
	compare(b, func(p *processes) func(figures) {
		fs, data := p.node(p.dial()), pattern(1, 110_000)
		must(b, inParallel(writers, func(first int) (err error) {
			for i := first; i < count && err == nil; i += writers {
				err = saveFile(b.Context(), fs, fmt.Sprint(i), data)
			}
			return err
		}))
		return func(f figures) {
			p.withMounts(1, nil, func(dirs []string) {
				f.time("shuffled", func() {
					for _, i := range rand.Perm(count) {
						_, err := os.ReadFile(fmt.Sprint(dirs[0], "/", i))
						must(b, err)
					}
				})
			})
		}
	})
}

func inParallel(count int, work func(i int) error) error {
	errs := make([]error, count)
	var workers sync.WaitGroup
	for i := range count {
		workers.Go(func() { errs[i] = work(i) })
	}
	workers.Wait()
	return errors.Join(errs...)
}

// BenchmarkWritersBesideReaders times the writers of a tree while other mounts keep listing and reading all that exists.
func BenchmarkWritersBesideReaders(b *testing.B) {
	compare(b, func(p *processes) func(figures) {
		archive := p.packTree()
		return func(f figures) {
			p.withMounts(treeReaders+2, nil, func(dirs []string) {
				defer p.keepReading(dirs[:treeReaders])()
				writers := dirs[treeReaders:]
				f.time("tar-x", func() { p.script(writers[0], "tar xf "+archive) })
				time.Sleep(restTime)
				f.time("rm-rf", func() { p.script(writers[1], "rm -rf crypto") })
			})
		}
	})
}

// BenchmarkSaversBesideReaders does the same for nodes that share a log, and for nodes that save into one directory.
func BenchmarkSaversBesideReaders(b *testing.B) {
	const loggers, lines, savers, saves = 4, 100, 64, 8
	compare(b, func(p *processes) func(figures) {
		return func(f figures) {
			p.withMounts(treeReaders+savers, nil, func(dirs []string) {
				defer p.keepReading(dirs[:treeReaders])()
				writers := dirs[treeReaders:]
				p.script(writers[0], "mkdir logs saves; touch logs/log logs/{1..20} saves/{1..20}")
				time.Sleep(restTime)
				f.time("shared-log", func() {
					must(b, inParallel(loggers, func(i int) error { return appendLines(writers[i]+"/logs/log", lines) }))
				})
				f.time("64-saves", func() {
					must(b, inParallel(savers, func(i int) error { return saveFiles(fmt.Sprint(writers[i], "/saves/", i, "-"), saves) }))
				})
				p.script(writers[0], "rm -rf logs saves")
			})
		}
	})
}

const treeReaders = 2

// readerPause is short enough that a reader's lease never ends. Without a pause, readers that answer from their caches take
// more of this machine's processors from the writers, which readers on other nodes could not.
var readerPause = flag.Duration("reader-pause", 100*time.Millisecond, "between two passes of a reader beside writers")

// keepReading has some mounts read all their files, again and again. They ignore the names that disappear.
func (p *processes) keepReading(dirs []string) (stop func()) {
	ctx, cancel := context.WithCancel(p.b.Context())
	var readers sync.WaitGroup
	for _, dir := range dirs {
		cmd := exec.CommandContext(ctx, "bash", "-c", `while :; do ls -lR "$0"; tar c "$0" | wc -c; sleep $1; done`, dir, fmt.Sprint(readerPause.Seconds()))
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
		must(p.b, cmd.Start())
		readers.Go(func() { _ = cmd.Wait() }) // It ends only by the signal.
	}
	return func() {
		cancel()
		readers.Wait()
	}
}

// appendLines closes the log after each line, so that each is a commit.
func appendLines(path string, count int) error {
	for range count {
		log, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			return err
		}
		_, err = log.WriteString(strings.Repeat("x", 99) + "\n")
		if err := errors.Join(err, log.Close()); err != nil {
			return err
		}
	}
	return nil
}

// saveFiles writes each under a temporary name first.
func saveFiles(prefix string, count int) error {
	for n := range count {
		if err := os.WriteFile(prefix+"new", pattern(1, 10_000), 0o644); err != nil {
			return err
		}
		if err := os.Rename(prefix+"new", fmt.Sprint(prefix, n)); err != nil {
			return err
		}
	}
	return nil
}
