package apiserver

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// fakeStore simulates a store that several servers share.
type fakeStore struct {
	mu      sync.Mutex
	summary etcd.Summary
	marks   int
	// full makes the store refuse writes.
	full bool
	err  error
}

func (s *fakeStore) Summary(context.Context) (etcd.Summary, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.summary, s.err
}

func (s *fakeStore) SetIdentity(_ context.Context, seen etcd.Summary, identity etcd.Identity, mark *etcd.Mark) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if seen.Revision != s.summary.Revision {
		return 0, etcd.ErrIdentityChanged
	}
	if s.full {
		return 0, errors.New("etcdserver: mvcc: database space exceeded")
	}
	s.summary.Identity = identity
	s.summary.Revision++
	if mark != nil {
		s.marks++
		s.summary.Restored = true
	}
	return s.summary.Revision, nil
}

func (s *fakeStore) change(change func(*fakeStore)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(s)
}

// server returns an Installation of a server, and the errors that end it.
func server(store *fakeStore, host *fake.Clientset, name string, replace ...string) (*Installation, chan error) {
	failed := make(chan error, 1)
	ids := 0
	return NewInstallation(InstallationSettings{
		Store: store, Host: host, Namespace: "fieldplane-system", Replace: replace, Clock: clock.RealClock{},
		Fail:  func(err error) { failed <- err },
		NewID: func() string { ids++; return fmt.Sprintf("%s-%d", name, ids) },
	}), failed
}

func recordOf(id string, revision string) *corev1.ConfigMap {
	return &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: "fieldplane-system", Name: InstallationRecord},
		Data:       map[string]string{"id": id, "revision": revision},
	}
}

func labelled(name, installation string, kind podspec.Kind) *corev1.Pod {
	pod := podspec.Build(podspec.Pod{Namespace: "site", Name: name, Kind: kind})
	if installation != "" {
		pod.Labels[podspec.InstallationLabel] = installation
	}
	return pod
}

func writes(host *fake.Clientset) (verbs []string) {
	for _, action := range host.Actions() {
		if verb := action.GetVerb(); verb != "get" && verb != "list" {
			verbs = append(verbs, verb+" "+action.GetResource().Resource)
		}
	}
	return verbs
}

// Req: S-01
func TestServerWaitsUntilStoreIsRecognized(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &fakeStore{}
		host := fake.NewSimpleClientset(recordOf("a", "7"), labelled("runtime", "a", podspec.Unit))
		i, failed := server(store, host, "new", "wrong")
		ctx, stop := context.WithCancel(t.Context())
		served := make(chan struct{})
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			i.Run(ctx, func(ctx context.Context) { close(served); <-ctx.Done() })
		}()
		pass(time.Hour)
		select {
		case <-served:
			t.Error("the controllers run on an empty store")
		default:
		}
		assert.ErrorContains(t, i.Problem(), "--replace-installation=a")
		_, err := i.ID(ctx)
		assert.Error(t, err, "have an ID, want an error for an empty store")
		assert.Empty(t, writes(host))
		assert.Empty(t, store.summary.Identity.ID)

		// An external etcd can get the right data back while the server runs.
		store.change(func(s *fakeStore) {
			s.summary = etcd.Summary{Identity: etcd.Identity{ID: "a"}, HasObjects: true, Revision: 9}
		})
		pass(time.Minute)
		<-served
		id, err := i.ID(ctx)
		assert.Equal(t, "a", id)
		require.NoError(t, err)
		assert.NoError(t, i.Problem())

		// An unreachable host cluster or store is not a wrong store. An empty store is one, and the server notices it at the first change.
		store.change(func(s *fakeStore) { s.err = errors.New("no response") })
		pass(time.Hour)
		require.NoError(t, i.Problem())
		assert.Empty(t, failed)
		store.change(func(s *fakeStore) {
			s.summary = etcd.Summary{Revision: 1}
			s.err = nil
		})
		_, err = i.ID(ctx)
		assert.Error(t, err, "an empty store is accepted")
		pass(time.Second)
		assert.Error(t, i.Problem(), "the server continues with an empty store")
		assert.Len(t, failed, 1)
		stop()
		<-ended
	})
}

// Req: S-01
func TestRecordFollowsStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &fakeStore{summary: etcd.Summary{HasObjects: true, Revision: 5}}
		host := fake.NewSimpleClientset()
		i, _ := server(store, host, "new")
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { defer close(ended); i.Run(ctx, func(ctx context.Context) { <-ctx.Done() }) }()
		configMaps := host.CoreV1().ConfigMaps("fieldplane-system")
		check := func() {
			t.Helper()
			record, err := configMaps.Get(ctx, InstallationRecord, metav1.GetOptions{})
			store, _ := store.Summary(ctx)
			if assert.NoError(t, err) {
				assert.Equal(t, "new-1", record.Data["id"])
				assert.Equal(t, fmt.Sprint(store.Revision), record.Data["revision"])
			}
		}
		pass(time.Second)
		check()
		before := store.summary.Revision
		host.ClearActions()
		pass(time.Hour)
		assert.Equal(t, before, store.summary.Revision, "a plant at rest stores no revision")
		assert.Empty(t, writes(host))

		i.objectsChanged.Store(true)
		store.change(func(s *fakeStore) { s.full = true })
		pass(time.Minute)
		store.change(func(s *fakeStore) { s.full = false })
		pass(time.Minute)
		check()
		assert.Greater(t, store.summary.Revision, before, "a copy from before the change is indistinguishable from the store")
		assert.NoError(t, configMaps.Delete(ctx, InstallationRecord, metav1.DeleteOptions{}))
		pass(time.Minute)
		check()
		stop()
		<-ended
	})
}

// Two replicas start with an empty etcd. Their requests run in random order.
//
// Req: S-01
func TestSimultaneousStartsAgreeOnID(t *testing.T) {
	for range 50 {
		synctest.Test(t, func(t *testing.T) {
			store := &fakeStore{}
			host := fake.NewSimpleClientset()
			var started sync.WaitGroup
			replicas := make([]*Installation, 3)
			for n := range replicas {
				replicas[n], _ = server(store, host, fmt.Sprint("replica", n))
				started.Go(func() { replicas[n].recognize(t.Context()) })
			}
			started.Wait()
			record, err := host.CoreV1().ConfigMaps("fieldplane-system").Get(t.Context(), InstallationRecord, metav1.GetOptions{})
			require.NoError(t, err)
			for _, replica := range replicas {
				id, err := replica.ID(t.Context())
				require.NoError(t, err)
				assert.Equal(t, record.Data["id"], id)
			}
		})
	}
}

// Req: S-01
func TestFullStoreIsRecognized(t *testing.T) {
	store := &fakeStore{summary: etcd.Summary{Identity: etcd.Identity{ID: "a"}, HasObjects: true, Revision: 9}, full: true}
	i, _ := server(store, fake.NewSimpleClientset(recordOf("a", "9")), "new")
	assert.NoError(t, i.compare(t.Context(), atStart), "full store")
}

// Req: S-01
func TestServerWaitsForHostCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, resource := range []string{"pods", "configmaps"} {
			store := &fakeStore{}
			host := fake.NewSimpleClientset(recordOf("a", "7"))
			down := true
			host.PrependReactor("*", resource, func(clienttesting.Action) (bool, runtime.Object, error) {
				return down, nil, apierrors.NewServiceUnavailable("down")
			})
			i, _ := server(store, host, "new")
			ctx, stop := context.WithTimeout(t.Context(), time.Minute)
			assert.False(t, i.recognize(ctx), "without %s a new installation was started", resource)
			assert.Empty(t, store.summary.Identity.ID, "without %s a new installation was started", resource)
			stop()
		}
	})
}

// Req: S-01
func TestClaimRestartsOnlyPodsOfReplacedInstallation(t *testing.T) {
	store := &fakeStore{summary: etcd.Summary{Identity: etcd.Identity{ID: "a"}, HasObjects: true, Revision: 5}}
	stranger := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "site", Name: "stranger"}}
	budget := func(name, installation string) *policyv1.PodDisruptionBudget {
		return &policyv1.PodDisruptionBudget{ObjectMeta: labelled(name, installation, podspec.Unit).ObjectMeta}
	}
	host := fake.NewSimpleClientset(recordOf("b", "7"), stranger, budget("own", "a"), budget("replaced", "b"),
		labelled("without-id", "", podspec.Unit), labelled("own", "a", podspec.Network), labelled("replaced", "b", podspec.Controller))
	i, _ := server(store, host, "new", "b")
	require.NoError(t, i.compare(t.Context(), atStart))
	assert.Equal(t, 1, store.marks, "the store has no restore mark, so its Units would continue")
	require.NoError(t, i.Claim(t.Context()))
	for name, want := range map[string]struct {
		id     string
		remade bool
	}{"without-id": {"", false}, "own": {"a", false}, "replaced": {"a", true}, "stranger": {"", true}} {
		pod, err := host.CoreV1().Pods("site").Get(t.Context(), name, metav1.GetOptions{})
		require.NoError(t, err)
		assert.Equal(t, want.id, pod.Labels[podspec.InstallationLabel], name)
		assert.Equal(t, want.remade, pod.Annotations[podspec.SpecHashAnnotation] == "", name)
	}
	// The controller does not see those of other installations, so it would never delete them.
	if budgets, err := host.PolicyV1().PodDisruptionBudgets("site").List(t.Context(), metav1.ListOptions{}); err != nil {
		t.Error(err)
	} else if len(budgets.Items) != 1 || budgets.Items[0].Name != "own" {
		t.Errorf("want only the PodDisruptionBudget of installation a, have %v", budgets.Items)
	}
	assert.Empty(t, store.summary.Identity.Replaced, "the replacement is not complete")
}

// Req: S-01
func TestAPIReturns503UntilStoreIsRecognized(t *testing.T) {
	i, _ := server(&fakeStore{}, fake.NewSimpleClientset(recordOf("a", "7")), "new")
	handler := i.guard(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) }),
		serializer.NewCodecFactory(NewScheme()))
	ask := func(path, name string) (int, string) {
		r := httptest.NewRequest(http.MethodGet, path, nil)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r.WithContext(request.WithUser(r.Context(), &user.DefaultInfo{Name: name})))
		return w.Code, w.Body.String()
	}
	require.Error(t, i.compare(t.Context(), atStart), "an empty store was recognized")
	for _, tc := range []struct {
		path, user string
		want       int
	}{
		{"/apis", "ada", http.StatusServiceUnavailable},
		{"/apis/physical.fieldplane.dev/v1alpha1", "system:kube-aggregator", http.StatusServiceUnavailable},
		{"/apis/physical.fieldplane.dev/v1alpha1/units", "ada", http.StatusServiceUnavailable},
		{"/apis/physical.fieldplane.dev/v1alpha1/units", LoopbackUser, http.StatusOK},
		{"/livez", "system:anonymous", http.StatusOK},
		{"/metrics", "ada", http.StatusOK},
	} {
		code, body := ask(tc.path, tc.user)
		assert.Equal(t, tc.want, code, "%s for %s", tc.path, tc.user)
		if code != http.StatusOK {
			assert.Contains(t, body, "--replace-installation=a", "%s for %s", tc.path, tc.user)
		}
	}
}
