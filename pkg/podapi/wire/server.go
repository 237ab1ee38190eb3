package wire

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// MaxWatches limits the clients that watch one path. So watches of tags cannot take the slots of the controllers.
	MaxWatches = 64
	// MaxRequest is the maximum size of a request in bytes.
	MaxRequest = 1 << 20
	// writeTimeout is how long a client may take to read a message.
	writeTimeout = 5 * time.Second
)

// ReadRequest returns the body of a request. The caller decodes it, because each message has its own rule for unknown fields.
func ReadRequest(w http.ResponseWriter, r *http.Request) ([]byte, *Error) {
	return ReadRequestUpTo(w, r, MaxRequest)
}

// ReadRequestUpTo is ReadRequest with another maximum size, a whole number of MiB in bytes.
func ReadRequestUpTo(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, *Error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		message := fmt.Sprintf("the request exceeds %d MiB", limit>>20)
		return nil, &Error{Code: http.StatusRequestEntityTooLarge, Reason: ErrorInvalid, Message: message}
	}
	if err != nil {
		return nil, Invalid("cannot read the request: " + err.Error())
	}
	// Remove the deadline for the body. net/http keeps reading to notice a disconnect, and would cancel the request at the deadline.
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
	return body, nil
}

// LimitWrite limits the time in which the client must read the next message.
func LimitWrite(w http.ResponseWriter) error {
	// Use the real time, because the kernel enforces the deadline.
	return http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout))
}

// Respond sends the refusal if there is one, and otherwise the response.
func Respond(w http.ResponseWriter, log logr.Logger, response any, refusal *Error) {
	w.Header().Set("Content-Type", "application/json")
	_ = LimitWrite(w)
	if refusal != nil {
		response = refusal
		w.WriteHeader(refusal.Code)
	}
	if err := json.NewEncoder(w).Encode(response); err != nil {
		log.V(1).Info("Client disconnected", "error", err.Error())
	}
}

// GetOrWatch responds with the result of get. With ?watch=true it calls watch, like LimitWatches.
func GetOrWatch(log logr.Logger, watches prometheus.Gauge, get func(*http.Request) (any, *Error), watch http.HandlerFunc) http.HandlerFunc {
	watch = LimitWatches(log, watches, watch)
	return func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Query().Get("watch") {
		case "", "false", "0":
			response, refusal := get(r)
			Respond(w, log, response, refusal)
		case "true", "1":
			watch(w, r)
		default:
			Respond(w, log, nil, Invalid("watch must be true or false"))
		}
	}
}

// LimitWatches calls watch for at most MaxWatches clients at a time, and counts them in watches.
func LimitWatches(log logr.Logger, watches prometheus.Gauge, watch http.HandlerFunc) http.HandlerFunc {
	slots := make(chan struct{}, MaxWatches)
	return func(w http.ResponseWriter, r *http.Request) {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
			watches.Inc()
			defer watches.Dec()
			watch(w, r)
		default:
			Respond(w, log, nil, Busy("too many watches"))
		}
	}
}

// Sender returns a function that sends JSON documents, one per line. It returns false when the client disconnects or does not read.
func Sender(w http.ResponseWriter) func(document any) bool {
	w.Header().Set("Content-Type", "application/x-ndjson")
	encoder := json.NewEncoder(w)
	return func(document any) bool {
		return errors.Join(LimitWrite(w), encoder.Encode(document), http.NewResponseController(w).Flush()) == nil
	}
}

// Stream describes the documents that a watch sends.
type Stream struct {
	// First is sent at once.
	First any
	// Next returns the document to send after an element of Changes, or as a heartbeat. After a change, nil sends nothing.
	Next    func(heartbeat bool) any
	Changes <-chan struct{}
	// MinInterval is the minimum time between two documents, except for heartbeats.
	MinInterval time.Duration
	Clock       clock.WithTicker
}

// ServeStream sends documents until the client disconnects, stops reading, or its certificate expires.
func ServeStream(w http.ResponseWriter, r *http.Request, s Stream) {
	send := Sender(w)
	heartbeat := s.Clock.NewTimer(UntilBeat(s.Clock.Now(), Heartbeat))
	defer heartbeat.Stop()
	document := s.First
	pauseEnd := s.Clock.Now().Add(s.MinInterval)
	for document == nil || send(document) {
		select {
		case <-r.Context().Done():
			return
		case <-s.Changes:
			// Pause before a document and not after it, so that a single change needs no timer.
			if !wakeup.Wait(r.Context(), s.Clock, pauseEnd.Sub(s.Clock.Now()), nil) {
				return
			}
			document = s.Next(false)
			pauseEnd = s.Clock.Now().Add(s.MinInterval)
		case <-heartbeat.C():
			if CertificateExpired(r, s.Clock.Now()) {
				return
			}
			heartbeat.Reset(UntilBeat(s.Clock.Now(), Heartbeat))
			document = s.Next(true)
		}
	}
}
