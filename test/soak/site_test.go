//go:build robustness

package soak

import (
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/eclipse/paho.golang/packets"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
	"github.com/fieldplane/fieldplane/test/demo/plant"
)

// site is the part of the plant that stays for the whole test: a Unit of the demo for each protocol, and their broker.
type site struct {
	namespace string
	plant     *plant.Plant
	broker    *mqtttest.Broker
	published atomic.Int64
}

// deviceOf has the Units of the site, each with its device.
var deviceOf = map[string]string{"cooling": "fan", "packing": "packer", "pressing": "press"}

func startSite(t *testing.T) *site {
	devices, err := plant.Start(plant.ExampleAt(190), nil)
	require.NoError(t, err)
	t.Cleanup(devices.Close)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := &site{namespace: env.Namespace(t), plant: devices}
	s.broker = mqtttest.Serve(t, listener, mqtttest.Options{Receive: func(*packets.Publish) { s.published.Add(1) }})

	for _, file := range []string{"10-iomodules", "31-packing", "32-cooling", "33-pressing"} {
		applyExample(t, s.namespace, file)
	}
	publish := fmt.Sprintf(`{"spec": {"publish": {"broker": "mqtt://%s", "tags": ["*/*"]}}}`, listener.Addr())
	for name := range deviceOf {
		env.MustKubectl(t, "", "patch", "unit", name, "-n", s.namespace, "--type=merge", "-p", publish)
	}
	// This watch never ends, like that of a screen on the wall.
	screen := env.Plugin(t.Context(), s.namespace, "tags", "pressing", "-w")
	newUnit(t, s.namespace, "pressing").watchTags()
	require.NoError(t, screen.Start())
	t.Cleanup(func() { _ = screen.Wait() })
	return s
}

func applyExample(t *testing.T, namespace, file string) {
	manifest := readManifest(t, "../../artifacts/examples/"+file+".yaml",
		"site-a", namespace, "127.0.50.", "127.0.190.", "127.0.51.", "127.0.191.")
	env.MustKubectl(t, manifest, "apply", "-f", "-")
}

// readManifest reads a file, and replaces pairs of strings in it.
func readManifest(t *testing.T, file string, pairs ...string) string {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	return strings.NewReplacer(pairs...).Replace(string(text))
}

// fillJournal makes large edits until the journal is nearly full. Until then it is meant to grow.
func fillJournal(t *testing.T) {
	namespace := env.Namespace(t)
	_, err := env.Admin(t).PhysicalV1alpha1().IOModules(namespace).Create(t.Context(), &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: "filler"},
		Spec: v1alpha1.IOModuleSpec{
			Protocol: v1alpha1.ProtocolSimulation, ControllerRef: &v1alpha1.ControllerReference{Name: "none"},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	for batch := 0; !isJournalFull(scrapeServer(t)); batch++ {
		require.Less(t, batch, 50, "the journal does not fill")
		// The budget of one user cannot fill it.
		modules := env.As(t, fmt.Sprint("filler-", batch), "system:masters").PhysicalV1alpha1().IOModules(namespace)
		for edit := range 100 {
			var channels []string
			for i := range 20 {
				channels = append(channels, fmt.Sprintf(`{"name": "c%d", "address": "c%[1]d", "description": "%0100d"}`, i, edit))
			}
			patch := fmt.Appendf(nil, `{"spec": {"channels": [%s]}}`, strings.Join(channels, ","))
			_, err := modules.Patch(t.Context(), "filler", types.MergePatchType, patch, metav1.PatchOptions{})
			require.NoError(t, err)
		}
	}
}

func isJournalFull(metrics map[string]float64) bool {
	return metrics["fieldplane_journal_size_bytes"] > 0.8*metrics["fieldplane_journal_limit_bytes"]
}

// fillAuthorizationCache asks for as many decisions as k8s.io/apiserver keeps. The rounds alone would need hours for that.
// The requests are like those of the rounds, so that a replaced entry hides no growth.
func fillAuthorizationCache(t *testing.T) {
	const (
		cacheSize = 8192
		user      = "system:serviceaccount:kube-system:namespace-controller"
	)
	server := env.DirectClient(t)
	for i := range cacheSize {
		request := server.Get().AbsPath("/apis", v1alpha1.SchemeGroupVersion.String()).Namespace(fmt.Sprint("absent-", i)).Resource("units")
		require.NoError(t, request.SetHeader("Impersonate-User", user).Throttle(nil).Do(t.Context()).Error())
	}
}
