package apiserver

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/namespacebudget"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// Req: I-12. A flood of writes can close each streaming list, and then the controllers would never start.
func TestInformersBeginWithPlainList(t *testing.T) {
	queries := make(chan url.Values, len(resources()))
	api := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		queries <- r.URL.Query()
		<-r.Context().Done()
	}))
	t.Cleanup(api.Close)
	var server Server
	require.NoError(t, server.connectLoopback(&rest.Config{Host: api.URL}))
	server.Informers.Start(t.Context().Done())
	t.Cleanup(server.Informers.Shutdown)
	assert.NotContains(t, testkit.Receive(t, time.Minute, queries, "a request"), "watch")
}

// Req: I-15, S-01. An idle server sees no change, so it does not write the record of its installation.
func TestStoredChangesReachInstallationAndBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := fake.NewSimpleClientset()
		fullAfterOneObject := namespacebudget.Memory{Limit: 1 << 10, InUse: func() int64 { return 0 }}
		server := Server{
			Informers: informers.NewSharedInformerFactory(client, 0),
			budget:    namespacebudget.New(request.NewServerIdentity(), fullAfterOneObject, time.Now),
		}
		var installation Installation
		require.NoError(t, server.followStore(&installation))
		server.Informers.Start(t.Context().Done())
		t.Cleanup(server.Informers.Shutdown)
		changed := func() bool {
			time.Sleep(time.Hour)
			return installation.objectsChanged.Swap(false)
		}
		assert.False(t, changed(), "empty store")

		modules := client.PhysicalV1alpha1().IOModules("site")
		meter, err := modules.Create(t.Context(), newMeter(), metav1.CreateOptions{})
		require.NoError(t, err)
		assert.True(t, changed(), "creation")
		assert.Len(t, server.budget.Problems(), 1)
		assert.False(t, changed(), "idle server")

		meter.ResourceVersion = "1000"
		_, err = modules.Update(t.Context(), meter, metav1.UpdateOptions{})
		require.NoError(t, err)
		assert.True(t, changed(), "update")

		require.NoError(t, modules.Delete(t.Context(), meter.Name, metav1.DeleteOptions{}))
		assert.True(t, changed(), "deletion")
		assert.Empty(t, server.budget.Problems())
	})
}
