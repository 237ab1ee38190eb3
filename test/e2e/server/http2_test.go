//go:build extended

package server

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/retry"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req. The aggregator has one HTTP/2 connection to the server for all users: what the server does to it because of one,
// it does to all (docs: UnauthenticatedHTTP2DOSMitigation).
func TestAnonymousRequestsKeepWatchesOpen(t *testing.T) {
	ensureRunning(t)
	namespace := env.Namespace(t)
	allowAnonymousGet(t, namespace)
	admin := env.Admin(t).PhysicalV1alpha1().ControlModules(namespace)

	var open, ended sync.WaitGroup
	var dropped atomic.Int64
	finished := make(chan struct{})
	const watches = 20
	for range watches {
		watching, err := admin.Watch(t.Context(), metav1.ListOptions{})
		require.NoError(t, err)
		t.Cleanup(watching.Stop)
		open.Add(1)
		ended.Go(func() {
			sawLast := sync.OnceFunc(open.Done)
			defer sawLast()
			for event := range watching.ResultChan() {
				if module, ok := event.Object.(*physicalv1alpha1.ControlModule); ok && module.Name == "last" {
					sawLast()
				}
			}
			select {
			case <-finished:
			default:
				dropped.Add(1)
			}
		})
	}

	anonymous := rest.AnonymousClientConfig(env.Cluster.AdminConfig())
	anonymous.QPS = -1
	otherUser, err := env.Cluster.UserConfig("mallory")
	require.NoError(t, err)
	before := connections(t)
	var requests sync.WaitGroup
	var mu sync.Mutex
	answers := map[string]int{}
	for client := range 8 {
		config := rest.CopyConfig(anonymous)
		who := "anonymous"
		if client%4 == 3 {
			config = rest.CopyConfig(otherUser)
			who = "mallory"
		}
		// Each client has its own connection, like 8 different users.
		config.UserAgent = fmt.Sprintf("client-%d", client)
		clients, err := versioned.NewForConfig(config)
		require.NoError(t, err)
		for range 50 {
			requests.Go(func() {
				// The kube-apiserver closes the connections of anonymous clients, which can end their other requests without a response.
				noResponse := func(err error) bool { return !errors.As(err, new(apierrors.APIStatus)) }
				err := retry.OnError(retry.DefaultBackoff, noResponse, func() error {
					_, err := clients.PhysicalV1alpha1().ControlModules(namespace).Get(t.Context(), "none", metav1.GetOptions{})
					return err
				})
				assert.True(t, apierrors.IsForbidden(err), "%s: %v", who, err)
				mu.Lock()
				defer mu.Unlock()
				answers[who+": "+string(apierrors.ReasonForError(err))]++
			})
		}
	}
	requests.Wait()
	made := connections(t)
	maps.DeleteFunc(made, func(from string, _ bool) bool { return before[from] })
	t.Logf("400 requests took %d connections", len(made))
	// The server may close a connection after a request. The client then opens a new one.
	assert.LessOrEqual(t, len(made), 8)
	assert.Equal(t, fmt.Sprint(map[string]int{"anonymous: Forbidden": 300, "mallory: Forbidden": 100}), fmt.Sprint(answers))

	_, err = admin.Create(t.Context(), controlModule(metav1.ObjectMeta{Name: "last"}), metav1.CreateOptions{})
	require.NoError(t, err)
	allSaw := make(chan struct{})
	go func() {
		defer close(allSaw)
		open.Wait()
	}()
	testkit.Receive(t, 20*time.Second, allSaw, "the last object in all watches")
	assert.LessOrEqual(t, dropped.Load(), int64(0))
	close(finished)
}

// connections returns the client addresses of the server's connections, including those closed in the last minute.
func connections(t *testing.T) map[string]bool {
	t.Helper()
	_, port, err := net.SplitHostPort(env.Installation.Address())
	require.NoError(t, err)
	number, err := strconv.Atoi(port)
	require.NoError(t, err)
	from := map[string]bool{}
	for _, fields := range netTable(t, env.Installation.Server().Pid(), "tcp") {
		if strings.HasSuffix(fields[1], fmt.Sprintf(":%04X", number)) {
			from[fields[2]] = true
		}
	}
	return from
}

// allowAnonymousGet lets anonymous requests pass the kube-apiserver, so that our server has to refuse them.
func allowAnonymousGet(t *testing.T, namespace string) {
	t.Helper()
	roles := env.Host().RbacV1()
	name := metav1.ObjectMeta{Name: "anonymous"}
	_, err := roles.Roles(namespace).Create(t.Context(), &rbacv1.Role{ObjectMeta: name, Rules: []rbacv1.PolicyRule{{
		APIGroups: []string{physicalv1alpha1.GroupName}, Resources: []string{"controlmodules"}, Verbs: []string{"get"},
	}}}, metav1.CreateOptions{})
	require.NoError(t, err)
	_, err = roles.RoleBindings(namespace).Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: name,
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "Role", Name: name.Name},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: "system:anonymous"}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	client, err := versioned.NewForConfig(rest.AnonymousClientConfig(env.Cluster.AdminConfig()))
	require.NoError(t, err)
	harness.Within(20*time.Second).NoError(t, func() error {
		_, err := client.PhysicalV1alpha1().ControlModules(namespace).Get(t.Context(), "none", metav1.GetOptions{})
		// The kube-apiserver also refuses them, but with another reason.
		if apierrors.IsForbidden(err) && strings.Contains(err.Error(), "users who are not authenticated") {
			return nil
		}
		return fmt.Errorf("anonymous gets %v", err)
	})
}
