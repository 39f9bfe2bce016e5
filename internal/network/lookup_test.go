package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// fakeDNS has two nameservers, which its system resolver asks in turn.
type fakeDNS struct {
	mu      sync.Mutex
	ip      string // guarded by mu; empty means that the name does not exist
	down    []string
	delay   time.Duration // of each answer
	lookups int           // by the system resolver
}

const nameserverTimeout = 5 * time.Second

func (d *fakeDNS) change(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

func (d *fakeDNS) nameservers() []string { return []string{"first", "second"} }

func (d *fakeDNS) query(ctx context.Context, nameserver, host string) ([]string, error) {
	d.mu.Lock()
	ip, down, delay, ask := d.ip, d.down, d.delay, []string{nameserver}
	if nameserver == "" {
		ask = d.nameservers()
		d.lookups++
	}
	d.mu.Unlock()
	for _, server := range ask {
		wait := delay
		if slices.Contains(down, server) {
			wait = nameserverTimeout
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		switch {
		case slices.Contains(down, server):
		case ip == "":
			return nil, &net.DNSError{Name: host, IsNotFound: true}
		default:
			return []string{ip}, nil
		}
	}
	return nil, &net.DNSError{Name: host, IsTimeout: true}
}

// withDNS runs a test on fake time. expect resolves a name, and checks its address and the time that this takes.
// An empty address stands for an error.
func withDNS(t *testing.T, test func(d *fakeDNS, expect func(ip string, within time.Duration))) {
	synctest.Test(t, func(t *testing.T) {
		d := &fakeDNS{ip: "10.0.0.1"}
		r := newResolver(d.query, d.nameservers)
		test(d, func(want string, within time.Duration) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), within+time.Millisecond)
			defer cancel()
			ips, err := r.resolve(ctx, "meta")
			if strings.Join(ips, " ") != want || (err != nil) != (want == "") {
				t.Errorf("got %v and %v within %v, want %q", ips, err, within, want)
			}
		})
		time.Sleep(AttemptTimeout) // The last lookup ends.
	})
}

func TestADeadNameserverDelaysALookupOnlyBriefly(t *testing.T) {
	withDNS(t, func(d *fakeDNS, expect func(string, time.Duration)) {
		d.down = []string{"first"}
		expect("10.0.0.1", hedgeAfter)
		d.change(func() { d.ip = "10.0.0.2" })
		expect("10.0.0.2", hedgeAfter)
	})
}

func TestALookupOutlivesItsDials(t *testing.T) {
	withDNS(t, func(d *fakeDNS, expect func(string, time.Duration)) {
		d.delay = 2500 * time.Millisecond
		expect("", time.Second)
		expect("", time.Second)
		expect("10.0.0.1", time.Second)
		if d.lookups != 1 {
			t.Errorf("%d lookups, want one", d.lookups)
		}
	})
}

func TestTheLastGoodAddressServesWhileDNSIsDown(t *testing.T) {
	withDNS(t, func(d *fakeDNS, expect func(string, time.Duration)) {
		expect("10.0.0.1", 0)
		d.change(func() { d.down = d.nameservers() })
		expect("10.0.0.1", staleAfter)
		expect("10.0.0.1", 0)
		time.Sleep(time.Hour)
		expect("10.0.0.1", staleAfter)
		d.change(func() { d.ip, d.down = "10.0.0.2", nil })
		time.Sleep(hedgeEvery)
		expect("10.0.0.2", 0)
	})
}

func TestANameFollowsItsServerAtOnce(t *testing.T) {
	withDNS(t, func(d *fakeDNS, expect func(string, time.Duration)) {
		for _, ip := range []string{"10.0.0.1", "10.0.0.2", "", "10.0.0.3", ""} {
			d.change(func() { d.ip = ip })
			expect(ip, 0)
		}
		d.change(func() { d.down = d.nameservers() })
		expect("", time.Minute) // The address of a name that was removed is not used again.
	})
}

func TestANameThatAppearsIsFoundWhileItsFirstQueryHangs(t *testing.T) {
	withDNS(t, func(d *fakeDNS, expect func(string, time.Duration)) {
		d.down = d.nameservers()
		expect("", 2*time.Second)
		d.change(func() { d.down = nil })
		expect("10.0.0.1", hedgeEvery)
	})
}

func TestTheKeptAddressesAreBounded(t *testing.T) {
	r := newResolver(nil, nil)
	for i := range maxHosts + 10 {
		r.remember(fmt.Sprint(i), []string{"10.0.0.1"})
	}
	if len(r.lastGood) != maxHosts {
		t.Errorf("%d names are kept, want %d", len(r.lastGood), maxHosts)
	}
}

func TestNameserversAreReadAsAResolverDoes(t *testing.T) {
	got := nameserversIn("# nameserver 10.0.0.9\nsearch a b\nnameserver\nnameserver dns\nnameserver 10.0.0.1 # first\n" +
		"nameserver\tfe80::1%eth0\nnameserver 10.0.0.3\nnameserver 10.0.0.4")
	if want := []string{"10.0.0.1:53", "[fe80::1%eth0]:53", "10.0.0.3:53"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestEveryAddressOfANameIsTried(t *testing.T) {
	dial := within(time.Second, func(ctx context.Context, addr string) (net.Conn, error) {
		switch addr {
		case "works:1":
			conn, _ := net.Pipe()
			return conn, nil
		case "drops:1":
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return nil, syscall.ECONNREFUSED
	})
	for _, c := range []struct {
		ips   string
		err   error
		takes time.Duration
	}{
		{"works drops", nil, 0},
		{"refuses works", nil, 0},
		{"drops refuses works", nil, nextAddressAfter},
		{"refuses refuses", syscall.ECONNREFUSED, 0},
		{"drops", context.DeadlineExceeded, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			_, err := dialAny(t.Context(), dial, strings.Fields(c.ips), "1")
			if took := time.Since(began); !errors.Is(err, c.err) || took != c.takes {
				t.Errorf("%s: got %v after %v, want %v after %v", c.ips, err, took, c.err, c.takes)
			}
		})
	}
}
