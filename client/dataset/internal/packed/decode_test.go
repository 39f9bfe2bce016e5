package packed

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"strake/internal/errs"
	"strake/internal/skiptest"
)

// compress runs a real compressor.
func compress(t testing.TB, command, text string) []byte {
	t.Helper()
	args := strings.Fields(command)
	if _, err := exec.LookPath(args[0]); err != nil {
		skiptest.Missing(t, "%v", err)
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdin = strings.NewReader(text)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", command, err)
	}
	return out
}

func decompress(r io.Reader, window Window) (string, error) {
	plain, err := Decompress(bufio.NewReader(r), window)
	if err != nil {
		return "", err
	} else if plain == nil {
		return "", errors.New("not compressed")
	}
	defer plain.Close()
	text, err := io.ReadAll(plain)
	return string(text), err
}

func TestOnlyCompleteStreamsAreRead(t *testing.T) {
	const skippable = "\x5d\x2a\x4d\x18\x04\x00\x00\x00\x00\x00\x00\x00"
	first, second := strings.Repeat("the first stream\n", 20), strings.Repeat("the second\n", 50)
	for _, command := range []string{"gzip", "bzip2 -1", "zstd", "zstd --no-check", "xz -0 -T1 --block-size=200"} {
		t.Run(command, func(t *testing.T) {
			a, b := compress(t, command, first), compress(t, command, second)
			if strings.HasPrefix(command, "zstd") {
				a = slices.Concat([]byte(skippable), a)
			}
			whole := slices.Concat(a, b)
			for _, zeros := range []int{0, 1, 2, 3, 4, 5, 9, 10, 11, 512, 3 * inputBuffer} {
				padded := slices.Concat(whole, make([]byte, zeros))
				for _, r := range []io.Reader{bytes.NewReader(padded), iotest.OneByteReader(bytes.NewReader(padded))} {
					if got, err := decompress(r, DefaultWindow); err != nil || got != first+second {
						t.Errorf("with %d zeros: got %d bytes, %v", zeros, len(got), err)
					}
				}
				if _, err := decompress(bytes.NewReader(append(padded, 'x')), DefaultWindow); err == nil {
					t.Errorf("other data after %d zeros is accepted", zeros)
				}
			}
			for n := range len(whole) {
				isBoundary := n == len(a) || string(whole[:n]) == skippable
				if _, err := decompress(bytes.NewReader(whole[:n]), DefaultWindow); (err == nil) != isBoundary {
					t.Errorf("cut to %d of %d bytes: %v", n, len(whole), err)
				}
			}
		})
	}
}

func TestALargeWindowNeedsConsent(t *testing.T) {
	for _, command := range []string{"zstd --long=31", "xz -T1 --lzma2=dict=192MiB,mf=hc3"} {
		data := compress(t, command, "text")
		if _, err := decompress(bytes.NewReader(data), DefaultWindow); !errors.Is(err, errs.TooLarge) || !strings.Contains(errs.HintOf(err), "--large-window") {
			t.Errorf("%s: got %v", command, err)
		}
		if got, err := decompress(bytes.NewReader(data), LargeWindow); err != nil || got != "text" {
			t.Errorf("%s: got %q, %v", command, got, err)
		}
	}
}

func TestAnUnsupportedFilterIsNamed(t *testing.T) {
	for filter, threads := range map[string]string{"x86": "-T1", "delta": "-T2"} { // Threads add sizes to a block's header.
		data := compress(t, "xz "+threads+" --"+filter+" --lzma2=preset=0", "text")
		if _, err := decompress(bytes.NewReader(data), DefaultWindow); !errors.Is(err, errs.InvalidArgument) || !strings.Contains(err.Error(), "filter "+filter) {
			t.Errorf("%s: got %v", filter, err)
		}
	}
}
