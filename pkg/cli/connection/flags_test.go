package connection

import (
	"path/filepath"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// Req: U-01
func TestOtherContextKeepsOnlyImpersonation(t *testing.T) {
	kubeconfig := clientcmdapi.NewConfig()
	for _, name := range []string{"north", "south"} {
		kubeconfig.Clusters[name] = &clientcmdapi.Cluster{Server: "https://" + name + ".example:6443"}
		kubeconfig.AuthInfos[name] = &clientcmdapi.AuthInfo{Token: "token-of-" + name}
		kubeconfig.Contexts[name] = &clientcmdapi.Context{Cluster: name, AuthInfo: name, Namespace: "plant-" + name}
	}
	path := filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, clientcmd.WriteToFile(*kubeconfig, path))
	var flags Flags
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.Add(set)
	err := set.Parse([]string{
		"--kubeconfig", path, "--context", "north", "-n", "site-a", "--server", "https://proxy.example", "--token", "other",
		"--as", "viewer", "--as-group", "screens", "--as-user-extra", "room=2",
	})
	require.NoError(t, err)
	config := flags.In("south").Config()
	rest, err := config.ClientConfig()
	require.NoError(t, err)
	namespace, _, err := config.Namespace()
	require.NoError(t, err, "the connection is that of another context")
	assert.Equal(t, "plant-south", namespace, "the connection is that of another context")
	assert.Equal(t, "https://south.example:6443", rest.Host, "the connection is that of another context")
	assert.Equal(t, "token-of-south", rest.BearerToken, "the connection is that of another context")
	as := rest.Impersonate
	assert.Equal(t, "viewer", as.UserName, "the user gets other permissions")
	assert.Len(t, as.Groups, 1, "the user gets other permissions")
	assert.Equal(t, "2", as.Extra["room"][0], "the user gets other permissions")
}
