package server

import (
	"encoding/json"
	"net/http"
	"reflect"
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// watchUnit sends a reported state at once, after every change, and every heartbeat.
func (s *server) watchUnit(w http.ResponseWriter, req *http.Request) {
	changes, cancel := s.Changes.Subscribe()
	defer cancel()
	last := s.Unit.ReportedState()
	wire.ServeStream(w, req, wire.Stream{
		First: last,
		Next: func(heartbeat bool) any {
			next := s.Unit.ReportedState()
			if !heartbeat && onlyTimeDiffers(last, next) {
				return nil
			}
			last = next
			return next
		},
		Changes:     changes,
		MinInterval: watchInterval,
		Clock:       s.Clock,
	})
}

func onlyTimeDiffers(a, b runtimeapi.ReportedState) bool {
	a.Runtime.Time = b.Runtime.Time
	a.Runtime.Uptime = b.Runtime.Uptime
	return reflect.DeepEqual(a, b)
}

// watchTags sends the selected tags, then their changes, and a heartbeat when nothing changes. It begins again after each new config.
func (s *server) watchTags(w http.ResponseWriter, req *http.Request) {
	var selection runtimeapi.TagSelection
	body, refusal := wire.ReadRequest(w, req)
	if refusal == nil && json.Unmarshal(body, &selection) != nil {
		refusal = wire.Invalid(`the request must be JSON such as {"tags":["pump/*"]}`)
	}
	if refusal != nil {
		wire.Respond(w, s.Log, nil, refusal)
		return
	}
	send := wire.Sender(w)
	for s.sendTags(req, selection, send) {
		if !wakeup.Wait(req.Context(), s.Clock, eventInterval, nil) {
			return
		}
	}
}

// sendTags sends the events for the current config. It returns true if there is a new config, and false if the client is gone.
func (s *server) sendTags(req *http.Request, selection runtimeapi.TagSelection, send func(any) bool) bool {
	current := s.Unit.Config()
	s.beginningWatch.Lock()
	watch := s.Store.Watch(config.Matching(current.Tags, selection.Tags))
	s.beginningWatch.Unlock()
	defer watch.Cancel()
	var sentAt time.Time
	for {
		event, ok := watch.Next()
		// Also compare the config, because a watch without tags does not end if its config was already replaced when it began.
		if !ok || s.Unit.Config() != current {
			return true
		}
		if now := s.Clock.Now(); event.Type != runtimeapi.TagHeartbeat || now.Sub(sentAt) >= wire.Heartbeat {
			event.Runtime = s.Unit.Info()
			sentAt = now
			if wire.CertificateExpired(req, now) || !send(event) {
				return false
			}
		}
		// Only the last event of a pass through all tags has ObservedAt.
		passEnded := !event.ObservedAt.IsZero()
		if passEnded && !wakeup.Wait(req.Context(), s.Clock, eventInterval, nil) {
			return false
		}
	}
}
