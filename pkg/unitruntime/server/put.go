package server

import (
	"context"
	"encoding/json"
	"net/http"

	kjson "sigs.k8s.io/json"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// putDesiredState applies a desired state. It accepts unknown fields from a newer server, because a hold must never be refused.
func (s *server) putDesiredState(ctx context.Context, body []byte) (any, *wire.Error) {
	var desired runtimeapi.DesiredState
	unknown, err := kjson.UnmarshalStrict(body, &desired)
	if err != nil {
		return nil, wire.Invalid(err.Error())
	}
	if len(unknown) > 0 {
		// The unknown fields may forbid what this version would start. Without LeaseStart, the desired state grants no lease, and the
		// runtime needs a lease to start equipment.
		desired.LeaseStart = 0
	}
	return s.Unit.PutDesiredState(ctx, desired)
}

// putAlarms applies the stored alarms. It ignores unknown fields.
func (s *server) putAlarms(_ context.Context, body []byte) (any, *wire.Error) {
	var stored runtimeapi.StoredAlarms
	if err := json.Unmarshal(body, &stored); err != nil {
		return nil, wire.Invalid(err.Error())
	}
	return struct{}{}, s.Unit.PutAlarms(stored)
}

// putEventCursor confirms events, and returns the next ones.
func (s *server) putEventCursor(_ context.Context, body []byte) (any, *wire.Error) {
	var cursor runtimeapi.EventCursor
	if err := json.Unmarshal(body, &cursor); err != nil {
		return nil, wire.Invalid(err.Error())
	}
	return s.Unit.Events(cursor), nil
}

// putTags writes users' values. It refuses unknown fields, because they may change what the write means.
func (s *server) putTags(ctx context.Context, body []byte) (any, *wire.Error) {
	var request runtimeapi.WriteRequest
	if err := device.Decode(body, &request); err != nil {
		return nil, wire.Invalid(err.Error())
	}
	if len(request.Writes) > MaxWrites {
		return nil, wire.Invalid("too many writes in one request; the maximum is 1024")
	}
	select {
	case s.writers <- struct{}{}:
		defer func() { <-s.writers }()
		return s.Unit.Write(ctx, request)
	default:
		return nil, wire.Busy("too many write requests at once")
	}
}

// servePut serves a request of the controllers of at most limit bytes. It rejects all other clients.
func (s *server) servePut(limit int64, put func(ctx context.Context, body []byte) (any, *wire.Error)) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		if !wire.IsFrom(req, authority.ControllersURI) {
			wire.Respond(w, s.Log, nil, &wire.Error{Code: http.StatusForbidden, Message: "only the controllers may do this"})
			return
		}
		var response any
		body, refusal := wire.ReadRequestUpTo(w, req, limit)
		if refusal == nil {
			response, refusal = put(req.Context(), body)
		}
		wire.Respond(w, s.Log, response, refusal)
	}
}
