package talosnode

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/config"
	talosconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"
	"k8s.io/apimachinery/pkg/util/yaml"
)

// kindsOf113 are the kinds of documents that Talos 1.13 knows.
var kindsOf113 = strings.Fields(`
	BlackholeRouteConfig BondConfig BridgeConfig DHCPv4Config DHCPv6Config DummyLinkConfig EnvironmentConfig EthernetConfig EventSinkConfig
	ExistingVolumeConfig ExtensionServiceConfig ExternalVolumeConfig HCloudVIPConfig HostnameConfig ImageVerificationConfig KmsgLogConfig
	KubeSpanConfig KubeSpanEndpointsConfig Layer2VIPConfig LinkAliasConfig LinkConfig NetworkDefaultActionConfig NetworkRuleConfig OOMConfig
	PCIDriverRebindConfig RawVolumeConfig RegistryAuthConfig RegistryMirrorConfig RegistryTLSConfig ResolverConfig RoutingRuleConfig
	SideroLinkConfig StaticHostConfig SwapVolumeConfig TCPProbeConfig TimeSyncConfig TrustedRootsConfig UserVolumeConfig VLANConfig
	VRFConfig VolumeConfig WatchdogTimerConfig WireguardConfig ZswapConfig`)

// fieldsOf114 are the fields that Talos 1.14 has added to those kinds.
var fieldsOf114 = map[string][]string{
	"DHCPv4Config":         {"ignoreRoutes"},
	"ExistingVolumeConfig": {"scrub", "trim"},
	"RawVolumeConfig":      {"encryption.allowDiscards"},
	"ResolverConfig":       {"hostDNS", "nameservers.protocol", "nameservers.tlsServerName"},
	"SwapVolumeConfig":     {"encryption.allowDiscards"},
	"TimeSyncConfig":       {"ntp.useNTS"},
	"UserVolumeConfig":     {"encryption.allowDiscards", "filesystem.xfs", "scrub", "trim"},
	"VolumeConfig":         {"encryption.allowDiscards", "filesystem", "mount.disableAccessTime", "scrub", "trim"},
}

// kindsOf115 are the kinds that Talos 1.15 has added.
var kindsOf115 = strings.Fields(`
	CPUPartitionConfig CPUScalingConfig ContentLibraryConfig DiskSMARTConfig EtcdCAConfig EtcdMemberConfig InlineDataVolumeConfig
	KubeAuthenticationWebhookConfig MacVLANConfig NetworkLinkIngressConfig SeccompProfileConfig StaticEndpointsConfig StoragePoolConfig
	VXLANConfig VirtualMachineConfig VirtualMachineProfileConfig WorkloadResourceConfig`)

// fieldsOf115 are some of the fields that Talos 1.15 has added to older kinds. The main document has no kind.
var fieldsOf115 = map[string][]string{
	"":                      {"machine.features.trustdCheckExtKeyUsage"},
	"BondConfig":            {"primary"},
	"ContainerConfig":       {"devices", "lifecycle"},
	"EthernetConfig":        {"flowControl", "selector"},
	"ExternalVolumeConfig":  {"mount.nfs"},
	"KmsgLogConfig":         {"extraTags"},
	"KubeAuthorizerConfig":  {"kubeconfig"},
	"KubeFlannelCNIConfig":  {"healthzPort", "kubeNetworkPoliciesArgs"},
	"KubePrismConfig":       {"readinessCheck"},
	"LinkConfig":            {"addresses.scope"},
	"SecurityProfileConfig": {"ignoreCtrlAltDelete", "selinuxCategories"},
	"UserVolumeConfig":      {"mount.group", "mount.mode", "mount.owner"},
}

// checkKnown returns an error for a kind or a field that the library reads, but the release does not. Older releases read as much as 1.13.
func (r release) checkKnown(data []byte) error {
	if r.since(15) {
		return nil
	}

	for decoder := yaml.NewYAMLToJSONDecoder(bytes.NewReader(data)); ; {
		var document object

		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}

		kind, _ := document["kind"].(string)
		unknownKind := slices.Contains(kindsOf115, kind)
		unknownFields := fieldsOf115[kind]

		if !r.since(14) {
			unknownKind = kind != "" && !slices.Contains(kindsOf113, kind)
			unknownFields = slices.Concat(unknownFields, fieldsOf114[kind])
		}

		if unknownKind {
			return fmt.Errorf("%q %q: not registered", kind, document["apiVersion"])
		}

		for _, path := range unknownFields {
			if hasField(document, path) {
				return fmt.Errorf("unknown keys found during decoding:\n%s", path)
			}
		}
	}
}

// hasField reports whether a value, or an item of a list, has a path.
func hasField(value any, path string) bool {
	switch value := value.(type) {
	case []any:
		return slices.ContainsFunc(value, func(item any) bool { return hasField(item, path) })
	case object:
		first, rest, nested := strings.Cut(path, ".")
		child, exists := value[first]

		return exists && (!nested || hasField(child, rest))
	}

	return false
}

// metal is the runtime mode of a machine that boots from a disk.
type metal struct{ installed bool }

func (metal) String() string          { return "metal" }
func (m metal) RequiresInstall() bool { return !m.installed }
func (metal) InContainer() bool       { return false }

// validate checks a configuration like a node that runs a release, and returns the warnings.
func validate(ctx context.Context, provider config.Provider, resources state.State, talos release, mode metal) ([]string, error) {
	checked, err := talos.forLibrary(provider)
	if err := errors.Join(err, talos.checkRules(provider)); err != nil {
		return nil, err
	}

	// Otherwise the library would check the images of Kubernetes against its own version of Talos.
	warnings, err := checked.ValidateAtRuntime(ctx, resources, mode, validation.WithLocal())
	if err != nil || provider.RawV1Alpha1() == nil {
		return warnings, err
	}

	if !hasKubernetes(provider) {
		return nil, errors.New("the simulator needs the endpoint, the networks and the keys of Kubernetes")
	}

	if !talos.since(14) {
		err = checkFor113(provider, mode)
	}

	return warnings, errors.Join(err, checkKubernetes(provider, talos))
}

func hasKubernetes(provider config.Provider) bool {
	needed := []any{provider.K8sClusterConfig(), provider.K8sNetworkConfig(), provider.K8sAPIServerCAConfig()}
	if provider.Machine().Type().IsControlPlane() {
		needed = append(needed, provider.K8sAggregatorCAConfig(), provider.K8sServiceAccountConfig())
	}

	return !slices.Contains(needed, nil)
}

// checkFor113 has the checks that Talos 1.14 has dropped.
func checkFor113(provider config.Provider, mode metal) error {
	//lint:ignore SA1019 deprecated, and in use
	if mode.RequiresInstall() && provider.RawV1Alpha1().MachineConfig.MachineInstall == nil {
		return fmt.Errorf("install instructions are required in %q mode", mode)
	}

	for _, name := range talosconfig.PromotableSystemVolumeNames {
		if _, exists := provider.Volumes().ByName(name); exists {
			return errors.New(`only ["STATE" "EPHEMERAL" "IMAGECACHE"] volumes are supported`)
		}
	}

	return nil
}

var kubernetesMinor = regexp.MustCompile(`:v1\.(\d+)\.\d+`)

// checkKubernetes refuses images of Kubernetes that the release does not support. Talos does so since 1.11, also in maintenance mode.
func checkKubernetes(provider config.Provider, talos release) error {
	if !talos.since(11) {
		return nil
	}

	// Talos 1.14 supports Kubernetes 1.32 to 1.37. Each minor version moves this range by one.
	oldest := talos.contract.Minor + 18
	newest := talos.contract.Minor + 23

	images := []string{provider.K8sKubeletConfig().Image()}
	if provider.Machine().Type().IsControlPlane() {
		images = append(images,
			provider.K8sAPIServerConfig().Image(), provider.K8sControllerManagerConfig().Image(), provider.K8sSchedulerConfig().Image())
	}

	for _, image := range images {
		match := kubernetesMinor.FindStringSubmatch(image)
		if match == nil {
			return fmt.Errorf("image %s has no version of Kubernetes", image)
		}

		if minor, err := strconv.Atoi(match[1]); err != nil || minor < oldest || minor > newest {
			return fmt.Errorf("image %s is too old or too new for Talos %s", image, talos.version)
		}
	}

	return nil
}
