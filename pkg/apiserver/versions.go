package apiserver

import (
	"fmt"

	"k8s.io/apimachinery/pkg/util/version"
	genericfeatures "k8s.io/apiserver/pkg/features"
	utilfeature "k8s.io/apiserver/pkg/util/feature"
	"k8s.io/component-base/compatibility"
	"k8s.io/component-base/featuregate"
	baseversion "k8s.io/component-base/version"

	fieldplaneversion "github.com/fieldplane/fieldplane/pkg/version"
)

// ComponentName is the name of this server in the registry of versions and feature gates.
const ComponentName = "fieldplane"

// NewComponentGlobals registers fieldplane's version and feature gates. Those of the
// Kubernetes libraries are separate.
func NewComponentGlobals() (compatibility.ComponentGlobalsRegistry, error) {
	registry := compatibility.NewComponentGlobalsRegistry()
	own, err := version.ParseSemantic(fieldplaneversion.Version)
	if err != nil {
		return nil, fmt.Errorf("version of this build: %w", err)
	}
	// Feature gates know only major and minor versions.
	fieldplaneMinor := version.MajorMinor(own.Major(), own.Minor())
	kube := version.MustParse(baseversion.DefaultKubeBinaryVersion)

	gates := utilfeature.DefaultMutableFeatureGate
	for _, feature := range harmfulFeatures() {
		// The gates are global, and OverrideDefault fails after they were added as flags.
		if !gates.Enabled(feature) {
			continue
		}
		if err := gates.OverrideDefault(feature, false); err != nil {
			return nil, fmt.Errorf("feature gates: %w", err)
		}
	}
	if err := registry.Register(compatibility.DefaultKubeComponent,
		compatibility.NewEffectiveVersionFromString(kube.String(), "", ""), gates); err != nil {
		return nil, fmt.Errorf("register the Kubernetes libraries: %w", err)
	}
	if err := registry.Register(ComponentName,
		compatibility.NewEffectiveVersionFromString(fieldplaneMinor.String(), "", ""),
		featuregate.NewVersionedFeatureGate(fieldplaneMinor)); err != nil {
		return nil, fmt.Errorf("register %s: %w", ComponentName, err)
	}
	if err := registry.SetVersionMapping(ComponentName, compatibility.DefaultKubeComponent,
		func(*version.Version) *version.Version { return kube }); err != nil {
		return nil, fmt.Errorf("map versions of %s: %w", ComponentName, err)
	}
	return registry, nil
}

// harmfulFeatures returns the feature gates that Kubernetes turns on by default, and the server turns off.
func harmfulFeatures() []featuregate.Feature {
	return []featuregate.Feature{
		// It closes an HTTP/2 connection after one anonymous request. The aggregator sends the requests of all users over one connection,
		// so that would end all watches.
		genericfeatures.UnauthenticatedHTTP2DOSMitigation,
		// Reads and repeated writes would wait for the watch cache, which asks etcd for its progress only every 100 ms. If the cache is 3 s
		// behind, they would fail. A HOLD needs several of them.
		genericfeatures.ConsistentGetFromCache,
	}
}

// RequiredFeatures returns the feature gates that the server needs. It does not start
// if one of them is off.
func RequiredFeatures() []featuregate.Feature {
	return []featuregate.Feature{
		genericfeatures.WatchList,
		genericfeatures.MutatingAdmissionPolicy,
		genericfeatures.DeclarativeValidation,
		genericfeatures.RemoteRequestHeaderUID,
	}
}
