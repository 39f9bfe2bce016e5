// Command strake runs strake's servers and administers a cell. See package ctl.
package main

import (
	"os"

	"strake/ctl"
	"strake/internal/membudget"
)

func main() {
	go membudget.ReleaseWhenIdle()
	os.Exit(ctl.Main(os.Args[1:], os.Stdout, os.Stderr))
}
