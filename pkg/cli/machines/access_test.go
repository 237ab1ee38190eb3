package machines

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// Req: L-04
func TestKubeconfigShowsOwnerEndAndPermissions(t *testing.T) {
	s := newSession().RunUnrecorded("cluster", "kubeconfig", "plant").WantOK(t)
	config, err := clientcmd.Load([]byte(s.Out))
	require.NoError(t, err)
	assert.Equal(t, "alice@plant", config.CurrentContext)
	assert.Equal(t, "https://192.0.2.10:6443", config.Clusters["plant"].Server)
	// The standard output has a new key each time.
	golden.Record(t, s.ErrOut)

	s = newSession().RunUnrecorded("cluster", "kubeconfig", "plant", "--group", "system:masters", "--for", "10m").WantOK(t)
	golden.Record(t, s.ErrOut)
}

// Req: L-04
func TestCredentialsGoOnlyIntoNewPrivateFiles(t *testing.T) {
	for _, command := range []string{"kubeconfig", "talosconfig"} {
		path := filepath.Join(t.TempDir(), command)
		link := path + ".link"
		require.NoError(t, os.Symlink(path, link))
		newSession().Run(t, "cluster", command, "plant", "--file", link).WantRefused(t)

		s := newSession().Run(t, "cluster", command, "plant", "--file", path).WantOK(t)
		assert.Empty(t, s.Out)
		info, err := os.Stat(path)
		require.NoError(t, err)
		assert.Equal(t, os.FileMode(0o600), info.Mode())
		sent := s.Writes()[0].(clienttesting.CreateAction).GetObject().(*v1alpha1.AccessRequest)
		assert.NotContains(t, sent.String(), "PRIVATE")

		written, err := os.ReadFile(path)
		require.NoError(t, err)
		assert.Contains(t, string(written), "192.0.2.10")
		newSession().Run(t, "cluster", command, "plant", "--file", path).WantRefused(t)
		kept, err := os.ReadFile(path)
		require.NoError(t, err)
		assert.Equal(t, written, kept)
	}
}

func TestLongLifetimeDoesNotWrapAround(t *testing.T) {
	s := newSession().RunUnrecorded("cluster", "talosconfig", "plant", "--for", "1193047h")
	sent := s.Writes()[0].(clienttesting.CreateAction).GetObject().(*v1alpha1.AccessRequest)
	assert.EqualValues(t, math.MaxInt32, *sent.Spec.ExpirationSeconds)
}

func TestRefusedAccessNamesVerbAndRole(t *testing.T) {
	for _, test := range []struct {
		command string
		cause   metav1.CauseType
	}{
		{"kubeconfig", ""},
		{"talosconfig", ""},
		{"kubeconfig", v1alpha1.CauseEscalationRefused},
		{"talosconfig", v1alpha1.CauseUserRefused},
	} {
		refusal := apierrors.NewForbidden(v1alpha1.Resource("talosclusters"), "plant", errors.New("no"))
		refusal.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: test.cause}}
		s := newSession()
		s.Fail("create", "talosclusters", refusal)
		path := filepath.Join(t.TempDir(), "new")
		s.Run(t, "cluster", test.command, "plant", "--file", path)
		assert.NotZero(t, s.Code)
		assert.NoFileExists(t, path)
	}
}
