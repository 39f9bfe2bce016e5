package safetensors

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"strake/ctl/dcp"
	"strake/internal/errs"
)

// maxListed bounds the prefixes of each depth that a message lists.
const maxListed = 20

var (
	// wrapper matches what torch.compile, FSDP and activation checkpointing insert into the names of
	// parameters. No model has such a name of its own.
	wrapper    = regexp.MustCompile(`(^|\.)(?:(?:_orig_mod|_fsdp_wrapped_module|_checkpoint_wrapped_module)\.)+`)
	endsInWord = regexp.MustCompile(`[\pL\pN]$`)
)

// selection is the part of a checkpoint that a prefix selects.
type selection struct {
	saved   map[string]string // the tensors' names in the checkpoint, by their names in the model
	skipped []string          // the entries that are not tensors
	notes   []string
}

func selectTensors(c *dcp.Contents, prefix string) (s selection, _ error) {
	if endsInWord.MatchString(prefix) { // "model" must not select "model_ema.weight"
		prefix += "."
	}
	s.saved = map[string]string{}
	allInModule := true
	var others []string
	for _, saved := range c.Tensors {
		rest, found := strings.CutPrefix(saved, prefix)
		if !found {
			others = append(others, saved)
			continue
		}
		name := wrapper.ReplaceAllString(rest, "$1")
		if other, taken := s.saved[name]; taken {
			return s, errs.New(errs.InvalidArgument, "", "both %q and %q would be named %q", other, saved, name).WithHint("select one of them with --prefix")
		}
		if name == "" || name == metadataKey || !utf8.ValidString(name) {
			return s, errs.New(errs.InvalidArgument, "", "%q would be named %q, which safetensors does not allow", saved, name).WithHint("choose another --prefix")
		}
		s.saved[name] = saved
		allInModule = allInModule && strings.HasPrefix(name, "module.")
	}
	if len(c.Tensors) == 0 {
		return s, errs.New(errs.NotFound, "", "it has no tensors").WithHint("save the model's state_dict, and not the model itself")
	}
	if len(s.saved) == 0 {
		return s, errs.New(errs.NotFound, "", "no tensor's name begins with %q; %s", prefix, describePrefixes(c.Tensors)).
			WithHint("give one of them as --prefix, or leave it out to export all tensors")
	}
	for _, name := range c.Objects {
		if strings.HasPrefix(name, prefix) {
			s.skipped = append(s.skipped, name)
		}
	}
	if len(s.skipped) > 0 {
		s.notes = append(s.notes, fmt.Sprintf("left out the entries that are not tensors, such as %q (%d in all)", s.skipped[0], len(s.skipped)))
	}
	if len(others) > 0 && !c.Nested {
		s.notes = append(s.notes, fmt.Sprintf("--prefix left out tensors such as %q (%d in all); if the saved state is the model's own state_dict, export it without --prefix",
			others[0], len(others)))
	}
	if prefix == "" && c.Nested {
		s.notes = append(s.notes, "without --prefix, the names begin with the keys of the saved state, which no model expects; "+describePrefixes(c.Tensors))
	} else if allInModule {
		s.notes = append(s.notes, `all names begin with "module.", which DistributedDataParallel adds; to strip it, add it to --prefix`)
	}
	return s, nil
}

// describePrefixes lists the prefixes of one and of two components, each with the number of its tensors.
func describePrefixes(names []string) string {
	var list []string
	for depth := 1; depth <= 2; depth++ {
		counts := map[string]int{}
		for _, name := range names {
			if parts := strings.SplitAfterN(name, ".", depth+1); len(parts) > depth {
				counts[strings.Join(parts[:depth], "")]++
			}
		}
		for i, prefix := range slices.Sorted(maps.Keys(counts)) {
			if i == maxListed {
				list = append(list, fmt.Sprintf("%d others", len(counts)-i))
				break
			}
			list = append(list, fmt.Sprintf("%q (%d)", prefix, counts[prefix]))
		}
	}
	if len(list) == 0 {
		return fmt.Sprintf("the names, such as %q, have no prefix", names[0])
	}
	return "the prefixes and their numbers of tensors are " + strings.Join(list, ", ")
}
