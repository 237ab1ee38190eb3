//go:build extended

package units

import (
	"crypto/tls"
	"fmt"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/ioprobe/probetest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req
func TestSpecPublishReachesASubscriber(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	ca := probetest.NewAuthority(t)
	served := ca.Issue(t, "localhost", "test:broker", time.Hour)
	pair, err := tls.X509KeyPair(served.Certificate, served.Key)
	require.NoError(t, err)
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}})
	require.NoError(t, err)
	var history mqtttest.History
	broker := mqtttest.Serve(t, listener, mqtttest.Options{Password: "right", Receive: mqtttest.NewConsumer(t, history.Add).Receive})
	url := fmt.Sprint("mqtts://localhost:", listener.Addr().(*net.TCPAddr).Port)
	arrives := func(tag, want string) {
		t.Helper()
		harness.Within(contactLimit).Until(t, func() string {
			return testkit.Unless(history.Current(tag) == want, "%s is %q, want %q", tag, history.Current(tag), want)
		})
	}
	_, err = env.Host().CoreV1().Secrets(s.name).Create(t.Context(), &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Name: "fieldplane-device-credentials"},
		StringData: map[string]string{"plant": fmt.Sprintf("{brokers: [%q], username: u, password: right, ca: %q}", url, ca.CA)},
	}, metav1.CreateOptions{})
	require.NoError(t, err)

	d := newDevice(t, 1)
	s.addModule(t, "io", d, 1)
	publish := &v1alpha1.UnitPublish{Broker: url, CredentialsKey: "plant", Tags: []string{"mixing/*"}}
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{Publish: publish}, readOnlyTag("temperature", "io", temperature),
		outputTag("speed", "io", speed, "0"))
	s.ready(t, "mixing")
	s.waitForConditions(t, contactLimit, "mixing", "Publishing True BrokerConnected")
	arrives("mixing/temperature", "215 Good")
	arrives("State", "Idle Good")

	// node-red-contrib-mqtt-sparkplug-plus#22: the will of a killed runtime must match its birth.
	pod, err := env.Host().CoreV1().Pods(s.name).Get(t.Context(), s.unit(t, "mixing").Status.RuntimePodName, metav1.GetOptions{})
	require.NoError(t, err)
	births := history.Of("bdSeq")
	require.NoError(t, syscall.Kill(pidOf(t, pod), syscall.SIGKILL))
	arrives("NDEATH", fmt.Sprint(births[len(births)-1].Value))

	s.run(t, "mixing", v1alpha1.CommandStart)
	s.set(t, "mixing", "speed", "40")
	arrives("mixing/speed", "40 Good")
	arrives("State", "Running Good")
	arrives("RunID", s.unit(t, "mixing").Status.Run.ID+" Good")

	broker.Cut(true)
	require.NoError(t, s.command(t, "mixing", v1alpha1.CommandHold))
	s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld)
	assert.Zero(t, d.Unit(1).Holding(speedRegister))
	s.waitForConditions(t, contactLimit, "mixing", "Publishing False BrokerUnreachable")

	env.Unlock(t, s.name, "mixing", "")
	_, err = s.units().Patch(t.Context(), "mixing", types.MergePatchType, []byte(`{"spec":{"publish":null}}`), metav1.PatchOptions{})
	require.NoError(t, err)
	s.waitForConditions(t, settleLimit, "mixing", "Publishing")
}
