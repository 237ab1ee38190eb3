//go:build extended

// Package console tests the page of the operator console in a real browser, with a plant that is not a cluster.
// test/e2e/units tests it with one.
package console

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// Req: U-02, U-05
func TestPagesAreCalmAndAccessible(t *testing.T) {
	browser.Run(t, "pages.mjs", dayShift(t).serve(t), nil)
}

// Req: U-03, U-04, U-05
func TestOperatorNeedsOnlyTheKeyboard(t *testing.T) {
	s := dayShift(t)
	browser.Run(t, "keyboard.mjs", s.serve(t), map[string]func() error{
		"cut":    func() error { s.cut.Store(true); return nil },
		"repair": func() error { s.cut.Store(false); return nil },
		"approved": func() error {
			machine, err := s.client.TalosV1alpha1().TalosMachines(namespace).Get(t.Context(), "3f1d2c4b-5a69-4788-9c0d-1e2f3a4b5c01",
				metav1.GetOptions{})
			if err != nil {
				return err
			}
			spec := machine.Spec
			verified := spec.Trust.HasMode(talos.TrustFingerprint) && spec.Trust.Fingerprint == machine.Status.Hardware.Fingerprint
			if spec.Role != talos.RoleControlPlane || !verified ||
				spec.Install.Disk != "/dev/nvme0n1" || spec.Network.Hostname != "control-1" {
				return fmt.Errorf("approved is %+v", spec)
			}
			return nil
		},
	})
}

// Req: U-03
func TestSlowCommandKeepsPage(t *testing.T) {
	s := dayShift(t)
	s.answers = make(chan struct{})
	browser.Run(t, "slow-command.mjs", s.serve(t), map[string]func() error{"answer": func() error { close(s.answers); return nil }})
}

// Req: U-02, U-03
func TestNoAddressOrErrorTakesTheConsoleDown(t *testing.T) {
	browser.Run(t, "addresses.mjs", dayShift(t).serve(t), nil)
}

// Req: U-03, R-05
func TestTypedTextStaysUntilItIsRecorded(t *testing.T) {
	browser.Run(t, "entries.mjs", dayShift(t).serve(t), nil)
}

// Req: U-03, S-13
func TestLostConnectionLeavesTrueOutcomes(t *testing.T) {
	s := dayShift(t)
	browser.Run(t, "lost-reply.mjs", s.serve(t), map[string]func() error{"commands": func() error {
		var sent []string
		for _, action := range s.client.Actions() {
			if create, ok := action.(clienttesting.CreateActionImpl); ok && action.GetSubresource() == "command" {
				sent = append(sent, string(create.Object.(*physical.UnitCommand).Spec.Command)+" "+create.Namespace+"/"+create.Name)
			}
		}
		if have := strings.Join(sent, ", "); have != "START site-a/packing, HOLD site-a/dosing, HOLD site-a/filling" {
			return fmt.Errorf("the cluster has got: %s", have)
		}
		return nil
	}})
}

// Req: S-13
func TestUnconfirmedHoldAdvisesLocalStop(t *testing.T) {
	s := dayShift(t)
	answers := make(chan struct{})
	s.client.PrependReactor("create", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
		if name := action.(clienttesting.CreateActionImpl).Name; name == "palletizer" {
			return true, nil, apierrors.NewConflict(physical.Resource("units"), name, errors.New("HOLD is not allowed in state Complete"))
		}
		<-answers
		return false, nil, nil
	})
	s.client.PrependReactor("get", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
		return action.GetSubresource() == "", unit("palletizer", physical.UnitComplete, 0), nil
	})
	browser.Run(t, "unconfirmed-hold.mjs", s.serve(t), map[string]func() error{"answer": func() error { close(answers); return nil }})
}

// Req: U-04
func TestOnlyVisibleUnitsAreDrawn(t *testing.T) {
	browser.Run(t, "thousand.mjs", thousand(t).serve(t), nil)
}

// thousand is a plant with 1,000 Units and 10,000 tags that change each second.
func thousand(t testing.TB) *site {
	s := newSite()
	for i := range 1000 {
		name := fmt.Sprintf("line-%04d", i)
		s.add(t, unit(name, physical.UnitRunning, time.Hour),
			device(name, fmt.Sprintf("10.0.%d.%d", i/250, i%250), physical.ModuleOnline, "Connected", time.Hour))
		var tags []declared
		for tag := range 10 {
			tags = append(tags, declared{name: fmt.Sprintf("value-%d", tag), value: "50.0", unit: "%", low: 0, high: 100})
		}
		s.add(t, s.equip(name, name, tags...))
	}
	return s
}
