package iomodule

import (
	"regexp"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// A probe may be compromised, and parts of its results come from the device. These functions make each part safe to store in a status.

// probeReason returns the reason that the probe reports. If that is invalid or preliminary, it returns fallback.
func probeReason(entry *probeapi.ModuleState, fallback string) string {
	measuring := !entry.Found && entry.Reason == probeapi.ReasonMeasuring
	if measuring || !reasonPattern.MatchString(entry.Reason) {
		return fallback
	}
	return entry.Reason
}

// reasonPattern matches valid reasons of a metav1.Condition. An invalid reason would prevent every write of the status.
var reasonPattern = regexp.MustCompile(`^[A-Za-z]([A-Za-z0-9_,:]{0,126}[A-Za-z0-9_])?$`)

// probeMessage limits the length of a message.
func probeMessage(entry *probeapi.ModuleState) string {
	const limit = 1024
	message := entry.Message
	if len(message) > limit {
		message = message[:limit] + "…"
	}
	return notice.Printable(message, len(message))
}

// thumbprintPattern matches a SHA-256. An invalid thumbprint would prevent every write of the status.
var thumbprintPattern = regexp.MustCompile(`^[0-9a-f]{64}$`)

// probeCertificate returns the certificate that the probe reports, if it is valid, with a subject of limited length.
func probeCertificate(c *driver.Certificate) *v1alpha1.ServerCertificate {
	if c == nil || !thumbprintPattern.MatchString(c.Thumbprint) {
		return nil
	}
	const maxSubject = 256
	certificate := &v1alpha1.ServerCertificate{Thumbprint: c.Thumbprint, Subject: notice.Printable(c.Subject, maxSubject)}
	if !c.ExpiresAt.IsZero() {
		certificate.ExpiresAt = &metav1.Time{Time: c.ExpiresAt}
	}
	return certificate
}

// probeIdentity limits a nameplate to printable characters and the length that drivers use.
func probeIdentity(i *driver.Identity) *v1alpha1.DeviceIdentity {
	if i == nil {
		return nil
	}
	return notice.Nameplate(v1alpha1.DeviceIdentity{Vendor: i.Vendor, Product: i.Product, Serial: i.Serial, Revision: i.Revision})
}

// probeChannels returns the number of channels that the probe found, or nil if it has not browsed the device.
func probeChannels(c probeapi.ChannelSummary) *int32 {
	if c.Revision == "" {
		return nil
	}
	return new(int32(min(max(c.Count, 0), driver.MaxChannels)))
}

// health returns the NAMUR NE 107 signal that the probe reports. If that is invalid, it returns fallback.
func health(signal driver.Health, fallback v1alpha1.ModuleHealth) v1alpha1.ModuleHealth {
	switch h := v1alpha1.ModuleHealth(signal); h {
	case v1alpha1.HealthNormal, v1alpha1.HealthFailure, v1alpha1.HealthFunctionCheck,
		v1alpha1.HealthOutOfSpecification, v1alpha1.HealthMaintenanceRequired:
		return h
	default:
		return fallback
	}
}
