// Package fast is the fast form of the robustness test. The product's registry, admission, controllers, probes, runtimes and drivers run
// in one bubble of testing/synctest. This package replaces etcd, the generic API server, the host cluster and the network.
package fast

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/client-go/kubernetes"

	"github.com/fieldplane/fieldplane/apis/install"
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// Cluster is a host cluster with fieldplane. It implements robustness.Form.
type Cluster struct {
	t       *testing.T
	ctx     context.Context
	running sync.WaitGroup
	// dir has the state files of the runtimes.
	dir string
	ids counter

	network   testnet.Network
	authority *authority.Authority
	scheme    *runtime.Scheme
	store     *store
	backup    backup
	database  database
	host      kubernetes.Interface
	kubelet   *kubelet
	server    atomic.Pointer[server]
	// release counts the upgrades.
	release atomic.Int64

	newerConfig, newerMessages skew
}

// Start starts a cluster in the test's bubble. It ends with the test.
func Start(t *testing.T) *Cluster {
	c := &Cluster{t: t, ctx: t.Context(), dir: t.TempDir(), host: newHost(), scheme: runtime.NewScheme()}
	c.authority = must(authority.New(time.Now()))
	install.Install(c.scheme)
	c.scheme.AddUnversionedTypes(metav1.Unversioned, &metav1.Status{})
	proto := protobuf.NewSerializer(c.scheme, c.scheme)
	codecs := serializer.NewCodecFactory(c.scheme)
	c.store = newStore(codecs.CodecForVersions(proto, proto, v1alpha1.SchemeGroupVersion, runtime.InternalGroupVersioner))
	c.database.marks = map[string]journal.Mark{}
	c.startBrokers()
	c.kubelet = startKubelet(c)
	c.startServer()
	t.Cleanup(func() {
		c.running.Wait()
		// Libraries have goroutines that end with a timer.
		time.Sleep(time.Hour)
	})
	return c
}

// Namespace implements robustness.Form.
func (c *Cluster) Namespace(ctx context.Context, name string) (string, error) {
	_, err := c.host.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{})
	if err != nil {
		return "", err
	}
	_, err = c.host.CoreV1().Secrets(name).Create(ctx, &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Name: protocol.ClientCertificateName},
		Data:       map[string][]byte{protocol.ClientKeyPairKey: must(clientKeyPair())},
	}, metav1.CreateOptions{})
	return name, err
}

// clientKeyPair is the same for all scenarios, because a new RSA key takes long.
var clientKeyPair = sync.OnceValues(func() ([]byte, error) { return protocol.NewClientKeyPair("robustness", time.Now()) })

// Client implements robustness.Form.
func (c *Cluster) Client(user history.User) versioned.Interface {
	return newClient(transport{user: string(user), api: func() *api { return c.server.Load().api }})
}

// Network implements robustness.Form.
func (c *Cluster) Network() *testnet.Network { return &c.network }

// check panics for an error that only a fault of this package can cause.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
