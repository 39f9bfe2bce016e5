package dataset

import (
	"bufio"
	"context"
	"os"
	"strings"

	"strake/client/dataset/internal/extsort"
	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/tarfmt"
	"strake/internal/errs"
)

// localCacheBytes is the page cache of an index in a temporary file.
const localCacheBytes = 32 << 20

// localIndex is an index in a temporary file.
type localIndex struct {
	*index.Reader
	file    *os.File
	trailer index.Trailer
	used    int64 // bytes in the members of regular files; less than FilesEnd if there are gaps
}

// newLocalIndex creates an index whose pages and trailer come from write.
func newLocalIndex(dir string, write func(x *localIndex, w *bufio.Writer) error) (*localIndex, error) {
	f, err := extsort.TempFile(dir)
	if err != nil {
		return nil, err
	}
	x, w := &localIndex{file: f}, bufio.NewWriterSize(f, 1<<20)
	if err = write(x, w); err == nil {
		err = w.Flush()
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	x.Reader = index.NewReader(func(_ context.Context, pages []int64, bufs [][]byte) (err error) {
		for i := 0; err == nil && i < len(pages); i++ {
			_, err = f.ReadAt(bufs[i], pages[i]*index.PageSize)
		}
		return err
	}, x.trailer.Pages, localCacheBytes)
	return x, nil
}

func (x *localIndex) close() {
	if x != nil {
		x.file.Close()
	}
}

// tarHeader returns the header of an entry's member.
func tarHeader(name string, v index.Value) tarfmt.Header {
	h := tarfmt.Header{Type: tarfmt.TypeFile, Name: name, Target: v.Target, Size: v.Size, Mode: v.Mode &^ index.TypeMask, Time: v.Time}
	switch v.Type() {
	case index.TypeDir:
		h.Type, h.Name = tarfmt.TypeDir, name+"/"
	case index.TypeSymlink:
		h.Type = tarfmt.TypeSymlink
	}
	return h
}

// memberRange returns where a regular file's member starts and ends.
func memberRange(name string, v index.Value) (start, end int64) {
	return v.Offset - tarHeader(name, v).Len(), v.Offset + tarfmt.Round(v.Size)
}

// catalog builds an index from entries in order of their keys. A key is the entry's name,
// with a final slash for a directory, so that a directory precedes its contents.
type catalog struct {
	*localIndex
	builder  *index.Builder
	nodes    *extsort.Sorter  // directories and symbolic links, by node key
	topModes map[string]int64 // see importer.restrictTop

	files int64
	dirs  []openDir // the root and the directories that contain the last key
	// leaves are the files and links whose names are prefixes of the last key. Only these
	// can conflict with a later key.
	leaves []string
}

type openDir struct {
	prefix  string // the name and a slash; "" for the root
	implied bool   // no input lists it: it gets the time of its newest entry
	index.Value
}

// buildIndex builds the index of the entries so far, and ignores hard links.
func (im *importer) buildIndex(ctx context.Context) (*localIndex, error) {
	return newLocalIndex(im.o.TempDir, func(x *localIndex, w *bufio.Writer) error {
		c := &catalog{localIndex: x, builder: index.NewBuilder(w), nodes: im.o.newSorter(), topModes: im.topModes}
		defer c.nodes.Close()
		c.push("")
		err := im.entries.Each(func(key, value []byte) error {
			if value[0] == hardLinkMark {
				return nil
			}
			v, err := index.DecodeValue(value)
			if err != nil {
				return err
			}
			if err := c.add(string(key), v); err != nil {
				return err
			}
			return ctx.Err()
		})
		if err != nil {
			return err
		}
		return c.finish()
	})
}

func (c *catalog) add(key string, v index.Value) error {
	if err := c.checkConflict(key); err != nil {
		return err
	}
	dir, err := c.enter(key)
	if err != nil {
		return err
	}
	if v.Type() == index.TypeDir { // several inputs may list it
		dir.implied, dir.Mode, dir.Time = false, v.Mode, v.Time
		return nil
	}
	c.leaves = append(c.leaves, key)
	dir.touch(v.Time)
	if v.Type() == index.TypeSymlink {
		c.trailer.Links++
		return c.nodes.Add(index.NodeKey(key), v.Append(nil))
	}
	start, end := memberRange(key, v)
	c.used, c.trailer.FilesEnd = c.used+end-start, max(c.trailer.FilesEnd, end)
	c.trailer.Bytes += v.Size
	c.files++
	dir.Direct++
	return c.builder.Add(key, v)
}

func (c *catalog) checkConflict(key string) error {
	for ; len(c.leaves) > 0; c.leaves = c.leaves[:len(c.leaves)-1] {
		leaf := c.leaves[len(c.leaves)-1]
		switch rest, ok := strings.CutPrefix(key, leaf); {
		case !ok:
		case rest == "":
			return errs.New(errs.InvalidArgument, "", "the name %s occurs twice", quote(key)).
				WithHint("if different sources have it, use --subdirs to give each source a directory of its own; " +
					"if --decompress or --parquet makes it of another file, use --exclude for that file, or --remove for a file of the base")
		case rest[0] == '/':
			return errs.New(errs.InvalidArgument, "", "%s is both a directory and a file or link", quote(leaf)).
				WithHint("rename one of them")
		default:
			return nil
		}
	}
	return nil
}

// enter closes and opens directories until the innermost is that of key, and returns it.
func (c *catalog) enter(key string) (*openDir, error) {
	for !strings.HasPrefix(key, c.dirs[len(c.dirs)-1].prefix) {
		if err := c.pop(); err != nil {
			return nil, err
		}
	}
	for {
		dir := &c.dirs[len(c.dirs)-1]
		i := strings.IndexByte(key[len(dir.prefix):], '/')
		if i < 0 {
			return dir, nil
		}
		c.push(key[:len(dir.prefix)+i+1])
	}
}

func (c *catalog) push(prefix string) {
	c.dirs = append(c.dirs, openDir{prefix, true, index.Value{Mode: index.TypeDir | 0o755, First: c.files}})
}

func (c *catalog) pop() error {
	dir := c.dirs[len(c.dirs)-1]
	c.dirs = c.dirs[:len(c.dirs)-1]
	if len(c.dirs) > 0 {
		c.dirs[len(c.dirs)-1].touch(dir.Time)
	}
	dir.Files = c.files - dir.First
	name := strings.TrimSuffix(dir.prefix, "/")
	if mode, isTop := c.topModes[name]; isTop && dir.implied {
		dir.Mode = mode
	} else if isTop {
		dir.Mode &= mode
	}
	return c.nodes.Add(index.NodeKey(name), dir.Append(nil))
}

func (d *openDir) touch(time int64) {
	if d.implied {
		d.Time = max(d.Time, time)
	}
}

func (c *catalog) finish() (err error) {
	for len(c.dirs) > 0 {
		if err := c.pop(); err != nil {
			return err
		}
	}
	if c.trailer.Files, err = c.builder.EndTree(); err != nil {
		return err
	}
	err = c.nodes.Each(func(key, value []byte) error {
		v, err := index.DecodeValue(value)
		if err != nil {
			return err
		}
		return c.builder.Add(string(key), v)
	})
	if err != nil {
		return err
	}
	c.trailer.Nodes, err = c.builder.EndTree()
	c.trailer.Pages = c.builder.Pages()
	return err
}
