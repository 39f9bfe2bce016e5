package checkpointcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/checkpoint"
	"strake/client/dataset"
	"strake/ctl/cli"
	"strake/ctl/safetensors"
	"strake/internal/errs"
)

const (
	savedByPyTorch = "../../safetensors/testdata/0.6.0-torch2.6/"
	exportModel    = "export llama --format safetensors --prefix model "
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startCellWithModel returns a cell in which the run llama has saved step 1 on four ranks.
func startCellWithModel(t *testing.T) (string, *client.Cell) {
	address := startCell(t)
	cell, err := client.Dial(t.Context(), client.Config{Addresses: address})
	must(t, err)
	t.Cleanup(func() { cell.Close() })
	save, err := checkpoint.Begin(t.Context(), cell, "llama", 1)
	must(t, err)
	var sizes []int64
	for rank := range 4 {
		data, err := os.ReadFile(fmt.Sprint(savedByPyTorch, "rank", rank))
		must(t, err)
		volume, err := checkpoint.OpenRank(t.Context(), cell, save.ID(), rank, int64(len(data)))
		must(t, err)
		_, err = volume.WriteAt(data, 0)
		must(t, errors.Join(err, volume.Close()))
		sizes = append(sizes, int64(len(data)))
	}
	metadata, err := os.ReadFile(savedByPyTorch + "metadata")
	must(t, err)
	_, err = save.Commit(t.Context(), sizes, metadata)
	must(t, errors.Join(err, save.Close(t.Context())))
	return address, cell
}

// checkSameFiles checks that a dataset has the files of a directory.
func checkSameFiles(t *testing.T, cell *client.Cell, name, dir string) {
	t.Helper()
	volume, err := cell.OpenSnapshot(t.Context(), name)
	must(t, err)
	defer volume.Close()
	data, err := dataset.Open(t.Context(), volume, dataset.Options{Name: name})
	must(t, err)
	files, err := os.ReadDir(dir)
	must(t, err)
	if stored, err := fs.ReadDir(data.FS(t.Context()), "."); err != nil || len(stored) != len(files) {
		t.Fatalf("%s has %v, want %v: %v", name, stored, files, err)
	}
	for _, file := range files {
		want, err := os.ReadFile(filepath.Join(dir, file.Name()))
		must(t, err)
		if got, err := fs.ReadFile(data.FS(t.Context()), file.Name()); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s of %s differs: %v", file.Name(), name, err)
		}
	}
}

func TestAModelIsExportedToADirectoryOrATag(t *testing.T) {
	address, cell := startCellWithModel(t)
	dir, other := t.TempDir(), t.TempDir()
	run(t, address, []step{
		{"export llama " + dir + " --format gguf", 2, "pytorch or safetensors"},
		{"export llama " + dir + " --dtype f16", 2, "--dtype needs --format safetensors"},
		{"export llama --to m@v1", 2, "--to needs --format safetensors"},
		{exportModel, 2, "RUN and DIR, or RUN and --to"},
		{exportModel + dir + " --to m@v1", 2, "the only argument is RUN"},
		{exportModel + dir + " --dtype int8", 2, "bf16, f16 or f32"},
		{exportModel + "m@v1", 2, "--to m@v1"},
		{exportModel + dir + " --shard-size 0", 2, "more than 0"},
		{exportModel + "--to m", 2, "as in m@v1"},
		{exportModel + "--to m@v1/dir", 2, "--to"},
		{exportModel + dir + " --step 2", 1, "no checkpoint of step 2"},
		{exportModel + dir + " --prefix net", 1, `"model." (5), "optimizer." (1)`},
		{"export run1 --format safetensors " + dir, 1, "not a PyTorch checkpoint"},

		{exportModel + dir + " --shard-size 100", 0, "exported llama step 1 (5 tensors"},
		{exportModel + dir, 1, "is not empty"},
		{exportModel + "--to m@v1 --shard-size 100 -o json", 0, `"dataset": "m@v1"`},
		{exportModel + "--to m@v1", 1, "export under a new tag"},
		{exportModel + other + " --dtype f16", 0, "2 files"},
		{exportModel + "--to strake://m@v2 --dtype torch.Float16", 0, "to m@v2\n"},
	})
	checkSameFiles(t, cell, "m@v1", dir)
	checkSameFiles(t, cell, "m@v2", other)
}

func TestAnInterruptedExportCreatesNoTag(t *testing.T) {
	address, cell := startCellWithModel(t)
	opened, err := checkpoint.Open(t.Context(), cell, "llama", 1)
	must(t, err)
	defer opened.Close()
	model, err := safetensors.Open(t.Context(), cell, opened, safetensors.Options{Prefix: "model"})
	must(t, err)
	defer model.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if err := model.WriteDataset(ctx, cell, "m@v1", func(int64) { cancel() }); !errors.Is(err, context.Canceled) {
		t.Fatalf("the export ended with %v", err)
	}
	if _, err := cell.Snapshot(t.Context(), "m@v1"); !errors.Is(err, errs.NotFound) {
		t.Fatalf("the tag: %v", err)
	}
	dir := t.TempDir()
	run(t, address, []step{{exportModel + "--to m@v1", 0, "exported"}, {exportModel + dir, 0, "exported"}})
	checkSameFiles(t, cell, "m@v1", dir)
}

type writerFunc func(p []byte)

func (f writerFunc) Write(p []byte) (int, error) {
	f(p)
	return len(p), nil
}

func TestACheckpointIsNotFreedUnderItsExport(t *testing.T) {
	address, cell := startCellWithModel(t)
	save, err := checkpoint.Begin(t.Context(), cell, "llama", 2)
	must(t, err)
	_, err = save.Commit(t.Context(), []int64{0}, nil)
	must(t, err)
	var freed []string
	prune := func() {
		steps, err := checkpoint.Prune(t.Context(), cell, "llama", 1)
		freed = append(freed, fmt.Sprint(steps, err))
	}
	// The command prints its note after it has planned the export, and before it reads any tensor.
	stderr := writerFunc(func(p []byte) {
		if bytes.Contains(p, []byte("not tensors")) {
			prune()
		}
	})
	program := cli.Program{Commands: []func(*cli.App) []*cobra.Command{Commands}}
	exit := program.Main(strings.Fields("checkpoint "+exportModel+t.TempDir()+" --step 1 --cell "+address), io.Discard, stderr)
	prune()
	if got, want := fmt.Sprint(freed), "[[] <nil> [1] <nil>]"; exit != 0 || got != want {
		t.Errorf("exit %d; freed %s during and after the export, want %s", exit, got, want)
	}
}
