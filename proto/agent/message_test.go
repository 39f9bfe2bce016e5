package agent

import (
	"bytes"
	"encoding/hex"
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"

	"strake/internal/errs"
)

// frozen returns the sample messages of version 1 by name. Python's struct module made them.
func frozen(t testing.TB) map[string][]byte {
	text, err := os.ReadFile("testdata/v1.txt")
	if err != nil {
		t.Fatal(err)
	}
	all := map[string][]byte{}
	for line := range strings.Lines(string(text)) {
		name, digits, _ := strings.Cut(strings.TrimSpace(line), " ")
		if all[name], err = hex.DecodeString(digits); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

func TestFrozenMessagesDecode(t *testing.T) {
	m := frozen(t)
	check := func(got any, err error, want any) {
		t.Helper()
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
	request, err := DecodeRequest(m["read"][:RequestSize])
	check(request, err, Request{Length: 48, ID: 7, Op: OpRead, Flags: Stall, Handle: 1, Buffer: 2, Class: 3, TimeoutMS: 500})
	ranges, err := DecodeRanges(m["read"][RequestSize:], nil)
	check(ranges, err, []Range{{1 << 40, 4096, 0}, {5, 6, 4096}})
	samples, err := DecodeSamples(m["samples"][RequestSize:])
	check(samples, err, Samples{At: 64, Capacity: 1 << 20, Numbers: []uint64{9, 0}})
	reply, err := DecodeReply(m["samples-reply"][:ReplySize])
	check(reply, err, Reply{Length: 16, ID: 8, Value: 110})
	var call Call
	var hello Hello
	err = errors.Join(DecodeJSON(m["hello"][RequestSize:], &call), DecodeJSON(call.Params, &hello))
	check(hello, err, Hello{Version: 1, Job: "run1"})

	want := errs.New(errs.NotFound, "", "no such tag").WithHint("list the tags")
	reply, err = DecodeReply(m["error-reply"][:ReplySize])
	check(DecodeError(reply.Status, m["error-reply"][ReplySize:]), err, want)
	check(EncodeError(want), nil, m["error-reply"][ReplySize:])
}

func TestLimitsAreEnforced(t *testing.T) {
	_, body := DecodeRequest(Request{Length: MaxRequestBody + 1}.Append(nil))
	_, ranges := DecodeRanges(make([]byte, (MaxBatch+1)*RangeSize), nil)
	_, samples := DecodeSamples(Samples{Numbers: make([]uint64, MaxBatch+1)}.Append(nil))
	for _, err := range []error{body, ranges, samples} {
		if !errors.Is(err, errs.TooLarge) {
			t.Errorf("got %v, want too-large", err)
		}
	}
}

// FuzzDecode checks that whatever a decoder accepts encodes to the same bytes.
func FuzzDecode(f *testing.F) {
	for _, m := range frozen(f) {
		for _, header := range []int{RequestSize, ReplySize} {
			f.Add(m[:header])
			f.Add(m[header:])
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		same := func(again []byte, err error) {
			if err == nil && !bytes.Equal(again, b) {
				t.Fatalf("%x was encoded again as %x", b, again)
			}
		}
		request, err := DecodeRequest(b)
		same(request.Append(nil), err)
		reply, err := DecodeReply(b)
		same(reply.Append(nil), err)
		samples, err := DecodeSamples(b)
		same(samples.Append(nil), err)
		ranges, err := DecodeRanges(b, nil)
		var again []byte
		for _, r := range ranges {
			again = r.Append(again)
		}
		same(again, err)
		if err := DecodeJSON(b, &Call{}); err != nil && !errors.Is(err, errs.InvalidArgument) {
			t.Fatalf("untyped error %v", err)
		}
		if err := DecodeError(errs.Busy, b); !errors.Is(err, errs.Busy) {
			t.Fatalf("the status was lost: %v", err)
		}
	})
}
