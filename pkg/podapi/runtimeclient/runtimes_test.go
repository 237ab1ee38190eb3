package runtimeclient

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/corefake"
)

// fakeClient returns what a test sets.
type fakeClient struct {
	uid     string
	err     error
	events  []runtimeapi.TagEvent
	request runtimeapi.WriteRequest
}

func (s *fakeClient) Tags(context.Context, runtimeapi.TagQuery) (*runtimeapi.TagList, error) {
	return &runtimeapi.TagList{Runtime: runtimeapi.RuntimeInfo{UID: s.uid}, Tags: []runtimeapi.TagValue{{Name: "speed"}}}, s.err
}

func (s *fakeClient) WatchTags(_ context.Context, _ []string, handle func(runtimeapi.TagEvent) error) error {
	for _, event := range s.events {
		if err := handle(event); err != nil {
			return err
		}
	}
	return s.err
}

func ignore(runtimeapi.TagEvent) error { return nil }

func (s *fakeClient) WriteTags(_ context.Context, request runtimeapi.WriteRequest) (*runtimeapi.WriteResponse, error) {
	s.request = request
	if s.err != nil {
		return nil, s.err
	}
	return &runtimeapi.WriteResponse{Results: []runtimeapi.WriteResult{{Done: true}}}, nil
}

func unit(pod string) *physical.Unit {
	return &physical.Unit{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "mixer", UID: "u-1", ResourceVersion: "42"},
		Status:     physical.UnitStatus{RuntimePodName: pod},
	}
}

func pod(edits ...func(*corev1.Pod)) *corev1.Pod {
	p := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "unit-runtime-mixer"},
		Status:     corev1.PodStatus{Phase: corev1.PodRunning, PodIP: "192.0.2.9"},
	}
	for _, edit := range edits {
		edit(p)
	}
	return p
}

// Req: P-12, P-15
func TestRuntimeIsFoundThroughItsPod(t *testing.T) {
	for _, test := range []struct {
		name    string
		podName string
		pod     *corev1.Pod
		fail    error
		text    string // part of the error, or ""
	}{
		{name: "running pod", podName: "unit-runtime-mixer", pod: pod()},
		{name: "unknown pod", pod: pod(), text: "does not exist yet"},
		{name: "no pod", podName: "other", pod: pod(), text: "no longer exists"},
		{
			name:    "pod in another namespace",
			podName: "unit-runtime-mixer",
			pod:     pod(func(p *corev1.Pod) { p.Namespace = "site-b" }),
			text:    "no longer exists",
		},
		{
			name:    "pending pod",
			podName: "unit-runtime-mixer",
			pod:     pod(func(p *corev1.Pod) { p.Status.Phase = corev1.PodPending }),
			text:    "is not running",
		},
		{
			name:    "pod without address",
			podName: "unit-runtime-mixer",
			pod:     pod(func(p *corev1.Pod) { p.Status.PodIP = "" }),
			text:    "is not running",
		},
		{name: "terminating pod", podName: "unit-runtime-mixer", pod: pod(func(p *corev1.Pod) {
			p.DeletionTimestamp = &metav1.Time{}
			p.Finalizers = []string{"a"}
		}), text: "is not running"},
		{
			name:    "host cluster unavailable",
			podName: "unit-runtime-mixer",
			pod:     pod(),
			fail:    errors.New("host is away"),
			text:    "host is away",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			host := corefake.New(test.pod)
			if test.fail != nil {
				host.PrependReactor("get", "pods", func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, test.fail })
			}
			dialled := ""
			runtimes := NewRuntimes(host.CoreV1(), func(namespace, address string) TagClient {
				dialled = namespace + " " + address
				return &fakeClient{uid: "u-1"}
			})
			values, err := runtimes.Tags(t.Context(), unit(test.podName), runtimeapi.TagQuery{})
			reach := runtimes.Reach(t.Context(), unit(test.podName))
			results := runtimes.WriteTags(t.Context(), unit(test.podName), []runtimeapi.TagWrite{{
				TagKey: runtimeapi.TagKey{Name: "speed"},
			}})
			if test.text == "" {
				require.NoError(t, err)
				require.NoError(t, reach)
				assert.Len(t, values.Tags, 1)
				assert.Equal(t, "site-a 192.0.2.9:9443", dialled)
				assert.True(t, results[0].Done)
				return
			}
			for _, err := range []error{err, reach, runtimes.FollowTags(t.Context(), unit(test.podName), nil, ignore)} {
				require.True(t, apierrors.IsServiceUnavailable(err), err)
				assert.ErrorContains(t, err, test.text)
				assert.ErrorContains(t, err, "mixer")
			}
			r := results[0]
			assert.False(t, r.Done, "a write")
			assert.False(t, r.Uncertain, "a write")
			assert.Contains(t, r.Message, test.text, "a write")
			assert.Equal(t, "speed", r.Name, "a write")
			assert.Empty(t, dialled)
		})
	}
}

// Req: P-15
func TestTagsOfAnotherUnitAreRejected(t *testing.T) {
	for uid, text := range map[string]string{"": "no configuration yet", "u-0": "another Unit"} {
		runtimes := NewRuntimes(corefake.New(pod()).CoreV1(), func(string, string) TagClient {
			return &fakeClient{
				uid: uid,
				err: context.Canceled,
				events: []runtimeapi.TagEvent{
					{Type: runtimeapi.TagSnapshot, Runtime: runtimeapi.RuntimeInfo{UID: uid}},
					{Type: runtimeapi.TagChange, Runtime: runtimeapi.RuntimeInfo{UID: "u-1"}},
				},
			}
		})
		handled := 0
		err := runtimes.FollowTags(t.Context(), unit("unit-runtime-mixer"), nil, func(runtimeapi.TagEvent) error {
			handled++
			return nil
		})
		require.True(t, apierrors.IsServiceUnavailable(err), "followed: %v", err)
		assert.ErrorContains(t, err, text, "followed")
		assert.LessOrEqual(t, handled, 0, "followed")
		runtimes = NewRuntimes(corefake.New(pod()).CoreV1(), func(string, string) TagClient { return &fakeClient{uid: uid} })
		_, err = runtimes.Tags(t.Context(), unit("unit-runtime-mixer"), runtimeapi.TagQuery{})
		require.True(t, apierrors.IsServiceUnavailable(err), "read: %v", err)
		assert.ErrorContains(t, err, text, "read")
	}
}

// Req: A-06, P-15. Uncertain writes are reported as uncertain.
func TestWriteTagsReportsUncertainWrites(t *testing.T) {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	for name, test := range map[string]struct {
		err       error
		uncertain bool
		matches   func(error) bool
	}{
		"the runtime refuses":  {&wire.Error{Code: 409, Message: "held"}, false, apierrors.IsServiceUnavailable},
		"no connection":        {&wire.ConnectError{Err: errors.New("refused")}, false, apierrors.IsServiceUnavailable},
		"the connection broke": {io.ErrUnexpectedEOF, true, apierrors.IsServiceUnavailable},
		"timeout":              {context.DeadlineExceeded, true, apierrors.IsTimeout},
		"an invalid query":     {&wire.Error{Code: 400, Message: "since: too many tags"}, false, apierrors.IsBadRequest},
		"an unknown response":  {&wire.StatusError{Peer: "the runtime", Code: 502}, true, apierrors.IsServiceUnavailable},
	} {
		client := &fakeClient{uid: "u-1", err: test.err}
		runtimes := NewRuntimes(corefake.New(pod()).CoreV1(), func(string, string) TagClient { return client })
		results := runtimes.WriteTags(t.Context(), unit("unit-runtime-mixer"), []runtimeapi.TagWrite{
			{TagKey: runtimeapi.TagKey{Name: "a"}}, {TagKey: runtimeapi.TagKey{Name: "b"}},
		})
		require.Len(t, results, 2, name)
		assert.Equal(t, "b", results[1].Name, name)
		assert.Equal(t, test.uncertain, results[0].Uncertain, name)
		assert.False(t, results[0].Done, name)
		assert.NotEmpty(t, results[0].Message, name)
		assert.Equal(t, "u-1", client.request.UID, name)
		assert.EqualValues(t, 42, client.request.Revision, name)
		assert.Len(t, client.request.Writes, 2, name)
		_, err := runtimes.Tags(t.Context(), unit("unit-runtime-mixer"), runtimeapi.TagQuery{})
		assert.True(t, test.matches(err), "%s: %v", name, err)
		err = runtimes.FollowTags(t.Context(), unit("unit-runtime-mixer"), nil, ignore)
		assert.True(t, test.matches(err), "%s: %v", name, err)
	}
	gone := NewRuntimes(corefake.New(pod()).CoreV1(), func(string, string) TagClient {
		return &fakeClient{err: context.Canceled}
	})
	_, err := gone.Tags(ended, unit("unit-runtime-mixer"), runtimeapi.TagQuery{})
	assert.True(t, apierrors.IsTimeout(err), "disconnected client: have %v, want a timeout", err)
}

// Req: P-15 (the largest Unit with all devices lost)
func TestReadResponseAccepts20000LostTags(t *testing.T) {
	var list runtimeapi.TagList
	for i := range 20_000 {
		text := fmt.Sprint(i)
		list.Tags = append(list.Tags, runtimeapi.TagValue{
			ControlModule: "drive-" + strconv.Itoa(i/1024),
			Name:          "speed-" + text,
			IOModule:      "press-1",
			Address:       "nsu=urn:plant;s=Line1.Press.Speed" + text,
			Access:        "ReadWrite",
			Unit:          "1/min",
			Value:         &text,
			Status:        driver.StatusBadNoCommunication,
			SourceTime:    time.Unix(1_770_000_000, 123456789).UTC(),
			Message: "the device does not answer: dial tcp 192.0.2.1:4840: " +
				"i/o timeout, 3 times in a row, and is asked again in 250ms",
		})
	}
	encoded, err := json.Marshal(list)
	require.NoError(t, err)
	var read runtimeapi.TagList
	err = wire.ReadResponse(bytes.NewReader(encoded), 16<<20, &read)
	require.NoError(t, err, "%d of %d tags in %d bytes", len(read.Tags), len(list.Tags), len(encoded))
	assert.Len(t, read.Tags, len(list.Tags))
}

// Req: R-01
func TestWatchOfOlderRuntimeIsExplained(t *testing.T) {
	runtimes := NewRuntimes(corefake.New(pod()).CoreV1(), func(string, string) TagClient {
		return &fakeClient{err: &wire.StatusError{Code: 404}}
	})
	assert.ErrorContains(t, runtimes.FollowTags(t.Context(), unit("unit-runtime-mixer"), nil, ignore), "too old for watches")
}

// Req: R-01
func TestWatchOfFullRuntimeGets429(t *testing.T) {
	runtimes := NewRuntimes(corefake.New(pod()).CoreV1(), func(string, string) TagClient {
		return &fakeClient{err: wire.Busy("too many watches")}
	})
	err := runtimes.FollowTags(t.Context(), unit("unit-runtime-mixer"), nil, ignore)
	assert.True(t, apierrors.IsTooManyRequests(err), err)
}
