package connection

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// Flags are the flags of kubectl that select a cluster, a namespace and a user. They replace the package genericclioptions to keep the
// binary small: that package links kustomize, which loads Go plugins, so the linker would keep every method of every type.
type Flags struct {
	kubeconfig string
	userExtra  []string
	overrides  clientcmd.ConfigOverrides
}

// FlagsOf returns the flags that select the current context of a kubeconfig file.
func FlagsOf(kubeconfig string) *Flags { return &Flags{kubeconfig: kubeconfig} }

// Add registers the flags.
func (f *Flags) Add(set *pflag.FlagSet) {
	names := clientcmd.RecommendedConfigOverrideFlags("")
	// An empty FlagInfo leaves out the flag.
	names.AuthOverrideFlags.Username = clientcmd.FlagInfo{}
	names.AuthOverrideFlags.Password = clientcmd.FlagInfo{}
	names.ClusterOverrideFlags.APIServer.ShortName = "s"
	clientcmd.BindOverrideFlags(&f.overrides, set, names)
	set.StringVar(&f.kubeconfig, "kubeconfig", "", "Path to the kubeconfig file")
	set.StringArrayVar(&f.userExtra, "as-user-extra", nil, "User extras to impersonate, KEY=VALUE; may be repeated")
	set.String("cache-dir", "", "Accepted for kubectl compatibility. The plugin caches nothing")
}

// Contexts returns the names of all contexts of the kubeconfig, and the selected one.
func (f *Flags) Contexts() (names []string, selected string) {
	config, err := f.Config().RawConfig()
	if err != nil {
		return nil, "" // Open reports the problem.
	}
	return slices.Sorted(maps.Keys(config.Contexts)), cmp.Or(f.overrides.CurrentContext, config.CurrentContext)
}

// In returns the flags for another context, with its own cluster, user and namespace.
// It keeps the impersonation, because that may remove permissions.
func (f *Flags) In(context string) *Flags {
	other := &Flags{kubeconfig: f.kubeconfig, userExtra: f.userExtra, overrides: clientcmd.ConfigOverrides{CurrentContext: context}}
	user := f.overrides.AuthInfo
	other.overrides.AuthInfo = clientcmdapi.AuthInfo{
		Impersonate: user.Impersonate, ImpersonateUID: user.ImpersonateUID, ImpersonateGroups: user.ImpersonateGroups,
	}
	return other
}

// Namespace returns the value of --namespace.
func (f *Flags) Namespace() string { return f.overrides.Context.Namespace }

// Config returns the kubeconfig with the flags applied.
func (f *Flags) Config() clientcmd.ClientConfig {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.DefaultClientConfig = &clientcmd.DefaultClientConfig
	rules.ExplicitPath = f.kubeconfig
	overrides := f.overrides
	overrides.ClusterDefaults = clientcmd.ClusterDefaults
	for _, extra := range f.userExtra {
		if key, value, ok := strings.Cut(extra, "="); ok {
			if overrides.AuthInfo.ImpersonateUserExtra == nil {
				overrides.AuthInfo.ImpersonateUserExtra = map[string][]string{}
			}
			overrides.AuthInfo.ImpersonateUserExtra[key] = append(overrides.AuthInfo.ImpersonateUserExtra[key], value)
		}
	}
	return clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, &overrides)
}
