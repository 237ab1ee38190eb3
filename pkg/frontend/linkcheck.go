package frontend

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptrace"
	"time"

	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// Silence cannot distinguish a dead connection from a slow one. A comparison can: if a ping is late, the link sends it on new connections
// too, and continues with the one that responds first. A slow cluster is slow on all of them, so the first connection stays.
//
//	a ping is later than the last one by  and then                the link
//	compareEvery                                                  sends it on a new connection too, and repeats that
//	                                      a new one responds      moves reads, watches and commands to that connection
//	silenceLimit                                                  reports silence, and puts no further request into the old connection
//	silenceLimit                          a new one has responded closes the old one if it is silent: its writes end as unknown
//
// A ping without any response ends after RequestTimeout, like all requests. The link then closes the old connection too.

const (
	compareEvery = 2 * time.Second
	silenceLimit = 10 * time.Second
	// checkAfter is how long a request waits before the link sends a ping of its own.
	checkAfter = time.Second
)

// Delay returns the time that the last answered ping has taken. It is 0 for a nil link.
func (l *Link) Delay() time.Duration {
	if l == nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.delay
}

// SilentSince returns since when pings get no response, if slowness no longer explains that. It returns false for a nil link.
func (l *Link) SilentSince() (time.Time, bool) {
	if l == nil {
		return time.Time{}, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.silentSince, !l.silentSince.IsZero()
}

// checkWhileWaiting pings until stop is called, unless the program does that itself. header has the credentials of the waiting request,
// because the kube-apiserver closes a connection after an anonymous request.
func (l *Link) checkWhileWaiting(header http.Header) (stop func()) {
	waiting, stop := context.WithCancel(l.open)
	go func() {
		for pause(waiting, checkAfter) == nil {
			l.mu.Lock()
			due := len(l.pinging) == 0 && time.Since(l.pingedAt) > compareEvery
			l.mu.Unlock()
			if !due {
				continue
			}
			request := &http.Request{Method: http.MethodGet, URL: l.checkURL, Header: header}
			if response, err := l.ping(request.WithContext(l.open)); err == nil {
				response.Body.Close()
			}
		}
	}()
	return stop
}

// pingResult is the result of a ping on one connection.
type pingResult struct {
	via      *connection
	response *http.Response
	err      error
	// took leaves out the handshakes.
	took time.Duration
}

// ping sends a request that is harmless to repeat, and makes the connection that responds first the current one. Once it has begun, only
// Close interrupts it.
func (l *Link) ping(request *http.Request) (*http.Response, error) {
	select {
	case l.pinging <- struct{}{}:
		defer func() { <-l.pinging }()
	case <-request.Context().Done():
		return nil, request.Context().Err()
	}
	began := time.Now()
	delay := l.Delay()
	checked := l.acquire()
	// Each finished handshake is a response too, so it restarts the timers.
	progress := make(chan struct{}, 1)
	first := make(chan pingResult, 1)
	go func() { first <- checked.ping(request, progress) }()
	compare := time.NewTimer(delay + compareEvery)
	defer compare.Stop()
	silentAt := began.Add(delay + silenceLimit)
	silence := time.NewTimer(time.Until(silentAt))
	defer silence.Stop()
	comparing, stopComparing := context.WithCancel(l.open)
	defer stopComparing()
	others := make(chan pingResult)
	for {
		select {
		case <-progress:
			silentAt = time.Now().Add(delay + silenceLimit)
			silence.Reset(time.Until(silentAt))
			compare.Reset(delay + compareEvery)
		case <-compare.C:
			go l.pingOnNewConnection(comparing, request, others)
			compare.Reset(compareEvery)
		case <-silence.C:
			l.reportSilence(began)
		case result := <-first:
			l.conclude(checked, result)
			if result.err == errNoResponse {
				checked.close()
			}
			return result.response, result.err
		case result := <-others:
			checked.requests.Add(1)
			l.conclude(checked, result)
			go l.closeUnlessAlive(checked, request.Header.Clone(), silentAt)
			return result.response, nil
		}
	}
}

// ping sends a request that the caller has counted in c.requests, and reads the whole response. It signals each finished handshake.
func (c *connection) ping(request *http.Request, progress chan<- struct{}) pingResult {
	sentAt := time.Now()
	signal := func(err error) {
		if err == nil {
			wakeup.Send(progress)
		}
	}
	// The ping may outlast its caller, if another connection responds first.
	ctx := httptrace.WithClientTrace(context.Background(), &httptrace.ClientTrace{
		ConnectDone:      func(_, _ string, err error) { signal(err) },
		TLSHandshakeDone: func(_ tls.ConnectionState, err error) { signal(err) },
		GotConn:          func(httptrace.GotConnInfo) { sentAt = time.Now() },
	})
	const repeatable = false
	response, err := c.send(request.Clone(ctx), repeatable)
	if err != nil {
		return pingResult{via: c, err: err}
	}
	defer response.Body.Close()
	defer time.AfterFunc(RequestTimeout, c.close).Stop()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return pingResult{via: c, err: err}
	}
	response.Body = io.NopCloser(bytes.NewReader(text))
	return pingResult{via: c, response: response, took: time.Since(sentAt)}
}

// pingOnNewConnection delivers a response with its connection. After an error, or if the context ends first, it closes the connection.
func (l *Link) pingOnNewConnection(ctx context.Context, request *http.Request, results chan<- pingResult) {
	c, err := l.newConnection()
	if err != nil {
		return
	}
	c.requests.Add(1)
	keepOpen := context.AfterFunc(ctx, c.close)
	result := c.ping(request, nil)
	if keepOpen() && result.err == nil {
		select {
		case results <- result:
			return
		case <-ctx.Done():
		}
	}
	c.close()
}

// reportSilence makes new requests open a new connection. If that fails, they are known not to be sent, and cannot arrive late.
func (l *Link) reportSilence(since time.Time) {
	next, err := l.newConnection()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.silentSince.IsZero() {
		l.silentSince = since
	}
	if err == nil {
		l.current = next
	}
}

// conclude continues with the connection that has answered a ping, or without an answer with a new one. It retires the others.
func (l *Link) conclude(checked *connection, result pingResult) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pingedAt = time.Now()
	previous := l.current
	switch {
	case result.err == nil:
		l.current = result.via
		l.delay = result.took
		l.silentSince = time.Time{}
	case previous == checked:
		if next, err := l.newConnection(); err == nil {
			l.current = next
		}
	}
	for _, c := range []*connection{checked, previous} {
		if c != l.current {
			c.retire()
		}
	}
}

// closeUnlessAlive closes a replaced connection unless the kube-apiserver responds on it before the deadline. The late ping does not decide
// that, because it may be stuck in one replica of the fieldplane server. The caller has counted the request in c.requests.
func (l *Link) closeUnlessAlive(c *connection, header http.Header, deadline time.Time) {
	closing := time.AfterFunc(time.Until(deadline), c.close)
	if result := c.ping(&http.Request{Method: http.MethodGet, URL: l.checkURL, Header: header}, nil); result.err == nil {
		closing.Stop()
	}
}
