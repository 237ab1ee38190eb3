package apiserver

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
)

// inProcess passes the server's requests to itself directly to its handler, without a connection. TLS and HTTP/2 took a third of the
// time to store a fault that affects a thousand Units. The requests still pass authentication, admission and audit. Watches
// use the connection, because they have no end.
type inProcess struct {
	// handler returns nil until the server exists.
	handler func() http.Handler
	// connection is the transport for a connection to the same server.
	connection http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (p *inProcess) RoundTrip(request *http.Request) (*http.Response, error) {
	handler := p.handler()
	if handler == nil || request.URL.Query().Has("watch") {
		return p.connection.RoundTrip(request)
	}
	if err := request.Context().Err(); err != nil {
		return nil, err
	}
	internal := request.Clone(request.Context())
	internal.RequestURI = request.URL.RequestURI()
	internal.Proto = "HTTP/2.0"
	internal.ProtoMajor = 2
	internal.ProtoMinor = 0
	// The audit log contains the address of the client.
	internal.RemoteAddr = "127.0.0.1:0"
	internal.Host = cmp.Or(internal.Host, request.URL.Host)
	if internal.Body == nil {
		internal.Body = http.NoBody
	}
	defer func() { _ = internal.Body.Close() }()

	response := &bufferedResponse{header: http.Header{}}
	if err := response.serve(handler, internal); err != nil {
		return nil, err
	}
	// If the context has ended, return its error, as a connection would.
	if err := request.Context().Err(); err != nil {
		return nil, err
	}
	return response.result(request), nil
}

// bufferedResponse is an http.ResponseWriter that collects a response in memory.
type bufferedResponse struct {
	header http.Header
	// sent is the header at the beginning of the body, and nil before that.
	sent http.Header
	code int
	body bytes.Buffer
}

// errAborted corresponds to a connection that breaks during the response.
var errAborted = errors.New("the server aborted the request")

// serve calls the handler. It returns an error if the handler panics, because there is no connection to abort.
func (r *bufferedResponse) serve(handler http.Handler, request *http.Request) (err error) {
	defer func() {
		switch cause := recover(); {
		case cause == nil:
		case cause == http.ErrAbortHandler:
			err = errAborted
		default:
			err = fmt.Errorf("%w: %v", errAborted, cause)
		}
	}()
	handler.ServeHTTP(r, request)
	return nil
}

func (r *bufferedResponse) result(request *http.Request) *http.Response {
	r.WriteHeader(http.StatusOK)
	return &http.Response{
		Status: fmt.Sprintf("%d %s", r.code, http.StatusText(r.code)), StatusCode: r.code,
		Proto: "HTTP/2.0", ProtoMajor: 2,
		Header: r.sent, Body: io.NopCloser(bytes.NewReader(r.body.Bytes())), ContentLength: int64(r.body.Len()),
		Request: request,
	}
}

// Header implements http.ResponseWriter.
func (r *bufferedResponse) Header() http.Header { return r.header }

// WriteHeader implements http.ResponseWriter.
func (r *bufferedResponse) WriteHeader(code int) {
	if r.sent == nil {
		r.code = code
		r.sent = r.header.Clone()
	}
}

// Write implements http.ResponseWriter.
func (r *bufferedResponse) Write(data []byte) (int, error) {
	r.WriteHeader(http.StatusOK)
	return r.body.Write(data)
}

// Flush implements http.Flusher. It only sends the header, because the caller receives the body when the handler returns.
func (r *bufferedResponse) Flush() { r.WriteHeader(http.StatusOK) }
