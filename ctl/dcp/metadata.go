package dcp

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"

	"strake/client/checkpoint"
	"strake/internal/errs"
)

// version is the format version of the metadata that strake.torch stores.
const version = 1

// metadata is a pickle of (version, Metadata), whose storage_data maps the index of each item
// to (rank, offset, dtype, shape).
type metadata struct {
	pickle []byte // without its last instruction
	root   *object
	items  []*item // in the order in which they are stored
}

// item is a part of a tensor, or another object in serialized form.
type item struct {
	index    *object
	name     string
	isTensor bool
	dtype    string
	shape    []int64

	rank, offset, bytes int64 // in the checkpoint
	at, length          int64 // in the rank's exported file
}

// decodeRoot returns the Metadata in a pickle, and the place of the pickle's last instruction. Error: Version.
func decodeRoot(p []byte) (root *object, stop int, _ error) {
	value, stop, err := unpickle(p)
	pair := asObject(value).items
	if err != nil || len(pair) != 2 || pair[0] != int64(version) || asObject(pair[1]).class != "Metadata" {
		return nil, 0, errOtherFormat(cmp.Or(err, errors.New("it has another version or content")))
	}
	return asObject(pair[1]), stop, nil
}

func errOtherFormat(why error) error {
	return errs.New(errs.Version, "", "it is not a PyTorch checkpoint of format version %d: %v", version, why).WithHint("load it with the library that saved it")
}

// decodeMetadata also checks that the ranks hold all the data that the metadata describes. Errors: Version,
// Corrupt.
func decodeMetadata(p []byte, ranks []checkpoint.Rank) (*metadata, error) {
	root, stop, err := decodeRoot(p)
	if err != nil {
		return nil, err
	}
	if root.memo == 0 {
		return nil, errOtherFormat(errors.New("its pickle has no name for the metadata"))
	}
	m := &metadata{pickle: p[:stop:stop], root: root}
	if err = m.readItems(ranks); err == nil {
		err = m.checkWhole()
	}
	if err != nil {
		return nil, errs.New(errs.Corrupt, "", "it is incomplete: %v", err).WithHint("export another step")
	}
	slices.SortStableFunc(m.items, func(a, b *item) int { return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.offset, b.offset)) })
	return m, nil
}

func (m *metadata) readItems(ranks []checkpoint.Rank) error {
	for entry := range slices.Chunk(asObject(m.root.attribute("storage_data")).items, 2) {
		it := &item{index: asObject(entry[0])}
		it.name, _ = it.index.attribute("fqn").(string)
		if it.index.memo == 0 || !it.locate(asObject(entry[len(entry)-1]).items) {
			return fmt.Errorf("%q has an invalid location or an unknown data type", it.name)
		}
		if it.rank >= int64(len(ranks)) || it.bytes > 0 && it.offset > ranks[it.rank].Bytes-it.bytes {
			return fmt.Errorf("%q lies past the data of rank %d", it.name, it.rank)
		}
		m.items = append(m.items, it)
	}
	return nil
}

// dtypePattern finds the bits of an element in the name of its type, such as float8_e5m2.
var dtypePattern = regexp.MustCompile(`^(?:bool|[a-z]+([0-9]{1,3})(?:[x_][a-z0-9_]*)?)$`)

// locate reads a location, and reports whether it is valid.
func (it *item) locate(location []any) bool {
	if len(location) != 4 {
		return false
	}
	place, ok := integers(location[:2])
	it.dtype, _ = location[2].(string)
	match := dtypePattern.FindStringSubmatch(it.dtype)
	if !ok || match == nil {
		return false
	}
	bits, _ := strconv.ParseInt(match[1], 10, 64) // bool has no number in its name, and smaller types take a byte
	it.rank, it.offset = place[0], place[1]
	it.shape, ok = integers(asObject(location[3]).items)
	it.bytes = product(append([]int64{max(bits/8, 1)}, it.shape...))
	return ok && it.bytes >= 0
}

// checkWhole checks that the stored parts add up to each tensor, and marks them as tensors.
func (m *metadata) checkWhole() error {
	parts := map[string][]*item{}
	for _, it := range m.items {
		parts[it.name] = append(parts[it.name], it)
	}
	for entry := range slices.Chunk(asObject(m.root.attribute("state_dict_metadata")).items, 2) {
		name, _ := entry[0].(string)
		described := asObject(entry[len(entry)-1])
		size := asObject(described.attribute("size")).items // the argument of torch.Size
		if len(size) == 0 {
			if len(parts[name]) == 0 {
				return fmt.Errorf("%q is not stored", name)
			}
			continue
		}
		var stored int64
		for _, it := range parts[name] {
			it.isTensor, stored = true, stored+product(it.shape)
		}
		if shape, _ := integers(asObject(size[0]).items); stored < product(shape) {
			return fmt.Errorf("%d of the %d elements of %q are stored", stored, product(shape), name)
		}
	}
	return nil
}

// integers reports whether all values are integers and none is negative.
func integers(values []any) (list []int64, ok bool) {
	for _, v := range values {
		n, ok := v.(int64)
		if !ok || n < 0 {
			return nil, false
		}
		list = append(list, n)
	}
	return list, true
}

// product returns -1 if the result is too large.
func product(factors []int64) int64 {
	if slices.Contains(factors, 0) {
		return 0
	}
	result := int64(1)
	for _, n := range factors {
		if result > math.MaxInt64/n {
			return -1
		}
		result *= n
	}
	return result
}

// encode returns a pickle of the Metadata alone, with the items' places in the exported files.
func (m *metadata) encode() []byte {
	// One instruction takes the place of the last, so that the last frame keeps its length.
	p := pickler(m.pickle).op(opPop).recall(m.root).op(opDict).text("storage_data").op(opDict)
	for _, it := range m.items {
		p = p.recall(it.index).global("torch.distributed.checkpoint.filesystem", "_StorageInfo").
			text(rankFile(it.rank)).integer(it.at).integer(it.length).op(opTuple3, opReduce, opSetItem)
	}
	return p.op(opSetItem, opBuild, opStop)
}

func rankFile(rank int64) string { return fmt.Sprintf("__%d_0.distcp", rank) }
