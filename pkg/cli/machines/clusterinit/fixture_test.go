package clusterinit

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

const (
	address   = "192.0.2.10"
	otherUUID = "6f7a1c52-3b1e-4d8f-9a60-0cc47ab01099"
)

var errKilled = errors.New("killed")

// world is one machine, its Kubernetes API and the user's directory. Time passes only in pauses.
type world struct {
	t       *testing.T
	request Request
	dir     string
	clock   *clocktesting.FakePassiveClock
	out     bytes.Buffer

	hardware maintenance.Hardware
	boots    byte
	network  *machinetest.Network
	// node is nil in maintenance mode.
	node *machinetest.Node

	// configurations are those that the machine accepted. secrets has the content of the file at each of them.
	configurations, secrets [][]byte
	bootstraps, questions   int
	applied                 []*unstructured.Unstructured
	adopted                 *adoption.Plan

	// events has what has happened. hook is called at each event. Its error becomes the result of the call.
	events []string
	hook   func(event string) error
}

func newWorld(t *testing.T) *world {
	w := &world{
		t:       t,
		dir:     filepath.Join(t.TempDir(), "plant"),
		clock:   clocktesting.NewFakePassiveClock(time.Now()),
		network: machinetest.NewNetwork(),
		hardware: maintenance.Hardware{
			UUID: "6f7a1c52-3b1e-4d8f-9a60-0cc47ab01056", Serial: "S1X7", Stage: "maintenance",
			BootMedium: machinetest.PlainMedium("v1.14.1"),
			Links: []maintenance.Link{
				{Name: "eth0", Physical: true, PermanentAddr: "b4:45:06:00:00:01", Up: true},
				{Name: "eth1", Physical: true, PermanentAddr: "b4:45:06:00:00:02"},
			},
			Disks: []maintenance.Disk{
				{DevPath: "/dev/sda", Serial: "A", Transport: "sata"},
				{DevPath: "/dev/sdb", Serial: "B", Transport: "sata"},
			},
		},
		request: Request{
			Name: "plant", Namespace: "site-a", Address: netip.MustParseAddr(address), Install: &v1alpha1.MachineInstall{Disk: "/dev/sda"},
			Hostname: "cp-1", Registry: "registry.example.com/fieldplane",
		},
	}
	w.wipe()
	return w
}

// wipe starts the machine in maintenance mode. The user reads its new fingerprint.
func (w *world) wipe() {
	w.node = nil
	w.network.Put(w.request.finalAddress().String(), nil)
	w.boots++
	w.hardware.Fingerprint = fingerprint(w.boots)
	w.request.Fingerprint = w.hardware.Fingerprint
}

func fingerprint(n byte) string {
	return base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{n}, 32))
}

func failure(class nodeerror.Class) error { return &nodeerror.Error{Class: class} }

func (w *world) event(name string) error {
	w.events = append(w.events, name)
	if w.hook == nil {
		return nil
	}
	return w.hook(name)
}

// once calls a function at the next occurrence of an event.
func (w *world) once(event string, do func() error) {
	w.hook = func(name string) error {
		if name != event {
			return nil
		}
		w.hook = nil
		return do()
	}
}

// killAt runs the command until an event.
func (w *world) killAt(event string) {
	w.once(event, func() error { panic(errKilled) })
	require.ErrorIs(w.t, w.run(), errKilled)
}

// run runs the command. A panic with errKilled ends it like kill -9: it writes nothing more.
func (w *world) run() (err error) {
	defer func() {
		if cause := recover(); cause == any(errKilled) {
			err = errKilled
		} else if cause != nil {
			panic(cause)
		}
	}()
	return Run(w.t.Context(), Options{
		Terminal: terminal.Terminal{
			IOStreams: genericiooptions.IOStreams{Out: w, ErrOut: &w.out},
			Draws:     func() bool { return false },
			Timers: frontend.Timers{
				Clock: w.clock,
				Pause: func(context.Context, time.Duration) error {
					w.clock.SetTime(w.clock.Now().Add(20 * time.Second))
					return w.event("pause")
				},
			},
		},
		Dir:     w.dir,
		Timeout: 5 * time.Minute,
		GenerateSecrets: func(string) ([]byte, error) {
			if err := w.event("generate"); err != nil {
				return nil, err
			}
			return rendertest.GenerateBundle()
		},
		DialMaintenance: w.dialMaintenance,
		Dial:            w.dial,
		Open:            func(string) (Kubernetes, error) { return w, w.event("open") },
		Review:          func(*v1alpha1.TalosMachine, *v1alpha1.MachineReview) error { return nil },
		Confirm: func(*v1alpha1.MachineReview) error {
			w.questions++
			return w.event("confirm")
		},
	}, w.request)
}

// runFails runs the command, which must fail. The error goes into the golden file of the test.
func (w *world) runFails() {
	w.t.Helper()
	err := w.run()
	require.Error(w.t, err)
	golden.Record(w.t, strings.ReplaceAll(err.Error(), w.dir, "DIR")+"\n\n")
}

func (w *world) Write(text []byte) (int, error) {
	w.out.Write(text)
	return len(text), w.event("print")
}

func (w *world) file(name string) []byte {
	content, err := os.ReadFile(filepath.Join(w.dir, name))
	require.NoError(w.t, err)
	return content
}

func (w *world) dial(ctx context.Context, target string, access machine.Access) (machine.Client, error) {
	if w.node == nil && target == w.request.Address.String() {
		return nil, failure(nodeerror.InMaintenance)
	}
	return w.network.Dial(ctx, target, access)
}

func (w *world) dialMaintenance(context.Context, string) (maintenance.Client, error) {
	if err := w.event("dial"); err != nil {
		return nil, err
	}
	if w.node != nil {
		return nil, failure(nodeerror.NotInMaintenance)
	}
	return &maintenanceSession{w: w, hardware: w.hardware}, nil
}

type maintenanceSession struct {
	w        *world
	hardware maintenance.Hardware
	verified bool
}

func (s *maintenanceSession) Fingerprint() string { return s.hardware.Fingerprint }

func (s *maintenanceSession) Close() error { return nil }

func (s *maintenanceSession) Identity(context.Context) (maintenance.Hardware, error) {
	s.verified = true
	return s.hardware, nil
}

func (s *maintenanceSession) ApplyConfiguration(
	_ context.Context, config []byte, _ maintenance.ApplyOptions,
) (maintenance.ApplyResult, error) {
	w := s.w
	assert.True(w.t, s.verified, "the identity was not read on this connection")
	if err := w.event("before apply"); err != nil {
		return maintenance.ApplyResult{}, err
	}
	w.configurations = append(w.configurations, config)
	w.secrets = append(w.secrets, w.file(secretsFile))
	secrets, err := render.ParseBundle(w.file(secretsFile))
	require.NoError(w.t, err)
	w.node = machinetest.NewNode().OfCluster(secrets).SetHardware(s.hardware)
	installed := render.ImageVersion(render.Summarize(config).InstallImage)
	w.node.SetStatus(machine.Status{Stage: machine.StageBooting, TalosVersion: installed})
	for _, op := range []machine.Op{machine.OpDial, machine.OpEtcdMembers, machine.OpBootstrap, machine.OpPull} {
		w.node.Before(op, func(context.Context, machinetest.Call) error { return w.event("before " + string(op)) })
		w.node.After(op, func(context.Context, machinetest.Call) error {
			if op == machine.OpBootstrap {
				w.bootstraps++
			}
			return w.event("after " + string(op))
		})
	}
	w.network.Put(w.request.finalAddress().String(), w.node)
	return maintenance.ApplyResult{}, w.event("after apply")
}

func (w *world) Apply(_ context.Context, object *unstructured.Unstructured) error {
	assert.NotZero(w.t, w.bootstraps)
	w.applied = append(w.applied, object)
	if kind := object.GetKind(); kind == "PersistentVolume" || kind == "Deployment" {
		return w.event("store " + kind)
	}
	return nil
}

func (w *world) ServerBlocker(context.Context) string {
	if err := w.event("ask server"); err != nil {
		return err.Error()
	}
	return ""
}

func (w *world) Adopt(_ context.Context, plan adoption.Plan) error {
	if err := w.event("before adopt"); err != nil {
		return err
	}
	w.adopted = &plan
	return w.event("after adopt")
}

func (w *world) object(kind string) *unstructured.Unstructured {
	for _, object := range slices.Backward(w.applied) {
		if object.GetKind() == kind {
			return object
		}
	}
	require.FailNow(w.t, "no object of the kind "+kind)
	return nil
}

// wantCluster checks the promises for a complete cluster.
func (w *world) wantCluster(installations int) {
	t := w.t
	require.Len(t, w.configurations, installations)
	assert.Equal(t, 1, w.bootstraps)
	for _, secrets := range w.secrets {
		assert.True(t, bytes.Equal(w.file(secretsFile), secrets), "the secrets changed")
	}
	require.NotNil(t, w.adopted)

	// The server must render the same from the objects.
	in := render.Input{Cluster: w.adopted.Cluster, Machine: w.adopted.Machines[0], Secrets: render.SecretPatches{}}
	var err error
	in.Bundle, err = render.ParseBundle(w.adopted.Secrets[0].Data[bundle.Key])
	require.NoError(t, err)
	for _, secret := range w.adopted.Secrets {
		for key, text := range secret.Data {
			in.Secrets[v1alpha1.SecretKeyReference{Name: secret.Name, Key: key}] = render.SecretPatch{Text: text}
		}
	}
	installer := render.Summarize(w.configurations[installations-1]).InstallImage
	rendered, err := render.Render(in.WithMedium(render.MediumOfInstaller(installer)))
	require.NoError(t, err)
	assert.True(t, bytes.Equal(w.configurations[installations-1], rendered), "the machine would be drifted")

	for _, name := range []string{secretsFile, recordFile, kubeconfigFile, talosconfigFile} {
		info, err := os.Stat(filepath.Join(w.dir, name))
		require.NoError(t, err)
		assert.Equal(t, os.FileMode(0o600), info.Mode(), name)
	}
	public := fmt.Sprint(w.out.String(), string(w.file(recordFile)))
	assert.Equal(t, public, render.Redact(public, in.Bundle))
}
