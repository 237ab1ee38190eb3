// Package server serves the API of a Unit's runtime. Package runtimeapi describes it.
package server

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/podapi/pod"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/trends"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

const (
	// maxWriters limits concurrent write requests.
	maxWriters = 16
	// MaxWrites limits the writes in one request.
	MaxWrites = 1024
	// eventInterval is the minimum time between two passes through the tags of a watch.
	eventInterval = 100 * time.Millisecond
	// watchInterval is the minimum time between two reported states of a watch, because each confirmed safe value is a change.
	watchInterval = 20 * time.Millisecond
)

// Unit is the runtime behind the API.
type Unit interface {
	Info() runtimeapi.RuntimeInfo
	ReportedState() runtimeapi.ReportedState
	// Config returns the current config. It is empty before the first valid one.
	Config() *config.Config
	PutDesiredState(context.Context, runtimeapi.DesiredState) (runtimeapi.ReportedState, *wire.Error)
	Alarms() runtimeapi.AlarmList
	PutAlarms(stored runtimeapi.StoredAlarms) *wire.Error
	Events(runtimeapi.EventCursor) runtimeapi.EventList
	Write(context.Context, runtimeapi.WriteRequest) (runtimeapi.WriteResponse, *wire.Error)
}

// Options are the dependencies of the API.
type Options struct {
	Unit Unit
	// Changes notifies of changes of the reported state.
	Changes *notify.Broadcaster
	Store   *values.Store
	Trends  *trends.Recorder
	// Watches counts the clients that watch.
	Watches prometheus.Gauge
	Clock   clock.WithTicker
	Log     logr.Logger
}

type server struct {
	Options
	// beginningWatch lets one watch of tags begin at a time. Each locks the store for all its tags, and a hold must not wait for many.
	beginningWatch sync.Mutex
	// writers has one element for each write request.
	writers chan struct{}
}

// New returns the handler for the reported state, the alarms, the tags and their metrics. It must only be reachable over TLS with
// wire.ServerConfig. It accepts desired states, alarms and writes only from the controllers.
func New(o Options) http.Handler {
	s := &server{Options: o, writers: make(chan struct{}, maxWriters)}
	registry := prometheus.NewRegistry()
	registry.MustRegister(newTagMetrics(o.Unit, o.Store))
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+runtimeapi.UnitPath, wire.GetOrWatch(o.Log, o.Watches, s.getReportedState, s.watchUnit))
	mux.HandleFunc("GET "+runtimeapi.TagsPath, s.serveTags)
	mux.HandleFunc("POST "+runtimeapi.TagWatchPath, wire.LimitWatches(o.Log, o.Watches, s.watchTags))
	mux.HandleFunc("PUT "+runtimeapi.UnitPath, s.servePut(wire.MaxRequest, s.putDesiredState))
	mux.HandleFunc("PUT "+runtimeapi.TagsPath, s.servePut(wire.MaxRequest, s.putTags))
	mux.HandleFunc("GET "+runtimeapi.AlarmsPath, s.serveAlarms)
	mux.HandleFunc("PUT "+runtimeapi.AlarmsPath, s.servePut(runtimeapi.MaxStoredAlarmsBytes, s.putAlarms))
	mux.HandleFunc("PUT "+runtimeapi.EventsPath, s.servePut(wire.MaxRequest, s.putEventCursor))
	mux.Handle("GET "+pod.MetricsPath, promhttp.HandlerFor(registry, promhttp.HandlerOpts{EnableOpenMetrics: true}))
	return mux
}

func (s *server) getReportedState(*http.Request) (any, *wire.Error) {
	return s.Unit.ReportedState(), nil
}

func (s *server) serveAlarms(w http.ResponseWriter, _ *http.Request) {
	wire.Respond(w, s.Log, s.Unit.Alarms().Fitted(), nil)
}

func (s *server) serveTags(w http.ResponseWriter, req *http.Request) {
	list, refusal := s.getTags(req)
	wire.Respond(w, s.Log, list, refusal)
}

// getTags returns the tags that a query selects.
func (s *server) getTags(req *http.Request) (any, *wire.Error) {
	query, err := runtimeapi.ParseTagQuery(req.URL.Query())
	if err != nil {
		return nil, wire.Invalid(err.Error())
	}
	current := s.Unit.Config()
	tags, next := page(config.Matching(current.Tags, query.Tags), query)
	if len(tags) > runtimeapi.MaxListed {
		return nil, wire.Invalid(fmt.Sprintf(
			"a response has at most %d tags, but this one would have %d; use the parameters tags or limit, or kubectl fieldplane tags",
			runtimeapi.MaxListed, len(tags)))
	}
	if query.Since > 0 && len(tags) > runtimeapi.MaxPatterns {
		return nil, wire.Invalid(fmt.Sprintf(
			"since: a response has the trends of at most %d tags, but this one would have %d; select tags with the parameter tags",
			runtimeapi.MaxPatterns, len(tags)))
	}
	list := runtimeapi.TagList{Runtime: s.Unit.Info(), Tags: s.Store.List(tags), Continue: next}
	if query.Since > 0 {
		for i, t := range list.Tags {
			list.Tags[i].Trend = s.Trends.Trend(current.Tag(t.Key()), query.Since)
		}
	}
	return list, nil
}

// page returns the tags within the limit of a query, and the path of the next one or "".
func page(tags []*config.Tag, query runtimeapi.TagQuery) ([]*config.Tag, string) {
	first, _ := slices.BinarySearchFunc(tags, runtimeapi.ParseTagKey(query.Continue), (*config.Tag).Compare)
	tags = tags[first:]
	if query.Limit == 0 || len(tags) <= query.Limit {
		return tags, ""
	}
	return tags[:query.Limit], tags[query.Limit].Path()
}
