package unit

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/klog/v2"
	"k8s.io/klog/v2/ktesting"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// wantLog checks the lines that requests of the user ada log at the default verbosity.
func wantLog(t *testing.T, requests func(context.Context), want ...string) {
	t.Helper()
	logger := ktesting.NewLogger(t, ktesting.NewConfig(ktesting.BufferLogs(true), ktesting.Verbosity(0)))
	requests(klog.NewContext(as("ada"), logger))
	log := logger.GetSink().(ktesting.Underlier).GetBuffer().String()
	assert.Equal(t, len(want), strings.Count(log, `unit="site-a/mixer"`))
	for _, text := range want {
		assert.Contains(t, log, text)
	}
}

func TestEachCommandIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &memory{unit: in(physical.UnitIdle)}
		commands := &Command{units: store, status: store, clock: clock.RealClock{}}
		post := func(name physical.UnitCommandName, dryRun ...string) func(context.Context) {
			return func(ctx context.Context) {
				command := send(physical.UnitCommandSpec{Command: name, Reason: "leak"})
				_, _ = commands.Create(ctx, "mixer", command, admitted, &metav1.CreateOptions{DryRun: dryRun})
			}
		}
		wantLog(t, post(physical.CommandHold), "send STOP to stop the equipment")
		wantLog(t, post("JUMP"), `user="ada" reason="leak" outcome="Refused"`)
		wantLog(t, post(physical.CommandStop), `user="ada" reason="leak" outcome="Accepted"`)
		wantLog(t, post(physical.CommandAbort, metav1.DryRunAll))
		wantLog(t, post(physical.CommandAbort), `outcome="Superseded"`, `command="ABORT"`)
	})
}

func TestEachWriteIsLogged(t *testing.T) {
	tags, _ := serve(in(physical.UnitRunning), &runtimes{})
	write := func(request *physical.UnitTags, dryRun ...string) func(context.Context) {
		return func(ctx context.Context) {
			admit := func(context.Context, runtime.Object, runtime.Object) error { return nil }
			_, _, _ = tags.Update(ctx, "mixer", rest.DefaultUpdatedObjectInfo(request), nil, admit, false,
				&metav1.UpdateOptions{DryRun: dryRun})
		}
	}
	for i := range maxWrites + 3 {
		value := strconv.Itoa(i)
		wantLog(t, write(writing("drive/speed", value)), `tag="drive/speed" value="`+value+`" user="ada" reason="trial" outcome="Done"`)
	}
	wantLog(t, write(writing("drive/speed", "1", "drive/level", "2")), `value="1" user="ada" reason="trial" outcome="Refused"`, "read-only")
	wantLog(t, write(writing("drive/speed", "1"), metav1.DryRunAll))
}
