package s3test

import (
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
)

// Fault is what the proxy does with a request.
type Fault int

// The faults.
const (
	None      Fault = iota
	Throttle        // answer 503 SlowDown
	Drop            // close the connection before the server sees the request
	LoseReply       // close the connection after the server has carried it out
	CutReply        // close the connection in the middle of the reply's body
)

// Proxy forwards requests to a Server.
type Proxy struct {
	Endpoint string
	// Sent and Received count the bodies of requests and replies, in bytes.
	Sent, Received atomic.Int64

	mu     sync.Mutex
	choose func(*http.Request) Fault // guarded by mu, also while it runs
}

// NewProxy starts a proxy on loopback that ends with the test.
func NewProxy(t testing.TB, s *Server) *Proxy {
	target, _ := url.Parse(s.Endpoint) // Start made it
	transport := &http.Transport{MaxIdleConnsPerHost: 256}
	forward := &httputil.ReverseProxy{Transport: transport, ErrorLog: log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = target.Scheme, target.Host }} // the signed Host stays
	p := &Proxy{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.serve(forward, w, r) }))
	t.Cleanup(func() { server.CloseClientConnections(); server.Close(); transport.CloseIdleConnections() })
	p.Endpoint = server.URL
	return p
}

// Inject sets the function that chooses each request's fault; nil injects no faults. Calls of choose do not
// overlap.
func (p *Proxy) Inject(choose func(*http.Request) Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.choose = choose
}

func (p *Proxy) faultOf(r *http.Request) Fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.choose == nil {
		return None
	}
	return p.choose(r)
}

func (p *Proxy) serve(forward http.Handler, w http.ResponseWriter, r *http.Request) {
	fault := p.faultOf(r)
	switch fault {
	case Throttle:
		_, _ = io.Copy(io.Discard, r.Body)
		http.Error(w, "<Error><Code>SlowDown</Code></Error>", http.StatusServiceUnavailable)
		return
	case Drop:
		panic(http.ErrAbortHandler)
	}
	reply := httptest.NewRecorder()
	forward.ServeHTTP(reply, r)
	p.Sent.Add(max(r.ContentLength, 0))
	body := reply.Body.Bytes()
	if fault == LoseReply {
		panic(http.ErrAbortHandler)
	} else if fault == CutReply {
		body = body[:len(body)/2]
	}
	maps.Copy(w.Header(), reply.Header())
	w.WriteHeader(reply.Code)
	p.Received.Add(int64(len(body)))
	_, _ = w.Write(body) // the client may be gone
	if fault == CutReply {
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}
}
