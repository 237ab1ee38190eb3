package channels

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	corev1 "k8s.io/api/core/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/corefake"
)

// Req: P-12 (users who can edit the namespace control the probe)
func TestProbeStringsAreShortAndPrintable(t *testing.T) {
	bad := "\x1b[2Jowned\u202e\x00" + strings.Repeat("x", 1<<20)
	var page *probeapi.ChannelPage
	var failure error
	reader := NewReader(corefake.New(pod()).CoreV1(), nil, plantconfig.NewIndex(),
		func(context.Context, string, string, string, probeapi.ChannelQuery) (*probeapi.ChannelPage, error) {
			return page, failure
		})
	page = &probeapi.ChannelPage{Items: []driver.ChannelInfo{{
		Name:       bad,
		DeviceType: bad,
		DataType:   driver.DataType(bad),
		Unit:       bad,
		Message:    bad,
		Problem:    driver.Reason(bad),
		Access:     driver.Access(bad),
		Count:      -1,
	}}}
	got, err := reader.Page(t.Context(), module(), probeapi.ChannelQuery{Limit: 10})
	require.NoError(t, err)
	c := got.Items[0]
	for _, text := range []string{c.Name, c.DeviceType, string(c.DataType), c.EngineeringUnit, c.Message, c.Problem, string(c.Access)} {
		require.LessOrEqual(t, len(text), 1024, "%.20q", text)
		assert.False(t, strings.ContainsAny(text, "\x1b\x00\u202e"), "%.20q", text)
		assert.True(t, strings.HasPrefix(text, "\uFFFD[2Jowned"), "%.20q", text)
		assert.True(t, strings.HasSuffix(text, "…"), "%.20q", text)
	}
	assert.Zero(t, c.Count)

	page = &probeapi.ChannelPage{Continue: strings.Repeat("c", 1<<20)}
	_, err = reader.Page(t.Context(), module(), probeapi.ChannelQuery{Limit: 10})
	assert.True(t, apierrors.IsServiceUnavailable(err), "a continue of a MiB: %v", err)
	for _, failure = range []error{
		errors.New(bad), &wire.Error{Reason: wire.ErrorInvalid, Message: bad}, &wire.Error{Reason: wire.ErrorNotFound, Message: bad},
	} {
		_, err := reader.Page(t.Context(), module(), probeapi.ChannelQuery{Limit: 10})
		require.Error(t, err)
		assert.NotContains(t, err.Error(), "\x1b")
		assert.LessOrEqual(t, len(err.Error()), 4096)
	}
}

// Req: P-12
func TestHangingProbeDoesNotBlockOtherNamespaces(t *testing.T) {
	hanging := make(chan struct{})
	in := func(namespace string) (*physical.IOModule, *corev1.Pod) {
		return module(func(m *physical.IOModule) { m.Namespace = namespace }), pod(func(p *corev1.Pod) { p.Namespace = namespace })
	}
	theirs, theirPod := in("site-b")
	ours, ourPod := in("site-a")
	var asked sync.WaitGroup
	reader := NewReader(corefake.New(theirPod, ourPod).CoreV1(), nil, plantconfig.NewIndex(),
		func(_ context.Context, namespace, _, _ string, _ probeapi.ChannelQuery) (*probeapi.ChannelPage, error) {
			if namespace == "site-b" {
				asked.Done()
				<-hanging
			}
			return &probeapi.ChannelPage{}, nil
		})
	var running sync.WaitGroup
	asked.Add(maxNamespaceReads)
	for range maxNamespaceReads {
		running.Go(func() {
			_, err := reader.Page(context.Background(), theirs, probeapi.ChannelQuery{Limit: 10})
			assert.NoError(t, err)
		})
	}
	asked.Wait()
	_, err := reader.Page(t.Context(), theirs, probeapi.ChannelQuery{Limit: 10})
	assert.True(t, apierrors.IsTooManyRequests(err), "another request of the same namespace: have %v, want TooManyRequests", err)
	_, err = reader.Page(t.Context(), ours, probeapi.ChannelQuery{Limit: 10})
	assert.NoError(t, err, "another namespace")
	close(hanging)
	running.Wait()
	asked.Add(1)
	_, err = reader.Page(t.Context(), theirs, probeapi.ChannelQuery{Limit: 10})
	assert.NoError(t, err, "after the requests ended")
	assert.Empty(t, reader.limiter.byNamespace, "want 0 and 0")
	assert.Zero(t, reader.limiter.total)
}
