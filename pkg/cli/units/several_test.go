package units

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// severalUnits returns a session whose Units answer HOLD as their names say.
func severalUnits() *plugintest.Session {
	unit := func(namespace, name, line string, edits ...func(*v1alpha1.Unit)) runtime.Object {
		u := plugintest.Mixer(append(edits, plugintest.InState(v1alpha1.UnitHeld))...)
		u.Namespace = namespace
		u.Name = name
		u.Labels = map[string]string{"line": line}
		return u
	}
	unsafe := plugintest.UnitCondition(v1alpha1.ConditionSafeState, "False", "NotReached", "it turns")
	s := newSession(unit("site-a", "a", "1", confirmed), unit("site-a", "b", "2", confirmed), unit("site-b", "a", "1", confirmed),
		unit("site-a", "unsafe", "2", unsafe), unit("site-b", "silent", "2"))
	return s.HandleUnits(func(command *v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) {
		switch command.Name {
		case "missing":
			return nil, apierrors.NewNotFound(v1alpha1.Resource("units"), command.Name)
		case "forbidden":
			return nil, apierrors.NewForbidden(v1alpha1.Resource("units"), command.Name, errors.New("no"))
		case "silent":
			return nil, errors.New("timeout")
		case "aborted":
			return plugintest.Done(v1alpha1.UnitAborted)(command)
		default:
			return plugintest.Done(v1alpha1.UnitHeld)(command)
		}
	}, nil, nil)
}

// Req: P-16
func TestEachHeldUnitGetsItsResult(t *testing.T) {
	for args, code := range map[string]int{
		"a b unit/a":               terminal.ExitDone,
		"-l line=1":                terminal.ExitDone,
		"-l line=1 -A":             terminal.ExitDone,
		"a unsafe --no-wait":       terminal.ExitDone,
		"--all":                    terminal.ExitUnfinished,
		"Typo missing forbidden a": terminal.ExitUnfinished,
		"missing silent -n site-b": terminal.ExitUnfinished,
		"missing aborted":          terminal.ExitUnfinished,
		"missing forbidden":        terminal.ExitFailed,
		"-l line=3":                terminal.ExitFailed,
	} {
		t.Run(args, func(t *testing.T) {
			s := severalUnits().RunUnrecorded(strings.Fields("hold " + args)...)
			// The results come in any order.
			golden.Record(t, strings.Join(slices.Sorted(strings.Lines(s.Out)), ""))
			assert.Equal(t, code, s.Code)
			assert.Equal(t, code != terminal.ExitDone, strings.Contains(s.ErrOut, StopLocally))
		})
	}
}

func TestFailedUnitsAreInTheData(t *testing.T) {
	s := severalUnits().RunUnrecorded("hold", "a", "missing", "unsafe", "-o", "jsonpath={range .items[*]}{.name}={.exitCode} {end}")
	assert.Equal(t, "a=0 missing=1 unsafe=2 ", s.Out)
}

func TestFailedPrinterGivesNoSafetyWarning(t *testing.T) {
	s := severalUnits().RunUnrecorded("hold", "a", "b", "-o", "jsonpath={.items[5]}")
	assert.NotZero(t, s.Code)
	assert.NotContains(t, s.ErrOut, StopLocally)
}

func TestUnclearSelectionSendsNothing(t *testing.T) {
	severalUnits().Run(t, "stop", "a", "--all").WantRefused(t)
	severalUnits().Run(t, "stop", "-l", "line=1", "--all").WantRefused(t)
	severalUnits().Run(t, "hold", "-l", "line=1", "-l", "line=2").WantRefused(t)
	severalUnits().Run(t, "abort", "a", "-A").WantRefused(t)
	severalUnits().Run(t, "abort", "-l", " ").WantRefused(t)
	severalUnits().Run(t, "start", "a", "b").WantRefused(t)
	severalUnits().Deny("units", apierrors.NewForbidden(v1alpha1.Resource("units"), "", errors.New("no"))).
		Run(t, "hold", "--all").WantRefused(t)
}

func TestRefusalAfterLostResponseIsUnknown(t *testing.T) {
	answer := errors.New("timeout")
	s := newSession().HandleUnits(func(*v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) { return nil, answer }, nil, nil)
	s.Steps = []func(){func() { answer = apierrors.NewUnauthorized("expired") }}
	assert.Equal(t, terminal.ExitUnfinished, s.Run(t, "hold", "a").Code)
}

// The server answers no HOLD before it has all of them, and allows no other request.
// Req: P-16
func TestNoHoldWaitsForAnother(t *testing.T) {
	const count = 200
	var waiting atomic.Int32
	allArrived, release := context.WithCancel(t.Context())
	defer release()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, http.MethodPost, r.Method, r.URL)
		_, _ = io.Copy(io.Discard, r.Body)
		defer waiting.Add(-1)
		if waiting.Add(1) == count {
			release()
		}
		select {
		case <-allArrived.Done():
		case <-r.Context().Done():
		}
		response, _ := plugintest.Done(v1alpha1.UnitHolding)(&v1alpha1.UnitCommand{})
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(response)
	}))
	defer server.Close()
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	const config = "clusters: [{name: c, cluster: {server: %q}}]\ncontexts: [{name: c, context: {cluster: c}}]\ncurrent-context: c"
	require.NoError(t, os.WriteFile(kubeconfig, fmt.Appendf(nil, config, server.URL), 0o600))
	target, err := connection.Open(connection.FlagsOf(kubeconfig), terminal.Terminal{}.Silent())
	require.NoError(t, err)
	assert.Nil(t, target.Client.PhysicalV1alpha1().RESTClient().GetRateLimiter())

	streams, _, out, _ := genericiooptions.NewTestIOStreams()
	cmd := plugintest.Root(Commands)(connection.Environment{
		Terminal: terminal.New(streams),
		Connect:  func() (frontend.Target, error) { return target, nil },
		NewID:    func() string { return "id" },
	})
	args := []string{"hold", "--no-wait"}
	for i := range count {
		args = append(args, fmt.Sprint("unit-", i))
	}
	cmd.SetArgs(args)
	require.NoError(t, cmd.Execute())
	assert.Contains(t, out.String(), fmt.Sprintf("unit-8 and %d more: Holding", count-9))
}
