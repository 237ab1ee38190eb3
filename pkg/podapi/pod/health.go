package pod

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// MetricsPath serves metrics. Those with names of IOModules or tags are only on the port with mutual TLS, all others only on the other
// port.
const MetricsPath = "/metrics"

// HealthHandler serves /livez, /readyz and /metrics without client certificates, so it reveals nothing about the plant. The pod is ready
// once a config is loaded and ready returns nil.
func HealthHandler(registry *prometheus.Registry, loaded func() bool, ready func() error) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte("ok"))
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if !loaded() {
			http.Error(w, "no valid config file yet", http.StatusServiceUnavailable)
			return
		}
		if err := ready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		_, _ = w.Write([]byte("ok"))
	})
	mux.Handle("GET "+MetricsPath, promhttp.HandlerFor(registry, promhttp.HandlerOpts{EnableOpenMetrics: true}))
	return mux
}
