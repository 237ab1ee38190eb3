package runtimelink

import (
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// ProbeAddresses returns a function that finds the host:port of the running probe of an IOModule, or "".
func ProbeAddresses(modules caches.IOModules, probes caches.Pods) func(namespace, module string) string {
	return func(namespace, name string) string {
		module := modules.Get(namespace, name)
		if module == nil {
			return ""
		}
		return podspec.ProbeAddress(probes.Get(namespace, module.Status.ProbePodName))
	}
}

// probes returns the probe's address for each device that the runtime reaches through a probe, or nil. The caller holds mu.
func (s *session) probes() map[string]string {
	addresses := map[string]string{}
	for _, m := range s.reported.Modules {
		if m.Via == "" {
			continue
		}
		if address := s.probeAddress(s.unit.Namespace, m.Name); address != "" {
			addresses[m.Name] = address
		}
	}
	if len(addresses) == 0 {
		return nil
	}
	return addresses
}
