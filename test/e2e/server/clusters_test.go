//go:build extended

package server

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/browser"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
)

// Req: U-01, U-02, U-03, U-04
func TestConsoleKeepsClustersApart(t *testing.T) {
	ensureRunning(t)
	south, err := harness.Start(harness.Options{Nodes: []localcluster.Node{}})
	require.NoError(t, err)
	t.Cleanup(func() {
		south.Stop()
		_ = os.RemoveAll(south.Dir)
	})
	const site = "site-of-two-clusters"
	kubeconfig := clientcmdapi.NewConfig()
	for name, cluster := range map[string]*harness.Env{"north": env, "south": south} {
		one, err := clientcmd.LoadFromFile(cluster.Cluster.Kubeconfig())
		require.NoError(t, err)
		context := one.Contexts[one.CurrentContext]
		kubeconfig.Clusters[name] = one.Clusters[context.Cluster]
		kubeconfig.AuthInfos[name] = one.AuthInfos[context.AuthInfo]
		kubeconfig.Contexts[name] = &clientcmdapi.Context{Cluster: name, AuthInfo: name, Namespace: site}

		physical := cluster.Admin(t).PhysicalV1alpha1()
		for _, namespace := range []string{site, "devices-of-" + name} {
			_, err = cluster.Host().CoreV1().Namespaces().Create(t.Context(),
				&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}, metav1.CreateOptions{})
			require.NoError(t, err)
			t.Cleanup(func() { _ = cluster.DeleteNamespace(namespace) })
			_, err = physical.IOModules(namespace).Create(t.Context(),
				&v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: "pump"}, Spec: v1alpha1.IOModuleSpec{
					Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: "tcp://127.0.79.9:502"},
				}}, metav1.CreateOptions{})
			require.NoError(t, err)
		}
		_, err = physical.Units(site).Create(t.Context(), &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "only-" + name}},
			metav1.CreateOptions{})
		require.NoError(t, err)
	}
	kubeconfig.CurrentContext = "north"
	path := filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, clientcmd.WriteToFile(*kubeconfig, path))

	command := exec.CommandContext(t.Context(), filepath.Join(env.BinDir, "kubectl"), "fieldplane", "console", "--kubeconfig", path)
	command.Env = append(os.Environ(), "PATH="+env.BinDir+string(os.PathListSeparator)+os.Getenv("PATH"))
	browser.Run(t, "clusters.mjs", browser.StartConsole(t, command), map[string]func() error{
		"changed": func() error {
			for name, cluster := range map[string]*harness.Env{"north": env, "south": south} {
				pump, err := cluster.Admin(t).PhysicalV1alpha1().IOModules(site).Get(t.Context(), "pump", metav1.GetOptions{})
				if err != nil {
					return err
				}
				if out := pump.OutOfServiceAt(time.Now()); (out != nil) != (name == "south") {
					return fmt.Errorf("the pump of cluster %s has %+v", name, out)
				}
			}
			return nil
		},
		"lose": func() error { south.Installation.Stop(t.Context()); return nil },
	})
}
