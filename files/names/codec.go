package names

import (
	"math/bits"

	"strake/files"
)

// smallNumbers is the first number that takes more than one byte.
const smallNumbers = 248

// pack returns a prefix followed by numbers, in the encoding that the package comment describes.
func pack(prefix string, numbers ...uint64) string {
	b := append(make([]byte, 0, 64), prefix...)
	for _, n := range numbers {
		if n < smallNumbers {
			b = append(b, byte(n))
			continue
		}
		length := (bits.Len64(n) + 7) / 8
		b = append(b, byte(smallNumbers-1+length))
		for i := length - 1; i >= 0; i-- {
			b = append(b, byte(n>>(8*i)))
		}
	}
	return string(b)
}

// decoder reads the numbers of a key or a value in order. Past the end it returns 0, so a
// later format can add numbers to a value.
type decoder struct{ rest string }

// keyDecoder skips the letter of the key's table.
func keyDecoder(key string) decoder { return decoder{key[1:]} }

func (d *decoder) number() uint64 {
	if d.rest == "" {
		return 0
	}
	first := d.rest[0]
	d.rest = d.rest[1:]
	if first < smallNumbers {
		return uint64(first)
	}
	length := min(int(first)-(smallNumbers-1), len(d.rest))
	var n uint64
	for i := range length {
		n = n<<8 | uint64(d.rest[i])
	}
	d.rest = d.rest[length:]
	return n
}

func (d *decoder) inode() files.Inode         { return files.Inode(d.number()) }
func (d *decoder) clock() files.Clock         { return files.Clock(d.number()) }
func (d *decoder) session() files.Session     { return files.Session(d.number()) }
func (d *decoder) volume() files.VolumeNumber { return files.VolumeNumber(d.number()) }
func (d *decoder) address() files.Address     { return files.Address(d.number()) }

// text returns what follows the numbers that have been read.
func (d *decoder) text() string { return d.rest }

// after returns the lowest key that is higher than the given one.
func after(key string) string { return key + "\x00" }
