package pki

import (
	"crypto/tls"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fieldplane/fieldplane/pkg/pki/authority"
)

// expirations shows when the certificates of the server expire.
type expirations struct {
	authority *authority.Authority
	serving   *ServingCertificate
	desc      *prometheus.Desc
}

// NewExpirationMetrics returns metrics with the ends of the CA and of the serving certificate.
func NewExpirationMetrics(ca *authority.Authority, serving *ServingCertificate) prometheus.Collector {
	return &expirations{authority: ca, serving: serving, desc: prometheus.NewDesc("fieldplane_certificate_expiration_timestamp_seconds",
		"When a certificate of the server expires: ca or serving.", []string{"certificate"}, nil)}
}

// Describe implements prometheus.Collector.
func (e *expirations) Describe(descs chan<- *prometheus.Desc) { descs <- e.desc }

// Collect implements prometheus.Collector.
func (e *expirations) Collect(out chan<- prometheus.Metric) {
	expires := func(certificate string, at time.Time) {
		out <- prometheus.MustNewConstMetric(e.desc, prometheus.GaugeValue, float64(at.Unix()), certificate)
	}
	expires("ca", e.authority.NotAfter())
	// Parsing cannot fail, because ServingCertificate.Replace accepts only valid pairs.
	if pair, err := tls.X509KeyPair(e.serving.CurrentCertKeyContent()); err == nil {
		expires("serving", pair.Leaf.NotAfter)
	}
}
