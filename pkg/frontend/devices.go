package frontend

import (
	"cmp"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/artifacts/profiles"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

// Endpoint returns the address of a device, or the Controller of a simulated one.
func Endpoint(module *physical.IOModule) string {
	spec := &module.Spec
	switch {
	case protocol.NetworkOf(spec) != nil:
		return protocol.SettingsOf(spec).Endpoint
	case spec.ControllerRef != nil:
		return "Controller " + spec.ControllerRef.Name
	default:
		return ""
	}
}

// Exchanged returns the condition of an Online IOModule at whose address another device answers, or nil.
func Exchanged(module *physical.IOModule) *metav1.Condition {
	if module.Status.State != physical.ModuleOnline {
		return nil
	}
	return meta.FindStatusCondition(module.Status.Conditions, physical.ConditionDeviceExchanged)
}

// FoundName returns the address of a found device as users write it: host:port, and the unit id of a Modbus device.
func FoundName(device *physical.FoundDevice) string {
	_, hostPort, _ := strings.Cut(device.Endpoint, "://")
	if device.UnitID != nil {
		return fmt.Sprintf("%s/%d", hostPort, *device.UnitID)
	}
	return hostPort
}

// ExplainModule explains an error of a request for an IOModule. operation completes "cannot", and permission is the advice after a 403.
func ExplainModule(err error, namespace, module, operation, permission string) error {
	module = Clean(module)
	switch {
	case NotServed(err):
		return &Error{Problem: "the fieldplane server of this cluster does not know iomodules/channels",
			Advice: "Check that fieldplane is installed and as new as this plugin: kubectl fieldplane --version", Cause: err}
	case apierrors.IsNotFound(err):
		return &Error{Problem: fmt.Sprintf("there is no IOModule %s in namespace %s", module, namespace),
			Advice: "List them with: kubectl get iomodules -A", Cause: err}
	case apierrors.IsForbidden(err):
		return &Error{Problem: "the server refuses: " + Clean(err.Error()), Advice: permission, Cause: err}
	}
	return &Error{Problem: fmt.Sprintf("cannot %s: %s", operation, Clean(err.Error())),
		Advice: fmt.Sprintf("Check the IOModule: kubectl -n %s describe iomodule %s", namespace, module), Cause: err}
}

// WithIncludedProfiles returns found devices with the included profile that fits, where no profile of the namespace fits.
func WithIncludedProfiles(found []physical.FoundDevice) []physical.FoundDevice {
	devices := slices.Clone(found)
	for i := range devices {
		devices[i].Profile = cmp.Or(devices[i].Profile, includedMatcher().Match(&devices[i]))
	}
	return devices
}

// includedMatcher is made once, because the console needs it for each update.
var includedMatcher = sync.OnceValue(func() protocol.ProfileMatcher { return protocol.NewProfileMatcher(IncludedProfiles()) })

// IncludedProfile returns a new copy of an included profile.
func IncludedProfile(name string) (*physical.DeviceProfile, error) {
	manifest, err := profiles.Files.ReadFile(name + ".yaml")
	if err != nil {
		return nil, err
	}
	profile := &physical.DeviceProfile{}
	return profile, yaml.UnmarshalStrict(manifest, profile)
}

// IncludedProfiles returns all included profiles. A test checks that each one can be read.
func IncludedProfiles() []*physical.DeviceProfile {
	var all []*physical.DeviceProfile
	files, _ := fs.Glob(profiles.Files, "*.yaml")
	for _, file := range files {
		if profile, err := IncludedProfile(strings.TrimSuffix(file, ".yaml")); err == nil {
			all = append(all, profile)
		}
	}
	return all
}

// TypeMeta returns the type of a kind of the group physical.
func TypeMeta(kind string) metav1.TypeMeta {
	return metav1.TypeMeta{APIVersion: physical.SchemeGroupVersion.String(), Kind: kind}
}

// Manifests returns objects without the fields that only the server sets, and without flags that have their default.
func Manifests(objects ...runtime.Object) ([]map[string]any, error) {
	var manifests []map[string]any
	for _, object := range objects {
		fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(object)
		if err != nil {
			return nil, err
		}
		delete(fields, "status")
		removeDefaultFlags(fields)
		manifests = append(manifests, fields)
	}
	return manifests, nil
}

// removeDefaultFlags removes the flags that the API always encodes, if they are false. A manifest with "paused: false" would make a
// GitOps tool undo each pause.
func removeDefaultFlags(fields map[string]any) {
	flags := []string{"monitorOnly", "allowInsecureAuth", "paused", "pauseBeforeNextMachine", "wipe", "acceptSharedHardware"}
	for name, value := range fields {
		switch value := value.(type) {
		case map[string]any:
			removeDefaultFlags(value)
		case bool:
			if !value && slices.Contains(flags, name) {
				delete(fields, name)
			}
		}
	}
}
