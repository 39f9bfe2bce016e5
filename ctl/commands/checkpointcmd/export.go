package checkpointcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/checkpoint"
	"strake/ctl/cli"
	"strake/ctl/dcp"
	"strake/ctl/safetensors"
	"strake/internal/errs"
	"strake/internal/layout"
)

const exportHelp = `Write a PyTorch checkpoint into a new or empty directory. The command needs no Python, and runs
no pickled code. An interrupted export cannot be loaded; run it again.

The default format is that of PyTorch's own FileSystemWriter. dcp.load(state, checkpoint_id=DIR)
and dcp_to_torch_save read it without strake.

--format safetensors writes a model for Transformers and inference engines: safetensors files with
whole tensors, and Hugging Face's index. With --to in place of DIR, the model becomes a version of
a dataset, which appears whole or not at all. Entries that are not tensors are left out.

--prefix selects the model's tensors, and is stripped from their names. For a state that was saved
as {"model": ..., "optimizer": ...}, give --prefix model. What torch.compile, FSDP and activation
checkpointing insert into names, such as _orig_mod, is always removed.`

const (
	formatPyTorch     = "pytorch"
	formatSafetensors = "safetensors"
)

// torchType returns PyTorch's name for a value of --dtype, or "" if the value is not valid.
func torchType(dtype string) string {
	switch strings.TrimPrefix(strings.ToLower(dtype), "torch.") {
	case "bf16", "bfloat16":
		return "bfloat16"
	case "f16", "fp16", "float16":
		return "float16"
	case "f32", "fp32", "float32":
		return "float32"
	}
	return ""
}

// exportFlags are the flags of an export, other than --step.
type exportFlags struct {
	format, to, prefix, dtype string
	shardSize                 cli.Size
}

func (a *app) export() *cobra.Command {
	f := exportFlags{shardSize: safetensors.DefaultShardBytes}
	c := &cobra.Command{
		Use: "export RUN [DIR]", Short: "write a checkpoint as a directory that PyTorch loads, or as a safetensors model", Long: exportHelp, Args: f.check,
		Example: "  strake checkpoint export run1 ./latest\n  strake checkpoint export run1 --step 1000 ./step-1000\n" +
			"  strake checkpoint export run1 ./llama --format safetensors --prefix model\n" +
			"  strake checkpoint export run1 --to llama@weights --format safetensors --prefix model --dtype bf16",
	}
	c.Flags().StringVar(&f.format, "format", formatPyTorch, "pytorch or safetensors")
	c.Flags().StringVar(&f.to, "to", "", "NAME@TAG: store the safetensors as this version of a dataset, and not in DIR")
	c.Flags().StringVar(&f.prefix, "prefix", "", "for safetensors: export only the tensors whose names begin with this, and strip it")
	c.Flags().StringVar(&f.dtype, "dtype", "", "for safetensors: convert floating-point tensors to bf16, f16 or f32 (default: as saved)")
	c.Flags().Var(&f.shardSize, "shard-size", "for safetensors: the most data in one file, unless a single tensor has more")
	return a.withStep(c, "the step to export (default: the most recent)", func(ctx context.Context, cell *client.Cell, args []string, step int64) error {
		opened, err := checkpoint.Open(ctx, cell, args[0], step) // it is not freed while it is open
		if err != nil {
			return err
		}
		defer opened.Close()
		if f.format == formatPyTorch {
			return a.exportPyTorch(ctx, cell, opened, args[1])
		}
		var dir string
		if len(args) > 1 {
			dir = args[1]
		}
		return errs.Wrap(a.exportModel(ctx, cell, opened, dir, f), "export checkpoint %s step %d", opened.Run, opened.Step)
	})
}

// check checks the usage before the cell is dialed.
func (f *exportFlags) check(c *cobra.Command, args []string) error {
	if f.format != formatPyTorch && f.format != formatSafetensors {
		return cli.Usagef("--format must be pytorch or safetensors, not %q", f.format)
	}
	for _, name := range []string{"to", "prefix", "dtype", "shard-size"} {
		if c.Flags().Changed(name) && f.format != formatSafetensors {
			return cli.Usagef("--%s needs --format safetensors", name)
		}
	}
	switch {
	case c.Flags().Changed("dtype") && torchType(f.dtype) == "":
		return cli.Usagef("--dtype must be bf16, f16 or f32, not %q", f.dtype)
	case f.shardSize == 0:
		return cli.Usagef("--shard-size must be more than 0")
	case c.Flags().Changed("to"):
		return f.checkTag(args)
	case len(args) != 2:
		return cli.Usagef("expected the arguments RUN and DIR, or RUN and --to NAME@TAG")
	case args[1] == "" || args[1] == "-" || strings.Contains(args[1], "://"):
		return cli.Usagef("%q is not a local directory; for a dataset, use --to, and for object storage, `strake archive create --checkpoint`", args[1])
	case f.format == formatSafetensors && strings.Contains(args[1], "@") && !strings.Contains(args[1], "/"):
		return cli.Usagef("%[1]q looks like a version of a dataset; give --to %[1]s to create that, or ./%[1]s for a directory", args[1])
	}
	return nil
}

func (f *exportFlags) checkTag(args []string) error {
	if len(args) != 1 {
		return cli.Usagef("with --to, the only argument is RUN")
	}
	f.to = strings.TrimPrefix(f.to, "strake://")
	name, err := layout.ParseVolumeName(f.to)
	if err != nil {
		return cli.Usagef("--to: %v", err)
	}
	if name.Snapshot == "" {
		return cli.Usagef("--to needs a tag, as in %s@v1", f.to)
	}
	return nil
}

func (a *app) exportPyTorch(ctx context.Context, cell *client.Cell, opened *checkpoint.Checkpoint, dir string) error {
	info := opened.Info()
	progress := a.NewProgress("exporting", info.Bytes)
	err := dcp.Export(ctx, cell, opened, dir, progress.Add)
	progress.Finish()
	if err != nil {
		return err
	}
	return a.Print(map[string]any{"run": info.Run, "step": info.Step, "format": formatPyTorch, "bytes": info.Bytes, "directory": dir}, func(w io.Writer) {
		fmt.Fprintf(w, "exported %s step %d (%s) to %s\n", info.Run, info.Step, layout.SizeText(uint64(info.Bytes)), dir)
	})
}

// exportModel writes safetensors into dir, or into the dataset f.to if dir is empty.
func (a *app) exportModel(ctx context.Context, cell *client.Cell, opened *checkpoint.Checkpoint, dir string, f exportFlags) error {
	model, err := safetensors.Open(ctx, cell, opened, safetensors.Options{Prefix: f.prefix, DType: torchType(f.dtype), ShardBytes: int64(f.shardSize)})
	if err != nil {
		return err
	}
	defer model.Close()
	notes := a.NewNotes()
	for _, text := range model.Notes {
		notes.Add(text)
	}
	result := map[string]any{"run": opened.Run, "step": opened.Step, "format": formatSafetensors, "bytes": model.Bytes,
		"tensors": model.Tensors, "files": model.Files, "skipped": cli.OrEmpty(model.Skipped), "notes": cli.OrEmpty(notes.All())}
	progress := a.NewProgress("exporting", model.Bytes)
	if dir != "" {
		result["directory"] = dir
		err = model.WriteDirectory(ctx, dir, progress.Add)
	} else {
		result["dataset"] = f.to
		err = model.WriteDataset(ctx, cell, f.to, progress.Add)
	}
	progress.Finish()
	if err != nil {
		return err
	}
	return a.Print(result, func(w io.Writer) {
		tensors := fmt.Sprintf("%d tensors", model.Tensors)
		if model.Tensors == 1 {
			tensors = "1 tensor"
		}
		fmt.Fprintf(w, "exported %s step %d (%s, %s, %d files) to %s\n",
			opened.Run, opened.Step, tensors, layout.SizeText(uint64(model.Bytes)), len(model.Files), cmp.Or(dir, f.to))
	})
}
