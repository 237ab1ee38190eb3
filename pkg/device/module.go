// Package device supervises one field device (requirements P-06, P-13): its entry in the config file, its driver and credentials, and
// whether it responds. Probes and runtimes share it, so that both reach the same result.
package device

import (
	"crypto/sha256"
	encodingjson "encoding/json"
	"errors"
	"reflect"
	"time"

	"sigs.k8s.io/json"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
)

const (
	// maxTimeout is the longest request timeout, for all drivers.
	maxTimeout = 30 * time.Second
	// minPeriod and maxPeriod allow more than admission. They only protect the program from a config file that makes no sense.
	minPeriod = 10 * time.Millisecond
	maxPeriod = time.Hour
)

// Module is one entry of the config file.
type Module struct {
	Name       string
	UID        string
	Generation int64
	// Spec has all defaults filled in.
	Spec v1alpha1.IOModuleSpec
	// Baseline is what the device reported first, or nil.
	Baseline *v1alpha1.DeviceBaseline
	// Err is set when the entry is invalid. Other devices still work.
	Err *driver.Error
	// digest is equal for entries that are supervised in the same way.
	digest [sha256.Size]byte
}

// Same reports whether two entries supervise the same device in the same way.
func (m Module) Same(o Module) bool { return m.digest == o.digest }

// SameDevice reports whether two entries of an IOModule name the same device, so that its state stays valid.
func (m Module) SameDevice(o Module) bool {
	if m.UID != o.UID {
		return false
	}
	return plantconfig.SameDevice(&m.Spec, &o.Spec) && reflect.DeepEqual(m.Spec.Simulation, o.Spec.Simulation)
}

// MarkDuplicate marks m as invalid because entry o in the config file has the same name.
func (m *Module) MarkDuplicate(o Module) {
	m.Err = driver.ConfigurationError("the config file has two IOModules with this name")
	m.digest = sha256.Sum256(append(m.digest[:], o.digest[:]...))
}

// Profiles are the decoded DeviceProfiles of a config file.
type Profiles map[string]profile

type profile struct {
	spec   v1alpha1.DeviceProfileSpec
	err    error
	digest [sha256.Size]byte
}

// ParseProfiles decodes the profiles of a config file. An error affects only the IOModules of its profile.
func ParseProfiles(file configfile.Profiles) Profiles {
	profiles := make(Profiles, len(file))
	for name, raw := range file {
		p := profile{digest: sha256.Sum256(raw)}
		p.err = Decode(raw, &p.spec)
		profiles[name] = p
	}
	return profiles
}

// ParseModule reads one entry of a probe's config file. If the entry is invalid, it sets Module.Err.
func ParseModule(raw encodingjson.RawMessage, profiles Profiles) Module {
	var entry configfile.Module
	err := Decode(raw, &entry)
	return NewModule(raw, entry, profiles, err)
}

// NewModule returns the Module for a decoded entry of a config file. err is the error of decoding raw.
func NewModule(raw encodingjson.RawMessage, entry configfile.Module, profiles Profiles, err error) Module {
	// Read the name first and leniently, so that errors in the rest can name the IOModule.
	var name struct {
		Name       string `json:"name"`
		UID        string `json:"uid"`
		Generation int64  `json:"generation"`
	}
	_ = json.UnmarshalCaseSensitivePreserveInts(raw, &name)
	m := Module{Name: name.Name, UID: name.UID, Generation: name.Generation}

	if err == nil && entry.Spec == nil {
		err = errors.New("spec is missing")
	}
	if err != nil {
		m.Err = driver.ConfigurationError("entry in the config file: %w", err)
		m.digest = sha256.Sum256(raw)
		return m
	}
	defaulted := v1alpha1.IOModule{Spec: *entry.Spec}
	v1alpha1.SetObjectDefaults_IOModule(&defaulted)
	m.Spec = defaulted.Spec
	m.Baseline = entry.Baseline
	canonical, err := canonicalOf(m.Spec)
	if err != nil {
		m.Err = driver.ConfigurationError("entry in the config file: %w", err)
	}
	if name := plantconfig.ProfileName(&m.Spec); name != "" {
		shared, exists := profiles[name]
		switch {
		case !exists:
			m.Err = driver.ConfigurationError("there is no DeviceProfile %s in this namespace: create it, or correct spec.profileRef", name)
		case shared.err != nil:
			m.Err = driver.ConfigurationError("DeviceProfile %s in the config file: %w", name, shared.err)
		case shared.spec.Protocol != m.Spec.Protocol:
			m.Err = driver.ConfigurationError("DeviceProfile %s is for protocol %s, and this IOModule has %s",
				name, shared.spec.Protocol, m.Spec.Protocol)
		default:
			m.Spec = *plantconfig.SpecWithProfile(&m.Spec, &shared.spec)
		}
		canonical = append(canonical, shared.digest[:]...)
	}
	m.digest = sha256.Sum256(append([]byte(m.UID+"\n"), canonical...))
	if err := checkSettings(&m.Spec); err != nil {
		m.Err = err
	}
	return m
}

// canonicalOf returns the same text for specifications that are supervised in the same way.
func canonicalOf(spec v1alpha1.IOModuleSpec) ([]byte, error) {
	// Leave this field out, so that an edit of it does not restart the supervision.
	spec.AllowedIdentities = nil
	return encodingjson.Marshal(spec)
}

// checkSettings rejects settings that a supervisor cannot work with. Admission rejects them too, but one wrong number must not stop all
// measurements.
func checkSettings(spec *v1alpha1.IOModuleSpec) *driver.Error {
	switch p := spec.Probe; {
	case p.Period.Duration < minPeriod || p.Period.Duration > maxPeriod:
		return driver.ConfigurationError("spec.probe.period is %s: must be from %s to %s", p.Period.Duration, minPeriod, maxPeriod)
	case p.Timeout.Duration <= 0 || p.Timeout.Duration > maxTimeout:
		return driver.ConfigurationError("spec.probe.timeout is %s: must be positive and at most %s", p.Timeout.Duration, maxTimeout)
	case spec.FaultTime.Duration <= 0:
		return driver.ConfigurationError("spec.faultTime is %s: must be positive", spec.FaultTime.Duration)
	case *p.SuccessThreshold < 1:
		return driver.ConfigurationError("spec.probe.successThreshold is %d: must be at least 1", *p.SuccessThreshold)
	}
	return nil
}

// Decode reads exactly one JSON document. Like the API server, it is case-sensitive and rejects unknown and duplicate fields.
func Decode(data []byte, into any) error {
	strict, err := json.UnmarshalStrict(data, into)
	if err != nil {
		return err
	}
	return errors.Join(strict...)
}
