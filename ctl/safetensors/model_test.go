package safetensors

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"strake/client/checkpoint"
	"strake/ctl/dcp"
	"strake/internal/errs"
)

// The Python tests compare exports with PyTorch, and load them with safetensors and Transformers.

// Each directory in testdata has the metadata and the ranks' data of a job on a mesh of 2 by 2, as that release
// of strake saved it with that release of PyTorch. model.safetensors is what the safetensors library makes of
// the same model.
func TestCheckpointsOfEachReleaseAreExported(t *testing.T) {
	for _, release := range []string{"0.6.0-torch2.6", "0.7.0-torch2.14"} {
		read := func(path ...string) []byte {
			p, err := os.ReadFile(filepath.Join(path...))
			if err != nil {
				t.Fatal(err)
			}
			return p
		}
		var stored memoryRanks
		var ranks []checkpoint.Rank
		for rank := range stored.data {
			stored.data[rank] = read("testdata", release, fmt.Sprint("rank", rank))
			ranks = append(ranks, checkpoint.Rank{Bytes: int64(len(stored.data[rank]))})
		}
		m, err := plan(read("testdata", release, "metadata"), ranks, Options{Prefix: "model"})
		if err != nil {
			t.Fatal(err)
		}
		m.joiner.read = stored.read
		dir := t.TempDir()
		if err := m.WriteDirectory(t.Context(), dir, func(int64) {}); err != nil {
			t.Fatal(err)
		}
		got, want := describe(t, read(dir, "model.safetensors")), describe(t, read("testdata", "model.safetensors"))
		if got != want || fmt.Sprint(m.Skipped) != "[model._extra_state]" {
			t.Errorf("%s: skipped %v, and got\n%s\nwant\n%s", release, m.Skipped, got, want)
		}
	}
}

// describe returns the content of a safetensors file, without the order of its tensors.
func describe(t *testing.T, file []byte) string {
	var header map[string]struct {
		Format, DType string
		Shape         []int64
		Range         [2]int `json:"data_offsets"`
	}
	n := binary.LittleEndian.Uint64(file)
	if err := json.Unmarshal(file[8:8+n], &header); err != nil {
		t.Fatal(err)
	}
	content := map[string]string{}
	for name, e := range header {
		content[name] = fmt.Sprintf("%s%s %#v %x\n", e.Format, e.DType, e.Shape, file[8+n:][e.Range[0]:e.Range[1]])
	}
	return fmt.Sprint(content)
}

func TestAPrefixSelectsAndNamesTensors(t *testing.T) {
	for _, c := range []struct {
		saved, prefix, want string
		kind                errs.Kind
	}{
		{"model.w model_ema.w", "model", "map[w:model.w] ", errs.OK},
		{"model.w model.b", "model.", "map[b:model.b w:model.w] []", errs.OK},
		{"ema/w net/w", "ema/", "map[w:ema/w] ", errs.OK},
		{"lm_head.w model.w", "model", `--prefix left out tensors such as "lm_head.w" (1 in all)`, errs.OK},
		{"model.w lm_head.w", "", "map[lm_head.w:lm_head.w model.w:model.w] []", errs.OK},
		{"_orig_mod.a._checkpoint_wrapped_module._orig_mod.my_orig_mod.w", "", "map[a.my_orig_mod.w:", errs.OK},
		{"m._orig_mod.module.w", "m", `[all names begin with "module."`, errs.OK},
		{"module.w w", "", "map[module.w:module.w w:w] []", errs.OK},
		{"a.b.w a.c.w d.w", "b", `"a." (2), "d." (1), "a.b." (1), "a.c." (1)`, errs.NotFound},
		{"w", "w", `such as "w", have no prefix`, errs.NotFound},
		{"a.w b.w c.w d.w e.w f.w g.w h.w i.w j.w k.w l.w m.w n.w o.w p.w q.w r.w s.w t.w u.w v.w", "x", `"t." (1), 2 others`, errs.NotFound},
		{"", "", "it has no tensors", errs.NotFound},
		{"_orig_mod.w w", "", `both "_orig_mod.w" and "w"`, errs.InvalidArgument},
		{"m.__metadata__", "m", "does not allow", errs.InvalidArgument},
		{"m.", "m", "does not allow", errs.InvalidArgument},
		{"\xed\xa0\x80", "", "does not allow", errs.InvalidArgument},
	} {
		s, err := selectTensors(&dcp.Contents{Tensors: strings.Fields(c.saved)}, c.prefix)
		if got := fmt.Sprint(s.saved, s.notes, err); errs.KindOf(err) != c.kind || !strings.Contains(got, c.want) {
			t.Errorf("%q of %s: got %s, want %s", c.prefix, c.saved, got, c.want)
		}
	}
	if s, err := selectTensors(&dcp.Contents{Tensors: []string{"model.w", "optimizer.w"}, Nested: true}, "model"); err != nil || s.notes != nil {
		t.Errorf("one key of a nested state: got %v, %v", s.notes, err)
	}
}

func TestOnlyASingleTensorExceedsTheShardSize(t *testing.T) {
	var tensors []*tensor
	for _, n := range []int64{0, 11, 0, 4, 6, 1, 10} {
		tensors = append(tensors, &tensor{name: fmt.Sprint(len(tensors)), to: dtypes["int8"], bytes: n})
	}
	files, err := layOut(tensors, 10)
	var got []string
	for _, f := range files[:len(files)-1] {
		got = append(got, fmt.Sprint(f.Name[6:20], ":", f.Bytes-int64(len(f.head))))
	}
	if want := "[00001-of-00004:11 00002-of-00004:10 00003-of-00004:1 00004-of-00004:10]"; err != nil || fmt.Sprint(got) != want {
		t.Errorf("got %v, %v, want %s", got, err, want)
	}
	tensors[0].bytes = maxModelBytes
	if _, err := layOut(tensors, 10); !errors.Is(err, errs.TooLarge) {
		t.Errorf("a model beyond the limit: %v", err)
	}
}

func TestConversionsRoundToNearestAndTiesToEven(t *testing.T) {
	for _, c := range []struct {
		value             float64
		float16, bfloat16 uint16
	}{
		{1, 0x3c00, 0x3f80},
		{math.Copysign(0, -1), 0x8000, 0x8000},
		{1 + 0x1p-11, 0x3c00, 0x3f80},
		{1 + 0x3p-11, 0x3c02, 0x3f80},
		{1 + 0x1p-11 + 0x1p-40, 0x3c00, 0x3f80}, // float32 makes a tie of it
		{1 + 0x1p-8, 0x3c04, 0x3f80},
		{-1 - 0x3p-8, 0xbc0c, 0xbf82},
		{0x1p-25, 0, 0x3300},
		{0x3p-25, 2, 0x33c0},
		{0x1p-133, 0, 1},
		{65519, 0x7bff, 0x4780},
		{65520, 0x7c00, 0x4780},
		{math.MaxFloat32, 0x7c00, 0x7f80},
		{-1e300, 0xfc00, 0xff80},
		{math.NaN(), 0x7e00, 0x7fc0},
	} {
		for name, want := range map[string]uint16{"float16": c.float16, "bfloat16": c.bfloat16} {
			var p [2]byte
			convert(p[:], dtypes[name], binary.LittleEndian.AppendUint64(nil, math.Float64bits(c.value)), dtypes["float64"])
			if got := binary.LittleEndian.Uint16(p[:]); got != want {
				t.Errorf("%x as %s: got %#x, want %#x", c.value, name, got, want)
			}
		}
	}
}
