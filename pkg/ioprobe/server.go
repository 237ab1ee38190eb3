package ioprobe

import (
	"net/http"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/fieldplane/fieldplane/pkg/podapi/pod"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// Handler serves the IOModules' states, channels, devices and metrics. It must only be reachable over TLS with wire.ServerConfig.
func (p *Probe) Handler() http.Handler {
	modules := prometheus.NewRegistry()
	modules.MustRegister(p.modules)
	list := func(*http.Request) (any, *wire.Error) { return p.List(), nil }
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+probeapi.ModulesPath, wire.GetOrWatch(p.options.Log, p.metrics.watches, list, p.serveWatch))
	mux.HandleFunc("GET "+probeapi.ModulesPath+"/{module}/channels", func(w http.ResponseWriter, r *http.Request) {
		page, refusal := p.getChannels(r)
		wire.Respond(w, p.options.Log, page, refusal)
	})
	mux.HandleFunc("POST "+probeapi.ModulesPath+"/{uid}/examine", func(w http.ResponseWriter, r *http.Request) {
		page, refusal := p.serveDiagnosis(w, r)
		wire.Respond(w, p.options.Log, page, refusal)
	})
	p.handleDevices(mux)
	mux.Handle("GET "+pod.MetricsPath, promhttp.HandlerFor(modules, promhttp.HandlerOpts{EnableOpenMetrics: true}))
	return mux
}

// getChannels returns one page of an IOModule's channels.
func (p *Probe) getChannels(r *http.Request) (*probeapi.ChannelPage, *wire.Error) {
	parameters := r.URL.Query()
	query := probeapi.ChannelQuery{
		Limit:    probeapi.DefaultPage,
		Continue: parameters.Get("continue"),
		Filter:   parameters.Get("filter"),
		Values:   parameters.Get("values") == "true",
	}
	if text := parameters.Get("limit"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			return nil, wire.Invalid("limit must be 1 or more; the maximum page size is " + strconv.Itoa(probeapi.MaxPage))
		}
		query.Limit = min(n, probeapi.MaxPage)
	}
	if query.Values {
		query.Limit = min(query.Limit, probeapi.MaxValues)
	}
	page, refusal := p.channelPage(r.PathValue("module"), query)
	if refusal != nil {
		return nil, refusal
	}
	if query.Values && len(page.Items) > 0 {
		page.Values = p.readValues(r.Context(), page)
	}
	return page, nil
}

// serveWatch sends all IOModules, then each change at once, and a heartbeat every period.
func (p *Probe) serveWatch(w http.ResponseWriter, r *http.Request) {
	modules, f := p.states.follow()
	defer p.states.unfollow(f)
	wire.ServeStream(w, r, wire.Stream{
		First: probeapi.Event{Type: probeapi.Snapshot, Modules: modules, Probe: p.Info()},
		Next: func(heartbeat bool) any {
			if heartbeat {
				return probeapi.Event{Type: probeapi.Heartbeat, Stale: p.states.stale(), Probe: p.Info()}
			}
			changed, removed := p.states.takeChanges(f)
			return probeapi.Event{Type: probeapi.Change, Modules: changed, Removed: removed, Probe: p.Info()}
		},
		Changes: f.ready,
		Clock:   p.options.Clock,
	})
}

// HealthHandler returns pod.HealthHandler for this probe.
func (p *Probe) HealthHandler(registry *prometheus.Registry, ready func() error) http.Handler {
	return pod.HealthHandler(registry, func() bool { return p.Info().ConfigHash != "" }, ready)
}
