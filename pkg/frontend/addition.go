package frontend

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

const addAgain = "Run the command again. It adds only devices without an IOModule."

// Addition creates IOModules for devices that a scan has found.
type Addition struct {
	Target
	Scan string
	// Devices has names as FoundName returns them, or their beginnings. Without any, all devices without an IOModule are added.
	Devices []string
	// Profile replaces the profiles that fit the devices.
	Profile string
}

// Plan returns the objects to create: the missing DeviceProfiles, and then the IOModules.
func (a Addition) Plan(ctx context.Context) ([]runtime.Object, error) {
	scan, err := a.Client.PhysicalV1alpha1().DeviceScans(a.Namespace).Get(ctx, a.Scan, metav1.GetOptions{})
	if err != nil {
		return nil, &Error{
			Problem: "cannot read the scan: " + Clean(err.Error()),
			Advice:  fmt.Sprintf("List the scans with: kubectl -n %s get devicescans", a.Namespace),
			Cause:   err,
		}
	}
	existing, err := a.Client.PhysicalV1alpha1().IOModules(a.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, a.explain(err)
	}
	names := assignModules(scan.Status.Devices, existing.Items)
	devices, err := a.choose(scan)
	if err != nil {
		return nil, err
	}
	devices = WithIncludedProfiles(devices)
	for i := range devices {
		devices[i].Profile = cmp.Or(a.Profile, devices[i].Profile)
	}
	objects, err := a.missingProfiles(ctx, devices)
	if err != nil {
		return nil, err
	}
	for i := range devices {
		objects = append(objects, moduleOf(&devices[i], scan, names[deviceKey(&devices[i])]))
	}
	return objects, nil
}

func deviceKey(device *physical.FoundDevice) string {
	return protocol.DeviceKey(new(protocol.SpecFor(device)))
}

// assignModules sets the existing IOModule of each device, because a scan reports a new one only later. It returns a free name for each
// other device, by deviceKey. The names do not depend on which devices the user adds. So two manifests never have the same name, and of
// two simultaneous requests for one device, only one can create its IOModule.
func assignModules(devices []physical.FoundDevice, existing []physical.IOModule) map[string]string {
	modules := map[string]string{}
	usedNames := map[string]bool{}
	for i := range existing {
		modules[protocol.DeviceKey(&existing[i].Spec)] = existing[i].Name
		usedNames[existing[i].Name] = true
	}
	names := map[string]string{}
	for i := range devices {
		device := &devices[i]
		key := deviceKey(device)
		if device.IOModule = cmp.Or(device.IOModule, modules[key]); device.IOModule == "" {
			names[key] = moduleName(device, usedNames)
			usedNames[names[key]] = true
		}
	}
	return names
}

// Create creates an object of the plan.
func (a Addition) Create(ctx context.Context, object runtime.Object) (err error) {
	switch object := object.(type) {
	case *physical.DeviceProfile:
		_, err = a.Client.PhysicalV1alpha1().DeviceProfiles(a.Namespace).Create(ctx, object, metav1.CreateOptions{})
		if apierrors.IsAlreadyExists(err) {
			return nil // Another user has just added a device of the same model.
		}
	case *physical.IOModule:
		_, err = a.Client.PhysicalV1alpha1().IOModules(a.Namespace).Create(ctx, object, metav1.CreateOptions{})
		if apierrors.IsAlreadyExists(err) {
			return NewError("another request has just created IOModule "+object.Name, addAgain)
		}
	}
	if err != nil {
		failed := a.explain(err)
		failed.Unfinished = OutcomeUnknown(err)
		return failed
	}
	return nil
}

// missingProfiles returns the included profiles that the devices need and the namespace lacks. It refuses a profile that cannot fit.
func (a Addition) missingProfiles(ctx context.Context, devices []physical.FoundDevice) ([]runtime.Object, error) {
	if !slices.ContainsFunc(devices, func(device physical.FoundDevice) bool { return device.Profile != "" }) {
		return nil, nil
	}
	existing, err := a.Client.PhysicalV1alpha1().DeviceProfiles(a.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, a.explain(err)
	}
	known := map[string]*physical.DeviceProfile{}
	for i := range existing.Items {
		known[existing.Items[i].Name] = &existing.Items[i]
	}
	var missing []runtime.Object
	for _, device := range devices {
		if device.Profile == "" {
			continue
		}
		profile, ok := known[device.Profile]
		if !ok {
			if profile, err = IncludedProfile(device.Profile); err != nil {
				return nil, NewError(fmt.Sprintf("there is no DeviceProfile %s", Clean(device.Profile)),
					fmt.Sprintf("List them with: kubectl fieldplane profile list; kubectl -n %s get deviceprofiles", a.Namespace))
			}
			profile.Namespace = a.Namespace
			known[profile.Name] = profile
			missing = append(missing, profile)
		}
		if profile.Spec.Protocol != device.Protocol {
			return nil, NewError(fmt.Sprintf("profile %s is for %s, but %s speaks %s",
				profile.Name, profile.Spec.Protocol, Clean(FoundName(&device)), device.Protocol),
				"Name only the devices that the profile describes.")
		}
	}
	return missing, nil
}

// choose returns the devices that Devices names, or all without an IOModule.
func (a Addition) choose(scan *physical.DeviceScan) ([]physical.FoundDevice, error) {
	if len(a.Devices) == 0 {
		return a.devicesWithoutModule(scan)
	}
	var devices []physical.FoundDevice
	for _, wanted := range a.Devices {
		found, err := a.devicesAt(scan, wanted)
		if err != nil {
			return nil, err
		}
		for _, device := range found {
			if !slices.ContainsFunc(devices, func(d physical.FoundDevice) bool { return FoundName(&d) == FoundName(&device) }) {
				devices = append(devices, device)
			}
		}
	}
	return devices, nil
}

func (a Addition) devicesWithoutModule(scan *physical.DeviceScan) ([]physical.FoundDevice, error) {
	devices := slices.DeleteFunc(slices.Clone(scan.Status.Devices), func(d physical.FoundDevice) bool { return d.IOModule != "" })
	if len(devices) > 1 && a.Profile != "" {
		return nil, NewError(fmt.Sprintf("--profile would apply to all %d devices", len(devices)),
			"Name the devices that the profile describes. "+a.adviceToSee(scan))
	}
	if len(devices) == 0 {
		return nil, NewError(fmt.Sprintf("DeviceScan %s has no device without an IOModule", scan.Name), a.adviceToSee(scan))
	}
	return devices, nil
}

// devicesAt returns the devices at an address. None of them may have an IOModule.
func (a Addition) devicesAt(scan *physical.DeviceScan, wanted string) ([]physical.FoundDevice, error) {
	var found []physical.FoundDevice
	for _, device := range scan.Status.Devices {
		if !isAt(&device, wanted) {
			continue
		}
		if device.IOModule != "" {
			return nil, NewError(fmt.Sprintf("%s is IOModule %s already", FoundName(&device), device.IOModule),
				"Leave it out, or delete the IOModule first.")
		}
		found = append(found, device)
	}
	if len(found) > 1 && a.Profile != "" {
		return nil, NewError(fmt.Sprintf("--profile would apply to all %d devices at %s", len(found), Clean(wanted)),
			"Name each device with its port and unit id, such as 192.0.2.7:502/3.")
	}
	if len(found) == 0 {
		return nil, NewError(fmt.Sprintf("DeviceScan %s has found no device %s", scan.Name, Clean(wanted)), a.adviceToSee(scan))
	}
	return found, nil
}

func (a Addition) adviceToSee(scan *physical.DeviceScan) string {
	return fmt.Sprintf("See what it has found: kubectl -n %s get devicescan %s -o yaml", a.Namespace, scan.Name)
}

// isAt reports whether a device has an address of the form HOST, HOST:PORT or HOST:PORT/UNIT.
func isAt(device *physical.FoundDevice, address string) bool {
	name := FoundName(device)
	if name == address {
		return true
	}
	return strings.HasPrefix(name, address+":") || strings.HasPrefix(name, address+"/")
}

func (a Addition) explain(err error) *Error {
	advice := addAgain
	if apierrors.IsForbidden(err) {
		advice = "Adding devices needs list and create on iomodules and deviceprofiles, as in fieldplane-view and fieldplane-edit."
	}
	return &Error{Problem: "cannot add the device: " + Clean(err.Error()), Advice: advice, Cause: err}
}

// moduleOf returns the IOModule for a found device.
func moduleOf(device *physical.FoundDevice, scan *physical.DeviceScan, name string) *physical.IOModule {
	module := &physical.IOModule{
		TypeMeta:   TypeMeta("IOModule"),
		ObjectMeta: metav1.ObjectMeta{Namespace: scan.Namespace, Name: name},
		Spec:       protocol.SpecFor(device),
	}
	spec := &module.Spec
	if device.Profile != "" {
		spec.ProfileRef = &physical.DeviceProfileReference{Name: device.Profile}
	}
	if len(scan.Spec.NodeSelector) > 0 {
		// Run the probe on the nodes that the scan has selected, because the device was reachable from there.
		spec.ProbePlacement = &physical.ProbePlacement{NodeSelector: scan.Spec.NodeSelector}
	}
	return module
}

// moduleName returns a name from the product and the address, which stays the same in later scans.
func moduleName(device *physical.FoundDevice, usedNames map[string]bool) string {
	const maxProduct = 40
	product := ""
	if device.Identity != nil {
		product = device.Identity.Product
	}
	host, _, _ := strings.Cut(FoundName(device), ":")
	base := singleHyphens(ObjectName(product))
	base = strings.Trim(base[:min(len(base), maxProduct)], "-")
	base = cmp.Or(base, string(device.Protocol)) + "-" + singleHyphens(ObjectName(host))
	if device.UnitID != nil && *device.UnitID != 1 {
		base += fmt.Sprintf("-%d", *device.UnitID)
	}
	name := base
	for n := 2; usedNames[name]; n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	return name
}

func singleHyphens(name string) string {
	return strings.Join(strings.FieldsFunc(name, func(r rune) bool { return r == '-' }), "-")
}
