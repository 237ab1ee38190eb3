package cli

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

const fluxUser = "system:serviceaccount:flux-system:kustomize-controller"

// overriddenSite has the Unit mixer and the IOModule plc, with overrides of all types.
func overriddenSite() *plugintest.Session {
	module := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "plc"}}
	plugintest.OutOfService(module)
	return newSession(module, plugintest.Mixer(plugintest.WithLogic, plugintest.Overfilled, plugintest.Bypassed(time.Hour),
		plugintest.Unlocked("bob\x1b", time.Minute), plugintest.Unlocked(fluxUser, time.Minute)))
}

// Req: A-13, E-01
func TestOverrideCommandsSendOneRequest(t *testing.T) {
	for _, test := range []struct {
		command, object string
		kind            physical.OverrideType
		subject         string
	}{
		{"bypass mixer overfill", "units/mixer", physical.OverrideBypass, "overfill"},
		{"device out-of-service iomodule/plc", "iomodules/plc", physical.OverrideOutOfService, ""},
		{"unlock unit/mixer", "units/mixer", physical.OverrideUnlock, ""},
		{"unlock mixer --editor eve", "units/mixer", physical.OverrideUnlock, "eve"},
		{"unlock mixer --serviceaccount flux-system:kustomize-controller", "units/mixer", physical.OverrideUnlock, fluxUser},
	} {
		send := func(flags ...string) physical.OverrideRequestSpec {
			s := overriddenSite().Run(t, append(strings.Fields(test.command), flags...)...).WantOK(t)
			require.Len(t, s.Writes(), 1)
			create := s.Writes()[0].(clienttesting.CreateActionImpl)
			assert.Equal(t, test.object+"/override", create.Resource.Resource+"/"+create.Name+"/"+create.Subresource)
			return create.Object.(*physical.OverrideRequest).Spec
		}
		assert.Equal(t, physical.OverrideRequestSpec{
			Type: test.kind, Subject: test.subject, Reason: "repair", Duration: &metav1.Duration{Duration: 2 * time.Hour},
		}, send("--for", "2h", "--reason", " repair "))
		assert.Equal(t, physical.OverrideRequestSpec{Type: test.kind, Subject: test.subject, End: true}, send("--end"))
	}
}

func TestInvalidOverrideIsNotSent(t *testing.T) {
	for _, command := range []string{
		"bypass mixer --end",
		"bypass mixer overflow --end",
		"bypass mixer overfill --reason x",
		"device out-of-service --end",
		"device out-of-service plc --reason x --for -1h",
		"device out-of-service plc --end --for 1h",
		"unlock mixer --for 1h",
		"unlock mixer eve --end",
		"unlock mixer --end --serviceaccount=",
		"unlock mixer --end --serviceaccount flux",
		"unlock mixer --end --serviceaccount " + fluxUser,
		"unlock mixer --end --serviceaccount a:b --editor eve",
	} {
		overriddenSite().Run(t, strings.Fields(command)...).WantRefused(t)
	}
}

func TestFailedOverrideIsExplained(t *testing.T) {
	tooLong := field.ErrorList{field.Invalid(field.NewPath("spec", "duration"), "200h", "must be 1s to 168h")}
	for _, test := range []struct {
		err  error
		code int
	}{
		{apierrors.NewForbidden(physical.Resource("iomodules"), "plc", errors.New("no")), terminal.ExitFailed},
		{apierrors.NewNotFound(physical.Resource("iomodules"), "plc"), terminal.ExitFailed},
		{apierrors.NewInvalid(schema.GroupKind{Kind: "OverrideRequest"}, "plc", tooLong), terminal.ExitFailed},
		{context.DeadlineExceeded, terminal.ExitUnfinished},
	} {
		s := overriddenSite().Fail("create", "iomodules", test.err)
		s.Run(t, "device", "out-of-service", "plc", "--for", "200h", "--reason", "test")
		assert.Equal(t, test.code, s.Code)
	}
}

// Req: A-13
func TestStatusListsAllTimedOverrides(t *testing.T) {
	for _, command := range []string{"status", "status -A", "status mixer"} {
		overriddenSite().Run(t, strings.Fields(command)...).WantOK(t)
	}
	s := overriddenSite()
	s.Clock.SetTime(plugintest.Now().Add(time.Hour))
	assert.NotRegexp(t, "(?i)bypass|unlock|service", s.RunUnrecorded("status").WantOK(t).Out)
}

// The device is in service.
//
// Req: A-13
func TestStatusShowsPendingStop(t *testing.T) {
	owes := func(u *physical.Unit) {
		u.Status.OutOfService = []physical.DeviceOutOfService{{Name: "pump", PendingStop: physical.PendingStopPending}}
	}
	s := newSession(plugintest.Mixer(func(u *physical.Unit) { u.Name = "filler" }),
		plugintest.Mixer(plugintest.InState(physical.UnitIdle), owes))
	for _, command := range []string{"status", "status mixer"} {
		assert.NotContains(t, s.Run(t, strings.Fields(command)...).WantOK(t).Out, "service")
	}
	assert.Regexp(t, "(?s)mixer.*stop pending for pump.*filler", s.RunUnrecorded("status").WantOK(t).Out)
}
