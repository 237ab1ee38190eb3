package channels

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalfake "github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/corefake"
)

func module(edits ...func(*physical.IOModule)) *physical.IOModule {
	m := &physical.IOModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "mixer", UID: "u-1"},
		Spec:       physical.IOModuleSpec{Protocol: physical.ProtocolOPCUA},
		Status:     physical.IOModuleStatus{State: physical.ModuleOnline, ProbePodName: "network-io-probe"},
	}
	for _, edit := range edits {
		edit(m)
	}
	return m
}

func pod(edits ...func(*corev1.Pod)) *corev1.Pod {
	p := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "network-io-probe"},
		Status:     corev1.PodStatus{Phase: corev1.PodRunning, PodIP: "192.0.2.9"},
	}
	for _, edit := range edits {
		edit(p)
	}
	return p
}

// Req: P-06, P-12
func TestPageComesFromProbeOfModule(t *testing.T) {
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	var asked []any
	reader := NewReader(corefake.New(pod()).CoreV1(), nil, plantconfig.NewIndex(),
		func(_ context.Context, namespace, address, uid string, query probeapi.ChannelQuery) (*probeapi.ChannelPage, error) {
			asked = []any{namespace, address, uid, query}
			return &probeapi.ChannelPage{
				DiscoveredAt: at, Truncated: true, Continue: "next", Remaining: 5,
				Items: []driver.ChannelInfo{
					{
						Name:     "Plant/Speed",
						Address:  "nsu=urn:x;s=Speed",
						DataType: driver.Float64,
						Count:    1,
						Access:   driver.AccessReadWrite,
						Unit:     "1/min",
						Range:    &driver.Range{Low: 0, High: 3000},
					},
					{
						Name:     "declared",
						Address:  "holding:1",
						Declared: true,
						Problem:  driver.ReasonConfigurationError,
						Message:  "no such register",
					},
					{Name: "one too many"},
				},
			}, nil
		})

	page, err := reader.Page(t.Context(), module(), probeapi.ChannelQuery{Limit: 2, Continue: "token"})
	require.NoError(t, err)
	want := []any{"site-a", "192.0.2.9:9443", "u-1", probeapi.ChannelQuery{Limit: 2, Continue: "token"}}
	assert.Equal(t, want, asked)
	require.Len(t, page.Items, 2)
	require.Equal(t, "next", page.Continue)
	require.NotNil(t, page.RemainingItemCount)
	require.EqualValues(t, 5, *page.RemainingItemCount)
	require.True(t, page.Truncated)
	require.True(t, page.DiscoveredAt.Time.Equal(at), page)
	speed := page.Items[0]
	refused := page.Items[1]
	assert.Equal(t, "nsu=urn:x;s=Speed", speed.Address)
	assert.Equal(t, physical.DataTypeFloat64, speed.DataType)
	assert.Equal(t, physical.AccessReadWrite, speed.Access)
	assert.Equal(t, "1/min", speed.EngineeringUnit)
	require.NotNil(t, speed.Range)
	assert.Equal(t, 3000.0, *speed.Range.High)
	assert.EqualValues(t, 1, speed.Count)
	assert.Equal(t, physical.ChannelFromDevice, speed.Source)
	assert.Equal(t, physical.ChannelFromModule, refused.Source)
	assert.Equal(t, "ConfigurationError", refused.Problem)
	assert.Equal(t, "no such register", refused.Message)
}

// Req: P-06, P-07, A-04
func TestPageErrorsOfUnavailableProbes(t *testing.T) {
	probeError := func(reason wire.ErrorReason, message string) error {
		return &wire.Error{Reason: reason, Message: message}
	}
	unavailable := apierrors.IsServiceUnavailable
	for _, test := range []struct {
		name     string
		module   *physical.IOModule
		pods     []runtime.Object
		response error
		matches  func(error) bool
		text     string
	}{
		{name: "no probe", module: module(func(m *physical.IOModule) {
			m.Status = physical.IOModuleStatus{State: physical.ModuleUnknown, Reason: "ProbeUnavailable", Message: "the pod is pending"}
		}), matches: unavailable, text: "Unknown (ProbeUnavailable): the pod is pending"},
		{name: "no pod", module: module(), matches: unavailable, text: "network-io-probe, no longer exists"},
		{
			name:    "pending pod",
			module:  module(),
			pods:    []runtime.Object{pod(func(p *corev1.Pod) { p.Status.Phase = corev1.PodPending })},
			matches: unavailable,
			text:    "is not running",
		},
		{
			name:    "pod without address",
			module:  module(),
			pods:    []runtime.Object{pod(func(p *corev1.Pod) { p.Status.PodIP = "" })},
			matches: unavailable,
			text:    "is not running",
		},
		{
			name:     "module is unknown to the probe",
			module:   module(),
			pods:     []runtime.Object{pod()},
			response: probeError(wire.ErrorNotFound, "no such module"),
			matches:  unavailable,
			text:     "no such module",
		},
		{
			name:     "not discovered",
			module:   module(),
			pods:     []runtime.Object{pod()},
			response: probeError(wire.ErrorNotDiscovered, "Timeout: browsing"),
			matches:  unavailable,
			text:     "Timeout: browsing",
		},
		{
			name:     "discovered again",
			module:   module(),
			pods:     []runtime.Object{pod()},
			response: probeError(wire.ErrorExpired, "x"),
			matches:  apierrors.IsResourceExpired,
			text:     "without continue",
		},
		{
			name:     "invalid token",
			module:   module(),
			pods:     []runtime.Object{pod()},
			response: probeError(wire.ErrorInvalid, "continue is not ours"),
			matches:  apierrors.IsBadRequest,
			text:     "continue is not ours",
		},
		{
			name:     "silent probe",
			module:   module(),
			pods:     []runtime.Object{pod()},
			response: context.DeadlineExceeded,
			matches:  apierrors.IsTimeout,
			text:     "in time",
		},
		{
			name:     "probe of another namespace",
			module:   module(),
			pods:     []runtime.Object{pod()},
			response: errors.New("x509: bad"),
			matches:  unavailable,
			text:     "x509: bad",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			reader := NewReader(corefake.New(test.pods...).CoreV1(), nil, plantconfig.NewIndex(),
				func(context.Context, string, string, string, probeapi.ChannelQuery) (*probeapi.ChannelPage, error) {
					assert.Error(t, test.response, "have a request to a probe, want none")
					return nil, test.response
				})
			_, err := reader.Page(t.Context(), test.module, probeapi.ChannelQuery{Limit: 10})
			require.True(t, test.matches(err), err)
			assert.ErrorContains(t, err, test.text)
		})
	}
}

// Req: P-05, P-06
func TestSimulationHasDeclaredChannels(t *testing.T) {
	simulated := module(func(m *physical.IOModule) {
		m.Spec.Protocol = physical.ProtocolSimulation
		m.Status.ProbePodName = ""
		m.Spec.Channels = []physical.Channel{{Name: "a"}, {Name: "b"}, {Name: "c"}}
	})
	reader := NewReader(corefake.New().CoreV1(), nil, plantconfig.NewIndex(), nil)
	var names []string
	token := ""
	for range 3 {
		page, err := reader.Page(t.Context(), simulated, probeapi.ChannelQuery{Limit: 2, Continue: token})
		require.NoError(t, err)
		for _, c := range page.Items {
			names = append(names, c.Name)
		}
		if token = page.Continue; token == "" {
			break
		}
		assert.EqualValues(t, 1, *page.RemainingItemCount)
	}
	assert.Equal(t, "abc", strings.Join(names, ""))
	assert.Empty(t, token)
	for _, bad := range []string{"x", "declared-4", "declared--1", "declared-"} {
		_, err := reader.Page(t.Context(), simulated, probeapi.ChannelQuery{Limit: 2, Continue: bad})
		assert.True(t, apierrors.IsBadRequest(err), "%q: %v", bad, err)
	}
}

// Req: F-07, P-12
func TestPageHasValuesOfProbe(t *testing.T) {
	reader := NewReader(corefake.New(pod()).CoreV1(), nil, plantconfig.NewIndex(),
		func(_ context.Context, _, _, _ string, query probeapi.ChannelQuery) (*probeapi.ChannelPage, error) {
			assert.True(t, query.Values, "want values of P*")
			assert.Equal(t, "P*", query.Filter)
			return &probeapi.ChannelPage{
				Items: []driver.ChannelInfo{{Name: "state"}, {Name: "level"}, {Name: "old probe"}},
				Values: []reading.Result{
					{Value: new("1\x1b[2J"), Text: "Running", Status: 0x40900000},
					{Status: driver.StatusBadNoData, Message: "the device has no value"},
				},
			}, nil
		})
	page, err := reader.Page(t.Context(), module(), probeapi.ChannelQuery{Limit: 10, Values: true, Filter: "P*"})
	require.NoError(t, err)
	state := page.Items[0]
	level := page.Items[1]
	old := page.Items[2]
	assert.Equal(t, "1\uFFFD[2J", *state.Value)
	assert.Equal(t, "Running", state.Text)
	assert.Equal(t, physical.QualityUncertain, state.Quality)
	assert.Equal(t, "Uncertain_LastUsableValue", state.Status)
	assert.Nil(t, level.Value)
	assert.Equal(t, physical.QualityBad, level.Quality)
	assert.Equal(t, "Bad_NoData", level.Status)
	assert.Equal(t, "the device has no value", level.Message)
	assert.Nil(t, old.Value)
	assert.Empty(t, old.Quality)
}

// Req: F-07, P-05
func TestSimulationHasValues(t *testing.T) {
	simulated := module(func(m *physical.IOModule) {
		m.Spec.Protocol = physical.ProtocolSimulation
		m.Status.ProbePodName = ""
		m.Spec.Channels = []physical.Channel{
			{Name: "speed", Address: "a", DataType: physical.DataTypeInt16, Scaling: &physical.Scaling{Factor: new(0.001)}},
			{Name: "valve", Address: "b"},
		}
	})
	simulated.Spec.ProfileRef = &physical.DeviceProfileReference{Name: "pump"}
	profiles := physicalfake.NewSimpleClientset(&physical.DeviceProfile{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "pump"},
		Spec: physical.DeviceProfileSpec{
			Protocol: physical.ProtocolSimulation, Channels: []physical.Channel{{Name: "spare", Address: "c"}},
		},
	})
	reader := NewReader(corefake.New().CoreV1(), profiles.PhysicalV1alpha1(), plantconfig.NewIndex(), nil)
	page, err := reader.Page(t.Context(), simulated, probeapi.ChannelQuery{Limit: 1, Values: true, Filter: "sp*d"})
	require.NoError(t, err)
	require.Len(t, page.Items, 1)
	value, err := strconv.ParseFloat(*page.Items[0].Value, 64)
	require.NoError(t, err)
	require.GreaterOrEqual(t, value, 0.0)
	assert.LessOrEqual(t, value, 0.1)
	assert.Equal(t, physical.QualityGood, page.Items[0].Quality)
	page, err = reader.Page(t.Context(), simulated, probeapi.ChannelQuery{Limit: 1, Filter: "sp*"})
	require.NoError(t, err)
	require.Len(t, page.Items, 1)
	require.Equal(t, "spare", page.Items[0].Name)
	require.Equal(t, physical.ChannelFromProfile, page.Items[0].Source)
	require.Nil(t, page.Items[0].Value)
	require.EqualValues(t, 1, *page.RemainingItemCount)
	page, err = reader.Page(t.Context(), simulated, probeapi.ChannelQuery{Limit: 1, Filter: "sp*", Continue: page.Continue})
	require.NoError(t, err)
	require.Len(t, page.Items, 1)
	assert.Equal(t, "speed", page.Items[0].Name)
	assert.Empty(t, page.Continue)
	page, err = reader.Page(t.Context(), simulated, probeapi.ChannelQuery{Limit: 1, Filter: "b"})
	require.NoError(t, err)
	require.Len(t, page.Items, 1)
	assert.Equal(t, "valve", page.Items[0].Name, "by address")
}

// Req: A-12, F-09
func TestQuirksOfProbeAreLimited(t *testing.T) {
	reader := NewReader(corefake.New(pod()).CoreV1(), nil, plantconfig.NewIndex(),
		func(context.Context, string, string, string, probeapi.ChannelQuery) (*probeapi.ChannelPage, error) {
			found := quirk.Finding{Evidence: "requests\x1b are lost", Remedy: strings.Repeat("r", 1<<20)}
			return &probeapi.ChannelPage{Quirks: slices.Repeat([]quirk.Finding{found}, 1000)}, nil
		})
	page, err := reader.Page(t.Context(), module(), probeapi.ChannelQuery{Quirks: true})
	require.NoError(t, err)
	require.Len(t, page.Quirks, maxQuirks)
	assert.Equal(t, physical.DeviceQuirk{Evidence: "requests\uFFFD are lost", Remedy: strings.Repeat("r", 1021) + "…"}, page.Quirks[0])
}

func TestDeclaredChannelsHaveTheirDescriptions(t *testing.T) {
	m := module()
	m.Spec.ProfileRef = &physical.DeviceProfileReference{Name: "pump"}
	m.Spec.Channels = []physical.Channel{{Name: "own", Description: "of the module"}}
	profiles := physicalfake.NewSimpleClientset(&physical.DeviceProfile{
		ObjectMeta: metav1.ObjectMeta{Namespace: m.Namespace, Name: "pump"},
		Spec: physical.DeviceProfileSpec{
			Protocol: m.Spec.Protocol, Channels: []physical.Channel{{Name: "shared", Description: "of the profile"}},
		},
	})
	reader := NewReader(corefake.New(pod()).CoreV1(), profiles.PhysicalV1alpha1(), plantconfig.NewIndex(),
		func(context.Context, string, string, string, probeapi.ChannelQuery) (*probeapi.ChannelPage, error) {
			items := []driver.ChannelInfo{{Name: "own", Declared: true}, {Name: "shared", Declared: true}, {Name: "own"}}
			return &probeapi.ChannelPage{Items: items}, nil
		})
	page, err := reader.Page(t.Context(), m, probeapi.ChannelQuery{Limit: 10})
	require.NoError(t, err)
	var descriptions []string
	for _, item := range page.Items {
		descriptions = append(descriptions, item.Description)
	}
	assert.Equal(t, []string{"of the module", "of the profile", ""}, descriptions)
}

// Req: F-07
func TestWholeArrayHasNoQuality(t *testing.T) {
	arrays := []driver.ChannelInfo{
		{Name: "Rejects", Address: "Rejects[0]", DeviceType: "DINT", Count: 10},
		{Name: "Forces", Address: "ns=2;i=5", DeviceType: "Float[]", Problem: driver.ReasonElementsListed, Message: "use the nodes"},
	}
	for _, result := range reading.Channels(t.Context(), clock.RealClock{}, &module().Spec, arrays, reading.Portion, nil) {
		var listed physical.ModuleChannel
		addValue(&listed, result)
		assert.Equal(t, physical.ModuleChannel{Message: result.Message}, listed)
		assert.NotEmpty(t, listed.Message)
	}
}
