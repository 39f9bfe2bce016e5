package network

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"sync"
	"time"
)

const (
	// hedgeAfter is how long the system's resolver has to itself. It waits 5 s for a nameserver that is down
	// before it asks the next, which is longer than most calls may take. So the lookup then asks every
	// nameserver directly.
	hedgeAfter = 250 * time.Millisecond
	// hedgeEvery repeats those queries, because a name may appear while the first query still hangs. That
	// happens with the name of a container that has not started.
	hedgeEvery = time.Second
	// staleAfter is how long a lookup may delay dials that have the name's last good addresses.
	staleAfter = 2 * hedgeAfter
	// maxHosts bounds the names whose addresses are kept.
	maxHosts = 1 << 14

	resolverConfig = "/etc/resolv.conf"
	// maxNameservers is how many of that file's nameservers a resolver uses.
	maxNameservers = 3
)

// hosts is shared by the process, as net.DefaultResolver is, because many connection pools are short-lived.
var hosts = newResolver(query, configuredNameservers)

// resolver looks up host names in the background, and keeps their last good addresses. It is not a cache: every
// dial asks again, so a new address is used as soon as DNS has it. It is safe for concurrent use.
type resolver struct {
	// query asks one nameserver for a host's addresses, or the system's resolver if nameserver is empty.
	query       func(ctx context.Context, nameserver, host string) ([]string, error)
	nameservers func() []string

	mu       sync.Mutex
	lastGood map[string][]string // guarded by mu
	inFlight map[string]*lookup  // guarded by mu
}

// lookup is shared by all dials that need its host. It ends by itself, within AttemptTimeout.
type lookup struct {
	began time.Time
	done  chan struct{} // closed once the fields below are set
	ips   []string
	err   error
}

func newResolver(query func(ctx context.Context, nameserver, host string) ([]string, error), nameservers func() []string) *resolver {
	return &resolver{query: query, nameservers: nameservers, lastGood: map[string][]string{}, inFlight: map[string]*lookup{}}
}

// resolve returns a host's IP addresses. While DNS is slow or fails, they are the last good ones.
func (r *resolver) resolve(ctx context.Context, host string) ([]string, error) {
	l, lastGood := r.join(host)
	var stale <-chan time.Time
	if lastGood != nil {
		stale = time.After(time.Until(l.began.Add(staleAfter)))
	}
	select {
	case <-l.done:
		return l.ips, l.err
	case <-stale:
		return lastGood, nil
	case <-ctx.Done():
		return nil, &net.DNSError{UnwrapErr: ctx.Err(), Err: "no answer yet", Name: host}
	}
}

// join returns a host's lookup, which it starts if necessary, and its last good addresses, if any.
func (r *resolver) join(host string) (*lookup, []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.inFlight[host]
	if l == nil {
		l = &lookup{began: time.Now(), done: make(chan struct{})}
		r.inFlight[host] = l
		go func() {
			ips, err := r.ask(host)
			r.finish(host, l, ips, err)
		}()
	}
	return l, r.lastGood[host]
}

// ask returns the result of the system's resolver, unless a nameserver returns addresses first.
func (r *resolver) ask(host string) ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), AttemptTimeout)
	defer cancel()
	type answer struct {
		ips []string
		err error
	}
	first := make(chan answer, 1)
	send := func(nameserver string) {
		ips, err := r.query(ctx, nameserver, host)
		if err != nil && nameserver != "" { // Only the system's resolver knows all sources of names.
			return
		}
		select {
		case first <- answer{ips, err}:
		default:
		}
	}
	go send("")
	for wait := hedgeAfter; ; wait = hedgeEvery {
		select {
		case a := <-first:
			return a.ips, a.err
		case <-time.After(wait):
		}
		for _, nameserver := range r.nameservers() {
			go send(nameserver)
		}
	}
}

// finish records a lookup's result. It forgets a name that does not exist, because another server may get its address.
func (r *resolver) finish(host string, l *lookup, ips []string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var failure *net.DNSError
	switch {
	case err == nil:
		r.remember(host, ips)
	case errors.As(err, &failure) && failure.IsNotFound:
		delete(r.lastGood, host)
	case r.lastGood[host] != nil:
		ips, err = r.lastGood[host], nil
	}
	delete(r.inFlight, host)
	l.ips, l.err = ips, err
	close(l.done)
}

// remember keeps a host's addresses, if necessary in place of any other host's. mu is held.
func (r *resolver) remember(host string, ips []string) {
	delete(r.lastGood, host)
	for other := range r.lastGood {
		if len(r.lastGood) < maxHosts {
			break
		}
		delete(r.lastGood, other)
	}
	r.lastGood[host] = ips
}

// unanswered reports whether dials to a host are waiting for its first addresses.
func (r *resolver) unanswered(host string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.inFlight[host] != nil && r.lastGood[host] == nil
}

// query uses a new net.Resolver each time, because one resolver would make a query wait for an earlier one that hangs.
func query(ctx context.Context, nameserver, host string) ([]string, error) {
	var r net.Resolver
	if nameserver != "" {
		r.PreferGo = true
		r.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, nameserver)
		}
	}
	found, err := r.LookupIPAddr(ctx, host)
	var ips []string
	for _, ip := range found {
		ips = append(ips, ip.String())
	}
	return ips, err
}

func configuredNameservers() []string {
	text, _ := os.ReadFile(resolverConfig) // Without the file, only the system's resolver is asked.
	return nameserversIn(string(text))
}

// nameserversIn returns the nameservers of a resolv.conf, as HOST:PORT.
func nameserversIn(config string) (list []string) {
	for line := range strings.Lines(config) {
		words := strings.Fields(line)
		if len(words) >= 2 && words[0] == "nameserver" && isIP(words[1]) && len(list) < maxNameservers {
			list = append(list, net.JoinHostPort(words[1], "53"))
		}
	}
	return list
}
