package machines

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/gendata"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/machines/clusterinit"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

const initLong = `Turn one machine in Talos maintenance mode into a cluster that runs fieldplane and manages itself. No kubeconfig is
required.

The command shows the machine and prompts for confirmation, because the install disk will be erased. It saves new secrets in a directory,
installs Talos, starts Kubernetes, installs fieldplane, and stores the TalosCluster and the TalosMachine in the namespace given by -n.

The machine installs the Talos version that it booted, and the cluster uses the configuration format of that version.

Read the fingerprint on the machine's own console, in the last line "server certificate issued".

After a failure, run the same command again. It continues with the same secrets, and refuses other flags once they were sent.
When the cluster is complete, the command only writes a new kubeconfig and talosconfig.`

const initExample = `  # List the images that the cluster needs, and their names in your registry
  kubectl fieldplane cluster init --list-images --registry registry.example.com/fieldplane --mirror registry.example.com/mirror

  # Create the cluster plant on the machine at 192.0.2.10
  kubectl fieldplane -n site-a cluster init plant --address 192.0.2.10 --install-disk /dev/sda \
    --fingerprint 'xA9a1t2dMxB0NJ0qH1pDzilWbA3+DK/DjVbFaJBYheE=' --registry registry.example.com/fieldplane`

// registryPath matches HOST[:PORT][/PATH].
var registryPath = regexp.MustCompile(`^[a-z0-9]+([.-]+[a-z0-9]+)*(:\d{1,5})?(/[a-z0-9]+([._-]+[a-z0-9]+)*)*$`)

// initFlags are the flags of init. request has those that need no parsing.
type initFlags struct {
	request                                      clusterinit.Request
	approval                                     approveFlags
	address, staticAddress, dir                  string
	patches, controlPlanePatches, machinePatches []string
	listImages                                   bool
	timeout                                      time.Duration
	output                                       terminal.Output
}

func newInitCommand(env connection.Environment) *cobra.Command {
	flags := &initFlags{}
	cmd := &cobra.Command{
		Use:               "init CLUSTER --address ADDRESS --install-disk DISK --fingerprint FINGERPRINT",
		Short:             "Create a cluster with fieldplane on one bare-metal machine",
		Long:              initLong,
		Example:           initExample,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			if flags.listImages && len(args) == 0 {
				// The images do not depend on the name, so use a placeholder.
				args = []string{"cluster"}
			}
			if len(args) != 1 {
				return frontend.NewError("init needs one name for the new cluster", "See "+cmd.CommandPath()+" --help")
			}
			// Use only the flag -n, because the namespace in the kubeconfig belongs to another cluster.
			namespace, _ := cmd.Flags().GetString("namespace")
			request, err := flags.parse(cmp.Or(namespace, metav1.NamespaceDefault), args[0])
			if err != nil {
				return err
			}
			if flags.listImages {
				return listImages(cmd.Context(), env, request, flags.output)
			}
			if flags.output.Structured() {
				return frontend.NewError("-o needs --list-images", "Add it, or remove -o.")
			}
			if request.Registry == "" {
				return frontend.NewError("--registry is missing, and no fieldplane image is published",
					"Push the images with make images REGISTRY=HOST/PATH, and name that registry.")
			}
			return clusterinit.Run(cmd.Context(), flags.options(env, request), request)
		},
	}
	flags.add(cmd.Flags())
	flags.output.AddFlag(cmd)
	return cmd
}

func (f *initFlags) add(set *pflag.FlagSet) {
	r := &f.request
	set.SortFlags = false
	set.StringVar(&f.address, "address", "", "IPv4 address of the machine in maintenance mode")
	f.approval.addMachineFlags(set)
	set.BoolVar(&f.approval.acceptUnverified, "accept-unverified-fingerprint", false, "Continue without a fingerprint from the console")
	set.BoolVar(&r.AcceptWeakIdentity, "accept-weak-identity", false, "Accept a machine without a serial number or without a MAC address")
	set.StringVar(&r.Hostname, "hostname", "cp-1", "Machine hostname, without a domain")
	set.StringVar(&f.staticAddress, "static-address", "", "Address of the machine after the installation, for example 192.0.2.10/24")
	set.StringVar(&r.Link, "link", "", "Name or MAC address of the link for --static-address. Defaults to the only connected link")
	set.StringVar(&r.Gateway, "gateway", "", "Default gateway for --static-address")
	set.StringArrayVar(&r.Nameservers, "nameserver", nil, "DNS server address; may be repeated")
	set.StringArrayVar(&r.TimeServers, "time-server", nil, "NTP server name or address; may be repeated")
	set.StringVar(&r.Endpoint, "endpoint", "", "URL of the Kubernetes API. The default is port 6443 of the machine")
	set.StringVar(&r.Registry, "registry", "", "Registry and path of your fieldplane images (required)")
	set.StringVar(&r.Mirror, "mirror", "", "Registry mirror for the Talos and Kubernetes images, [http://]HOST[/PATH]")
	set.StringVar(&r.TalosVersion, "talos-version", "",
		"Talos version for all machines, for example "+gendata.VersionTag+". By default, each installs the version that it booted")
	set.StringVar(&r.KubernetesVersion, "kubernetes-version", "", "Kubernetes version. Defaults to the latest for this Talos version")
	set.StringVar(&r.InstallImage, "install-image", "", "Talos installer image. The default matches the boot medium")
	set.StringArrayVar(&f.patches, "patch", nil, "Patch file for all machines of the cluster; may be repeated")
	set.StringArrayVar(&f.controlPlanePatches, "control-plane-patch", nil, "Patch file for all control planes; may be repeated")
	set.StringArrayVar(&f.machinePatches, "machine-patch", nil, "Patch file for only this machine; may be repeated")
	set.StringVar(&f.dir, "dir", "", "Directory for the secrets and the credentials. The default is ./CLUSTER")
	set.BoolVar(&f.listImages, "list-images", false, "Only list the images that the cluster needs. No machine is required")
	set.BoolVar(&r.Reinstall, "reinstall", false,
		"Start over if the machine is back in maintenance mode. The install disk is erased, unless Talos is still on it")
	set.DurationVar(&f.timeout, "timeout", 20*time.Minute, "How long to wait for each step")
	set.BoolVarP(&f.approval.yes, "yes", "y", false, "Skip the confirmation prompt")
}

// parse checks the flags without the machine.
func (f *initFlags) parse(namespace, name string) (clusterinit.Request, error) {
	r := f.request
	r.Namespace = namespace
	r.Name = name
	r.Mirror = strings.TrimPrefix(r.Mirror, "https://")
	values, err := f.approval.parse()
	talosErr := normalizeVersion("--talos-version", &r.TalosVersion, gendata.VersionTag)
	const exampleVersion = "v1.36.3"
	kubernetesErr := normalizeVersion("--kubernetes-version", &r.KubernetesVersion, exampleVersion)
	if err := cmp.Or(err, talosErr, kubernetesErr); err != nil {
		return r, err
	}
	r.Install = values.Install
	r.Fingerprint = values.Fingerprint
	// A text that cannot be parsed gives the zero value, which checkAddresses refuses.
	r.Address, _ = netip.ParseAddr(f.address)
	r.StaticAddress, _ = netip.ParsePrefix(f.staticAddress)
	if err := f.checkAddresses(r); err != nil {
		return r, err
	}
	if r.Patches, err = r.ReadPatches(f.patches); err != nil {
		return r, err
	}
	if r.ControlPlanePatches, err = r.ReadPatches(f.controlPlanePatches); err != nil {
		return r, err
	}
	r.MachinePatches, err = r.ReadPatches(f.machinePatches)
	return r, err
}

// checkAddresses checks the addresses of the machine and of the registries.
func (f *initFlags) checkAddresses(r clusterinit.Request) error {
	configuresLink := r.Link != "" || r.Gateway != ""
	switch {
	case !f.listImages && !r.Address.Is4():
		return frontend.NewError(fmt.Sprintf("--address %q is not an IPv4 address", f.address),
			"Use the address on the machine's console.")
	case f.staticAddress != "" && !r.StaticAddress.Addr().Is4():
		return frontend.NewError(fmt.Sprintf("--static-address %q is not an IPv4 address with a prefix length", f.staticAddress),
			"Example: 192.0.2.10/24.")
	case f.staticAddress == "" && configuresLink:
		return frontend.NewError("--link and --gateway need --static-address", "Add it, or remove them to use DHCP.")
	case r.Registry != "" && !registryPath.MatchString(r.Registry):
		return frontend.NewError("--registry is not HOST[/PATH]",
			"Example: registry.example.com/fieldplane. Use --patch for a login.")
	case r.Mirror != "" && !registryPath.MatchString(strings.TrimPrefix(r.Mirror, "http://")):
		return frontend.NewError("--mirror is not [http://]HOST[/PATH]", "Example: registry.example.com. Use --patch for a login.")
	}
	return nil
}

func (f *initFlags) options(env connection.Environment, request clusterinit.Request) clusterinit.Options {
	return clusterinit.Options{
		Terminal:        env.Terminal,
		Dir:             cmp.Or(f.dir, request.Name),
		Timeout:         f.timeout,
		GenerateSecrets: env.GenerateSecrets,
		DialMaintenance: maintenance.Dial,
		Dial:            machine.Dial,
		Open: func(kubeconfig string) (clusterinit.Kubernetes, error) {
			return openNewCluster(env, kubeconfig, f.timeout)
		},
		Review: func(shown *v1alpha1.TalosMachine, review *v1alpha1.MachineReview) error {
			return f.showReview(env, request, shown, review)
		},
		Confirm: func(review *v1alpha1.MachineReview) error {
			question := fmt.Sprintf("Create the cluster %s on this machine? %s", request.Name, describeErasure(review))
			return env.ConfirmUnless(f.approval.yes, question, "sent")
		},
	}
}

// showReview shows the machine and what it will get. It refuses a wrong disk, and a missing fingerprint.
func (f *initFlags) showReview(
	env connection.Environment, request clusterinit.Request, shown *v1alpha1.TalosMachine, review *v1alpha1.MachineReview,
) error {
	preview := env.Preview(f.approval.yes)
	printHardware(preview, shown, request.Install, env.Clock.Now())
	if err := validateDisk(request.Install, frontend.HardwareOf(shown).Disks); err != nil {
		return err
	}
	printReview(env.Terminal, preview, review)
	if !request.StaticAddress.IsValid() {
		env.Warn("the machine must keep the address %s. Reserve it in DHCP, or use --static-address.", request.Address)
	}
	if request.Fingerprint == "" && !f.approval.acceptUnverified {
		return frontend.NewError("a control plane needs the fingerprint from the machine's own console",
			"Read it in the last line \"server certificate issued\", and add --fingerprint. "+
				"Or add --accept-unverified-fingerprint.")
	}
	return nil
}

// listImages prints a line for each image, with its name in the user's registry if it needs a copy.
func listImages(ctx context.Context, env connection.Environment, request clusterinit.Request, output terminal.Output) error {
	images, err := clusterinit.Images(ctx, request)
	if err != nil {
		return err
	}
	talos := request.InstalledTalos("")
	if request.InstallImage == "" {
		fmt.Fprintf(env.ErrOut, "The list is for Talos %s without extensions or Secure Boot. "+
			"For another medium, add --talos-version or --install-image.\n", talos)
	}
	if !render.KnowsImages(talos) {
		env.Warn("Talos %s may need other tags of etcd, CoreDNS, Flannel and pause. "+
			"Get them with talosctl image k8s-bundle of that version.", talos)
	}
	if output.Structured() {
		return output.Print(env.Out, terminal.List(images))
	}
	for _, image := range images {
		fmt.Fprintln(terminal.Verbatim(env.Out), strings.TrimSpace(image.Source+" "+image.Copy))
	}
	return nil
}
