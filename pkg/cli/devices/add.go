package devices

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/field/protocol"
)

const addLong = `Create IOModules for devices that a scan has found. Without DEVICE, the command adds all devices that have no IOModule yet.
DEVICE is an address. To choose one of several devices at an address, add the port and the unit id.

An IOModule gets the DeviceProfile that fits the device, and the strongest security that an OPC UA server offers. If the namespace lacks
an included profile, the command creates it. Many devices report no identity: name their profile with --profile.

Then the command waits until the devices are measured, and shows their states.`

const addExample = `  # Add everything that the scan has found
  kubectl fieldplane device add scan-x7k2p

  # Add one device
  kubectl fieldplane device add scan-x7k2p 192.0.2.7:502/3

  # Add a meter that reports no identity
  kubectl fieldplane device add scan-x7k2p 192.0.2.7:502/3 --profile eastron-sdm630

  # Print the manifests for a Git repository
  kubectl fieldplane device add scan-x7k2p --dry-run=client -o yaml`

// addCommand is one run of the command.
type addCommand struct {
	connection.Environment
	connection.Target

	scan     string
	devices  []string
	profile  string
	dryRun   string
	manifest bool
	output   terminal.Output
	// timeout limits the wait for the first measurements. With 0, the command does not wait.
	timeout time.Duration
}

func newAddCommand(env connection.Environment) *cobra.Command {
	command := addCommand{Environment: env}
	cmd := &cobra.Command{
		Use:                   "add SCAN [DEVICE...]",
		Short:                 "Create IOModules for found devices",
		Long:                  addLong,
		Example:               addExample,
		DisableFlagsInUseLine: true,
		ValidArgsFunction:     completeFound(env),
		RunE: func(cmd *cobra.Command, args []string) error {
			command.manifest = command.output.Structured()
			switch {
			case len(args) == 0:
				return terminal.NewError("the DeviceScan is missing",
					"Write: kubectl fieldplane device add SCAN. List them with: kubectl get devicescans")
			case command.dryRun != "none" && command.dryRun != "client":
				return terminal.NewError(fmt.Sprintf("--dry-run=%s is not supported", command.dryRun), "Use --dry-run=client.")
			case command.manifest && command.dryRun == "none":
				return terminal.NewError("-o "+command.output.Format+" needs --dry-run", "Use --dry-run=client -o yaml.")
			}
			command.scan = args[0]
			command.devices = args[1:]
			var err error
			if command.Target, err = env.Connect(); err != nil {
				return err
			}
			return command.run(cmd.Context())
		},
	}
	cmd.Flags().SortFlags = false
	cmd.Flags().StringVar(&command.profile, "profile", "", "DeviceProfile of the devices: one of the namespace, or an included one")
	cmd.Flags().DurationVar(&command.timeout, "timeout", time.Minute, "How long to wait until the devices are measured. 0 does not wait")
	cmd.Flags().StringVar(&command.dryRun, "dry-run", "none", "none or client. With client, or without a value, nothing is created")
	cmd.Flags().Lookup("dry-run").NoOptDefVal = "client"
	command.output.AddFlag(cmd)
	_ = cmd.RegisterFlagCompletionFunc("profile", completeIncludedProfiles)
	_ = cmd.RegisterFlagCompletionFunc("dry-run",
		cobra.FixedCompletions([]cobra.Completion{"none", "client"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

func (c addCommand) run(ctx context.Context) error {
	scan, err := c.Client.PhysicalV1alpha1().DeviceScans(c.Namespace).Get(ctx, c.scan, metav1.GetOptions{})
	if err != nil {
		return &terminal.Error{
			Problem: "cannot read the scan: " + terminal.Clean(err.Error()),
			Advice:  fmt.Sprintf("List the scans with: kubectl -n %s get devicescans", c.Namespace),
			Cause:   err,
		}
	}
	devices, err := c.choose(scan)
	if err != nil {
		return err
	}
	devices = WithIncludedProfiles(devices)
	for i := range devices {
		devices[i].Profile = cmp.Or(c.profile, devices[i].Profile)
	}
	existing, err := c.Client.PhysicalV1alpha1().IOModules(c.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return c.explain(err)
	}
	usedNames := map[string]bool{}
	for i := range existing.Items {
		usedNames[existing.Items[i].Name] = true
	}
	profiles, err := c.missingProfiles(ctx, devices)
	if err != nil {
		return err
	}
	var modules []*v1alpha1.IOModule
	for i := range devices {
		module := moduleOf(&devices[i], scan, usedNames)
		usedNames[module.Name] = true
		modules = append(modules, module)
	}
	if c.manifest {
		return printManifests(c.Out, c.output, append(asObjects(profiles), asObjects(modules)...)...)
	}
	physical := c.Client.PhysicalV1alpha1()
	if err := createAll(ctx, c, physical.DeviceProfiles(c.Namespace).Create, "deviceprofile", profiles); err != nil {
		return err
	}
	if err := createAll(ctx, c, physical.IOModules(c.Namespace).Create, "iomodule", modules); err != nil {
		return err
	}
	if c.dryRun == "client" || c.timeout <= 0 {
		return nil
	}
	return c.showFirstStates(ctx, modules)
}

// missingProfiles returns the included profiles that the devices need and the namespace lacks. It refuses a profile that cannot fit.
func (c addCommand) missingProfiles(ctx context.Context, devices []v1alpha1.FoundDevice) ([]*v1alpha1.DeviceProfile, error) {
	if !slices.ContainsFunc(devices, func(device v1alpha1.FoundDevice) bool { return device.Profile != "" }) {
		return nil, nil
	}
	existing, err := c.Client.PhysicalV1alpha1().DeviceProfiles(c.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, c.explain(err)
	}
	known := map[string]*v1alpha1.DeviceProfile{}
	for i := range existing.Items {
		known[existing.Items[i].Name] = &existing.Items[i]
	}
	var missing []*v1alpha1.DeviceProfile
	for _, device := range devices {
		if device.Profile == "" {
			continue
		}
		profile, ok := known[device.Profile]
		if !ok {
			if profile, err = includedProfile(device.Profile); err != nil {
				return nil, terminal.NewError(fmt.Sprintf("there is no DeviceProfile %s", terminal.Clean(device.Profile)),
					fmt.Sprintf("List them with: kubectl fieldplane profile list; kubectl -n %s get deviceprofiles", c.Namespace))
			}
			profile.Namespace = c.Namespace
			known[profile.Name] = profile
			missing = append(missing, profile)
		}
		if profile.Spec.Protocol != device.Protocol {
			return nil, terminal.NewError(fmt.Sprintf("profile %s is for %s, but %s speaks %s",
				profile.Name, profile.Spec.Protocol, terminal.Clean(FoundName(&device)), device.Protocol),
				"Name only the devices that the profile describes.")
		}
	}
	return missing, nil
}

// Add creates the IOModule of a device that a scan has found, as the command does. Without create, it returns the manifest.
// device is a FoundName.
func Add(ctx context.Context, env connection.Environment, t connection.Target, scan, device string, create bool) (string, error) {
	var out strings.Builder
	env.Terminal = env.Silent()
	env.Out = &out
	c := addCommand{Environment: env, Target: t, scan: scan, devices: []string{device}, dryRun: "client", manifest: true}
	if create {
		c.dryRun = "none"
		c.manifest = false
	}
	err := c.run(ctx)
	return strings.TrimSpace(out.String()), err
}

// choose returns the devices that the arguments name, or all without an IOModule.
func (c addCommand) choose(scan *v1alpha1.DeviceScan) ([]v1alpha1.FoundDevice, error) {
	see := fmt.Sprintf("See what it has found: kubectl -n %s get devicescan %s -o yaml", c.Namespace, scan.Name)
	if len(c.devices) == 0 {
		devices := slices.DeleteFunc(slices.Clone(scan.Status.Devices), func(d v1alpha1.FoundDevice) bool { return d.IOModule != "" })
		if len(devices) > 1 && c.profile != "" {
			return nil, terminal.NewError(fmt.Sprintf("--profile would apply to all %d devices", len(devices)),
				"Name the devices that the profile describes. "+see)
		}
		if len(devices) == 0 {
			return nil, terminal.NewError(fmt.Sprintf("DeviceScan %s has no device without an IOModule", scan.Name), see)
		}
		return devices, nil
	}
	var devices []v1alpha1.FoundDevice
	for _, wanted := range c.devices {
		found := 0
		for _, device := range scan.Status.Devices {
			if rest, ok := strings.CutPrefix(FoundName(&device), wanted); !ok || (rest != "" && rest[0] != ':' && rest[0] != '/') {
				continue
			}
			if device.IOModule != "" {
				return nil, terminal.NewError(fmt.Sprintf("%s is IOModule %s already", FoundName(&device), device.IOModule),
					"Leave it out, or delete the IOModule first.")
			}
			found++
			if !slices.ContainsFunc(devices, func(d v1alpha1.FoundDevice) bool { return FoundName(&d) == FoundName(&device) }) {
				devices = append(devices, device)
			}
		}
		if found > 1 && c.profile != "" {
			return nil, terminal.NewError(fmt.Sprintf("--profile would apply to all %d devices at %s", found, terminal.Clean(wanted)),
				"Name each device with its port and unit id, such as 192.0.2.7:502/3.")
		}
		if found == 0 {
			return nil, terminal.NewError(fmt.Sprintf("DeviceScan %s has found no device %s", scan.Name, terminal.Clean(wanted)), see)
		}
	}
	return devices, nil
}

// createAll creates objects of one kind, unless this is a dry run.
func createAll[T metav1.Object](
	ctx context.Context, c addCommand, create func(context.Context, T, metav1.CreateOptions) (T, error), kind string, objects []T,
) error {
	for _, object := range objects {
		if c.dryRun == "client" {
			fmt.Fprintf(c.Out, "%s/%s created (dry run)\n", kind, object.GetName())
			continue
		}
		if _, err := create(ctx, object, metav1.CreateOptions{}); err != nil {
			return c.explain(err)
		}
		fmt.Fprintf(c.Out, "%s/%s created\n", kind, object.GetName())
	}
	return nil
}

func (c addCommand) explain(err error) error {
	advice := "Run the command again. It adds only devices without an IOModule."
	if apierrors.IsForbidden(err) {
		advice = "Adding devices needs list and create on iomodules and deviceprofiles, as in fieldplane-view and fieldplane-edit."
	}
	return &terminal.Error{Problem: "cannot add the device: " + terminal.Clean(err.Error()), Advice: advice, Cause: err}
}

// moduleOf returns the IOModule for a found device. usedNames has the names that it must not have.
func moduleOf(device *v1alpha1.FoundDevice, scan *v1alpha1.DeviceScan, usedNames map[string]bool) *v1alpha1.IOModule {
	module := &v1alpha1.IOModule{
		TypeMeta:   typeMeta("IOModule"),
		ObjectMeta: metav1.ObjectMeta{Namespace: scan.Namespace, Name: moduleName(device, usedNames)},
		Spec:       protocol.SpecFor(device),
	}
	spec := &module.Spec
	if device.Profile != "" {
		spec.ProfileRef = &v1alpha1.DeviceProfileReference{Name: device.Profile}
	}
	if len(scan.Spec.NodeSelector) > 0 {
		// The device is in the zone of the scan.
		spec.ProbePlacement = &v1alpha1.ProbePlacement{NodeSelector: scan.Spec.NodeSelector}
	}
	return module
}

// moduleName returns a name from the product and the address, which stays the same in later scans.
func moduleName(device *v1alpha1.FoundDevice, usedNames map[string]bool) string {
	const maxProduct = 40
	product := ""
	if device.Identity != nil {
		product = device.Identity.Product
	}
	host, _, _ := strings.Cut(FoundName(device), ":")
	base := lowercaseName(product)
	base = strings.Trim(base[:min(len(base), maxProduct)], "-")
	base = cmp.Or(base, string(device.Protocol)) + "-" + lowercaseName(host)
	if device.UnitID != nil && *device.UnitID != 1 {
		base += fmt.Sprintf("-%d", *device.UnitID)
	}
	name := base
	for n := 2; usedNames[name]; n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	return name
}

// lowercaseName replaces the characters that names of objects do not have.
func lowercaseName(text string) string {
	words := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
	return strings.Join(words, "-")
}

// completeFound completes the scans of the namespace, and then the devices of the scan.
func completeFound(env connection.Environment) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return env.Complete(cmd, func(ctx context.Context, t connection.Target) (out []cobra.Completion, err error) {
			scans, err := t.Client.PhysicalV1alpha1().DeviceScans(t.Namespace).List(ctx, metav1.ListOptions{})
			if err != nil {
				return nil, err
			}
			for _, scan := range scans.Items {
				if len(args) == 0 {
					out = append(out, cobra.CompletionWithDesc(scan.Name, string(scan.Status.Phase)))
				}
				for i := range scan.Status.Devices {
					if len(args) > 0 && scan.Name == args[0] && scan.Status.Devices[i].IOModule == "" {
						out = append(out, FoundName(&scan.Status.Devices[i]))
					}
				}
			}
			return slices.DeleteFunc(out, func(text cobra.Completion) bool { return !strings.HasPrefix(text, toComplete) }), nil
		}), cobra.ShellCompDirectiveNoFileComp
	}
}
