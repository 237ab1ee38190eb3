package pod

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// NewExpirationMetric returns a metric with the end of the process's certificate.
func NewExpirationMetric(credentials wire.Credentials) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "fieldplane_certificate_expiration_timestamp_seconds",
		Help: "When this pod's certificate expires; 0 if it has none.",
	}, func() float64 {
		certificate, _, err := credentials()
		if err != nil {
			return 0
		}
		return float64(certificate.Leaf.NotAfter.Unix())
	})
}
