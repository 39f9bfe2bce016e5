// Command run runs the stress test of package filestress on mounts that exist already.
//
//	go run ./e2e/filestress/run -duration 1h /mnt/a /mnt/b
package main

import (
	"flag"
	"fmt"
	"os"
	"time"

	"strake/e2e/filestress"
)

func main() {
	if filestress.WorkIfAsked() {
		return
	}
	var o filestress.Options
	flag.IntVar(&o.Processes, "processes", 3, "the number of processes for each directory")
	flag.Uint64Var(&o.Seed, "seed", 1, "the seed of the processes' choices")
	flag.IntVar(&o.Rounds, "rounds", 3, "the least number of rounds")
	flag.DurationVar(&o.Duration, "duration", 0, "the least time to run for")
	flag.StringVar(&o.Only, "only", "", "run only the scenes whose names contain this")
	flag.Parse()
	o.Dirs = flag.Args()
	if len(o.Dirs) == 0 {
		fmt.Fprintln(os.Stderr, "usage: run [flags] DIRECTORY...\nThe directories are mounts of one file system.")
		os.Exit(2)
	}
	reported := time.Now()
	o.Progress = func(totals filestress.Totals) {
		if time.Since(reported) > time.Minute {
			fmt.Println(totals)
			reported = time.Now()
		}
	}
	totals, err := filestress.Run(o)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println(totals)
}
