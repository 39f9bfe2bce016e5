package filesys_test

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"
	"strings"

	"strake/client"
	"strake/client/filesys"
	"strake/e2e/examplecell"
)

// Create a file system, copy data into a file, and read it back through fs.FS.
func Example() {
	cell, stop := examplecell.Dial() // In a program, use client.LoadConfig and client.Dial.
	defer stop()
	ctx := context.Background()
	if _, err := cell.CreateFileSystem(ctx, "runs", client.FileSystemOptions{Size: 1 << 30}); err != nil {
		log.Panic(err)
	}
	fsys, err := filesys.Open(ctx, cell, "runs", filesys.Options{})
	if err != nil {
		log.Panic(err)
	}
	defer fsys.Close(ctx)

	f, err := fsys.OpenFile(ctx, "train.log", os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		log.Panic(err)
	}
	if _, err := io.Copy(f.Stream(ctx), strings.NewReader("step 100: loss 2.31")); err != nil {
		log.Panic(err)
	}
	if err := f.Close(ctx); err != nil { // Close makes the file durable, so check its error.
		log.Panic(err)
	}

	text, err := fs.ReadFile(fsys.FS(ctx), "train.log")
	if err != nil {
		log.Panic(err)
	}
	fmt.Printf("%s\n", text)
	// Output: step 100: loss 2.31
}
