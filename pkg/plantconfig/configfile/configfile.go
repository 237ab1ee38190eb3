// Package configfile has the types of the config files of probes and runtimes.
// The controllers write these files, and the pods read them.
package configfile

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
)

// Probe is the config file of a probe.
type Probe struct {
	Profiles Profiles `json:"profiles,omitempty"`
	// Modules has a Module in each entry. Entries are decoded separately, so that an error in one does not affect the others.
	Modules []json.RawMessage `json:"modules"`
}

// Profiles are the DeviceProfiles of the IOModules in a config file, by name. Each has a v1alpha1.DeviceProfileSpec.
type Profiles map[string]json.RawMessage

// ProfilesOf encodes the profiles of IOModules. It leaves out profiles for which get returns nil.
func ProfilesOf(modules []*v1alpha1.IOModule, get func(namespace, name string) *v1alpha1.DeviceProfile) (Profiles, error) {
	profiles := Profiles{}
	for _, module := range modules {
		if module.Spec.ProfileRef == nil || profiles[module.Spec.ProfileRef.Name] != nil {
			continue
		}
		name := module.Spec.ProfileRef.Name
		profile := get(module.Namespace, name)
		if profile == nil {
			continue
		}
		spec := scalar.Canonical(profile.Spec)
		spec.Devices = nil // Only scans need them.
		removeDescriptions(spec.Channels)
		var err error
		if profiles[name], err = json.Marshal(spec); err != nil {
			return nil, fmt.Errorf("encode DeviceProfile %s/%s: %w", profile.Namespace, name, err)
		}
	}
	return profiles, nil
}

// Module is an IOModule without the settings and channels of its profile.
type Module struct {
	Name       string                 `json:"name"`
	UID        string                 `json:"uid"`
	Generation int64                  `json:"generation"`
	Spec       *v1alpha1.IOModuleSpec `json:"spec"`
	// Baseline is what the device reported first, such as its identity. It comes from the status of the IOModule.
	Baseline *v1alpha1.DeviceBaseline `json:"baseline,omitempty"`
}

// ModuleOf returns the entry of an IOModule, without a baseline. It removes descriptions and gives equal durations one spelling (60s and
// 1m), so that an edit of only these reconnects no device. The entry still changes, because it has the generation.
func ModuleOf(module *v1alpha1.IOModule) Module {
	spec := scalar.Canonical(module.Spec)
	spec.Description = ""
	removeDescriptions(spec.Channels)
	return Module{Name: module.Name, UID: string(module.UID), Generation: module.Generation, Spec: &spec}
}

func removeDescriptions(channels []v1alpha1.Channel) {
	for i := range channels {
		channels[i].Description = ""
	}
}

// Runtime is the config file of a Unit's runtime.
type Runtime struct {
	Unit     *Unit    `json:"unit"`
	Profiles Profiles `json:"profiles,omitempty"`
	// Modules has a RuntimeModule in each entry, Tags a plantconfig.Tag, and TagsFrom a plantconfig.Source. Entries are decoded
	// separately, like those of a Probe.
	Modules  []json.RawMessage `json:"modules"`
	Tags     []json.RawMessage `json:"tags"`
	TagsFrom []json.RawMessage `json:"tagsFrom,omitempty"`
	// Logic is a plantconfig.Logic, or empty.
	Logic json.RawMessage `json:"logic,omitempty"`
}

// Unit identifies the Unit of a runtime.
type Unit struct {
	Name       string `json:"name"`
	UID        string `json:"uid"`
	Generation int64  `json:"generation"`
	// ActiveRuntime is the UID of the pod whose runtime may write users' values. It is in this file so that a replaced runtime learns of
	// its replacement through its kubelet, even if the server cannot reach the pod.
	ActiveRuntime string `json:"activeRuntime,omitempty"`
	// Metrics are the patterns in spec.metrics.tags.
	Metrics []string `json:"metrics,omitempty"`
	// KeyValues are the tags in spec.keyValues, as CONTROLMODULE/TAG.
	KeyValues []string `json:"keyValues,omitempty"`
	// Publish is a v1alpha1.UnitPublish, or empty. It is decoded separately, so that an error in it does not affect the hold plan.
	Publish json.RawMessage `json:"publish,omitempty"`
}

// RuntimeModule is an IOModule in the config file of a runtime.
type RuntimeModule struct {
	Module
	// Via is the probe through which the runtime uses the device, or nil if the runtime connects to the device itself.
	Via *Via `json:"via,omitempty"`
	// Probe is the host:port of the IOModule's probe if Via is nil. The runtime writes safe values through it after it has lost the device.
	// It is empty while the address is not known.
	Probe string `json:"probe,omitempty"`
	// OutOfServiceUntil is when the device is in service again, or zero.
	OutOfServiceUntil time.Time `json:"outOfServiceUntil,omitzero"`
	// MonitorOnly is true if the Unit does not require the device.
	MonitorOnly bool `json:"monitorOnly,omitempty"`
}

// Via is the address of a probe.
type Via struct {
	// Address is host:port. While it is empty, the runtime cannot use the device.
	Address string `json:"address"`
}
