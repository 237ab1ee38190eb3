package bench

import (
	"context"
	"log/slog"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/scheme"
	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// useNewCluster replaces env until the benchmark ends. The memory of its server does not depend on previous benchmarks.
func useNewCluster(b *testing.B) {
	b.Helper()
	own, err := harness.Start(harness.Options{ServerArgs: []string{"--profiling"}})
	require.NoError(b, err)
	shared := env
	env = own
	b.Cleanup(func() {
		env = shared
		own.Stop()
		if !b.Failed() {
			_ = os.RemoveAll(own.Dir)
		}
	})
}

// keptNamespace creates a namespace that stays until its cluster ends.
func keptNamespace(b *testing.B, name string) string {
	b.Helper()
	_, err := env.Host().CoreV1().Namespaces().Create(b.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}},
		metav1.CreateOptions{})
	require.NoError(b, err)
	return name
}

// serverPeak returns the largest resident memory of the server since its start, in MiB. It includes the mapped file of the store.
func serverPeak(b *testing.B) float64 {
	b.Helper()
	return peakMiB(b, serverPID(b))
}

// storable is an object of a fieldplane kind.
type storable interface {
	runtime.Object
	metav1.Object
	Size() int
}

// fillStore writes new objects of similar size directly into the store of the stopped server. That is a hundred times faster than the API.
func fillStore[T storable](b *testing.B, kind string, objects []T) {
	b.Helper()
	// etcd accepts at most 128 operations in a transaction, and little more than 1 MiB.
	batch := min(128, max(1, (1<<20)/objects[0].Size()))
	// etcd would log the keys of each slow transaction.
	klog.SetSlogLogger(slog.New(slog.DiscardHandler))
	defer klog.ClearLogger()
	store, err := etcd.Start(b.Context(), etcd.Options{DataDir: env.Installation.DataDir()})
	require.NoError(b, err)
	defer func() { require.NoError(b, store.Close(b.Context())) }()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{store.Endpoint()}})
	require.NoError(b, err)
	defer client.Close()

	encoder := protobuf.NewSerializer(scheme.Scheme, scheme.Scheme)
	batches := slices.Collect(slices.Chunk(objects, batch))
	require.NoError(b, inParallel(b.Context(), 0, len(batches), func(ctx context.Context, i int) error {
		var puts []clientv3.Op
		for _, object := range batches[i] {
			object.GetObjectKind().SetGroupVersionKind(v1alpha1.SchemeGroupVersion.WithKind(kind))
			object.SetUID(uuid.NewUUID())
			object.SetResourceVersion("")
			encoded, err := runtime.Encode(encoder, object)
			if err != nil {
				return err
			}
			key := path.Join("/fieldplane", v1alpha1.GroupName, strings.ToLower(kind)+"s", object.GetNamespace(), object.GetName())
			puts = append(puts, clientv3.OpPut(key, string(encoded)))
		}
		_, err := client.Txn(ctx).Then(puts...).Commit()
		return err
	}))
}
