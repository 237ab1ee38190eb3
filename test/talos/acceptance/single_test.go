//go:build extended

package acceptance

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/clientcmd"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/cli/machines/clusterinit"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/talos/machines"
)

const (
	// holdPause is the time between two dry runs of HOLD, and holdLimit the time for one.
	holdPause = 250 * time.Millisecond
	holdLimit = 5 * time.Second
	// heldBackTime is how long the test watches a change that must not be sent. The server sends others within two seconds.
	heldBackTime = 5 * time.Second
)

// stepsOfOneMachine returns the steps for a cluster with only one control plane, where each restart takes HOLD away. They need real Talos.
func stepsOfOneMachine(version string) []step {
	noReboot := testkit.Unless(settings.Has(machines.Reboot), "the machine cannot reboot")
	all := []step{
		{name: "init after an etcd crash", blocker: noReboot, run: (*site).initAfterCrash},
		{name: "Unit", after: "init after an etcd crash", run: (*site).startOneUnit},
		{name: "new host name", after: "Unit", run: (*site).refuseHostname},
		{name: "address of another machine", after: "Unit", run: (*site).refuseUsedAddress},
	}
	for _, c := range changes(version) {
		all = append(all, step{name: c.name, after: "Unit", run: c.try})
	}
	noAdoption := cmp.Or(noReboot, testkit.Unless(hasDocuments(version), "the machine runs a Talos before 1.14"),
		testkit.Unless(*registry == clusterinit.PlaceholderRegistry, "it needs a mirror for registry.invalid instead of -registry"))
	no115 := testkit.Unless(contractOf(version).Greater(config.TalosVersion1_14), "the machine runs a Talos before 1.15")
	const format114, format113 = "adoption in the format of 1.14", "adoption in the format of 1.13"
	return append(all,
		step{name: "restart with consent", after: "Unit", run: (*site).restartWithConsent},
		step{name: "etcd restart with consent", after: "Unit", blocker: no115, run: (*site).restartEtcdWithConsent},
		step{name: "rollback", after: "Unit", run: (*site).stopOnlyAPIServer},
		step{name: "reboot with consent", after: "Unit", run: (*site).rebootWithConsent},
		step{name: "adoption", blocker: noAdoption, run: (*site).adoptCurrentFormat},
		step{name: format114, blocker: cmp.Or(noAdoption, no115), run: adoptFormat(config.TalosVersion1_14)},
		step{name: "contract v1.15", after: format114, run: (*site).raiseContract},
		step{name: format113, blocker: noAdoption, run: adoptFormat(config.TalosVersion1_13)},
		step{name: "patches in the format of 1.13", after: format113, run: (*site).tryPreviousFormat},
		step{name: "contract v1.14", after: format113, run: (*site).raiseContract},
		step{name: "Kubernetes upgrade", after: "contract v1.14", blocker: noKubernetesUpgrade(), run: (*site).upgradeAlone},
	)
}

// initAfterCrash first gives etcd a flag that it does not know.
func (s *site) initAfterCrash(t *testing.T) {
	m := s.named[0]
	s.writeFile(t, "etcd.yaml", []byte(machines.EtcdFlag(s.contract, "snapshot-cuont", "9000")))
	flags := append(s.initFlags(t), "--control-plane-patch=etcd.yaml", "--timeout=10s")
	s.await(t, func() error {
		output := s.refused(t, initCommand, flags...)
		require.NotContains(t, output, "no such file or directory")
		if !strings.Contains(output, "etcd has failed") {
			return errors.New("init does not report the crash")
		}
		assert.Contains(t, output, "unknown flag --snapshot-cuont, exit code 2, last log: ")
		return nil
	})

	s.run(t, "talosctl gen config plant https://unused --with-secrets=plant/secrets.yaml -t talosconfig -o plant/talosconfig")
	s.erase(t, m)
	s.initWith(t, append(s.initFlags(t), "--reinstall"))
}

// erase returns a machine to maintenance mode without fieldplane.
func (s *site) erase(t *testing.T, m *machine) {
	s.run(t, talosctlOn(m)+"reset --graceful=false --reboot --wait=false --system-labels-to-wipe=STATE,EPHEMERAL")
}

func (s *site) startOneUnit(t *testing.T) {
	s.run(t, "kubectl create namespace "+storageNamespace)
	s.running = s.units[:1]
	s.startUnit(t, s.running[0], "")
}

func (s *site) refuseHostname(t *testing.T) {
	defer s.expectNoInterruption(t)()
	before := s.configVersion(t)
	rename := `{"spec": {"network": {"hostname": "line-pc"}}}`
	assert.Contains(t, s.refused(t, s.patchMachine()+" --type=merge -p", rename), "a new name is a new Node")
	const args = "extraArgs: {hostname-override: line-pc}"
	override := s.adding(t, s.inFormat("machine: {kubelet: {"+args+"}}", "KubeletConfig", args))
	assert.Contains(t, s.refused(t, s.patchMachine()+" --type=json -p", override), "hostname-override")
	s.expectConfigStays(t, before)
}

const absentUUID = "0b7e3c1a-52d4-4f6b-9a18-7c2e5d904f31"

// absentMachine has no endpoint, so the server sends it nothing.
const absentMachine = `apiVersion: talos.fieldplane.dev/v1alpha1
kind: TalosMachine
metadata: {name: ` + absentUUID + `}
spec:
  clusterRef: {name: plant}
  identity: {uuid: ` + absentUUID + `, serial: ABSENT1, macAddresses: ["c4:00:ae:00:00:01"]}
  approved: true
  role: worker
  install: {disk: /dev/sda}
  configPatches:
  - inline: "{apiVersion: v1alpha1, kind: LinkConfig, name: eth0, addresses: [{address: 192.0.2.20/24}]}"
`

func (s *site) refuseUsedAddress(t *testing.T) {
	s.writeFile(t, "absent.yaml", []byte(absentMachine))
	s.run(t, "kubectl create -f absent.yaml")
	for _, patch := range []string{
		`{apiVersion: v1alpha1, kind: Layer2VIPConfig, link: eth0, name: 192.0.2.20}`,
		`machine: {network: {interfaces: [{interface: eth0, dhcp: true, vlans: [{vlanId: 7, addresses: [192.0.2.20/24]}]}]}}`,
	} {
		assert.Contains(t, s.refused(t, s.patchMachine()+" --dry-run=server --type=json -p", s.adding(t, patch)), "has the same address")
	}
	s.run(t, "kubectl fieldplane machine withdraw "+absentUUID+" --yes")
	s.run(t, "kubectl delete -f absent.yaml")
}

// try makes a change, and compares the status with the machine. It takes back a change that waits.
func (c change) try(s *site, t *testing.T) {
	defer s.expectNoInterruption(t)()
	require.False(t, c.inEffect(s, t), "the machine has the setting already")
	before := s.configVersion(t)

	s.run(t, s.patchMachine()+" --type=json -p", s.adding(t, c.patch))
	upToDate := s.awaitUpToDate(t, s.named[0], func(reason string) bool { return reason != "Updating" })
	assert.Equal(t, upToDate.Status == metav1.ConditionTrue, c.inEffect(s, t), "whether the change is in effect")
	assert.Equal(t, c.reason, upToDate.Reason)
	if slices.Contains([]string{waitsForUnits, waitsForQuorum, waitsForReboot}, upToDate.Reason) {
		s.expectConfigStays(t, before)
	}
	if upToDate.Reason != applied {
		s.run(t, s.patchMachine()+" --type=json -p", `[{"op": "remove", "path": "/spec/configPatches/-1"}]`)
		s.awaitUpToDate(t, s.named[0], is(applied))
	}
}

func (s *site) tryPreviousFormat(t *testing.T) {
	// An adopted machine may have no list to which a patch can be added.
	if s.retry(t, "kubectl get talosmachine "+s.named[0].uuid+" -o jsonpath={.spec.configPatches}") == "" {
		s.run(t, s.patchMachine()+" --type=merge -p", `{"spec": {"configPatches": [{"inline": "machine: {certSANs: [cp-1.example]}"}]}}`)
		s.awaitUpToDate(t, s.named[0], is(applied))
	}
	for _, c := range changesInPreviousFormat() {
		t.Run(c.name, func(t *testing.T) { c.try(s, t) })
	}
}

// restartEtcdWithConsent gives the only etcd a flag. The Unit keeps running.
func (s *site) restartEtcdWithConsent(t *testing.T) {
	boots := s.bootIDs(t)
	s.applyWithConsent(t, waitsForQuorum)
	assert.Equal(t, boots, s.bootIDs(t), "the machine has rebooted")
}

// restartWithConsent applies all changes that restart the API server. The Unit keeps running.
func (s *site) restartWithConsent(t *testing.T) { s.applyWithConsent(t, waitsForUnits) }

func (s *site) applyWithConsent(t *testing.T, reason string) {
	before := s.containers(t, runtimeContainer)
	waiting := s.addChanges(t, reason)
	s.run(t, "kubectl fieldplane machine consent "+s.named[0].uuid+" --reason=acceptance --yes")
	began := time.Now()
	s.expectInEffect(t, waiting)
	t.Log("the trial is confirmed after", time.Since(began).Round(time.Second))
	assert.Equal(t, before, s.containers(t, runtimeContainer), "the runtime has restarted")
}

// stopOnlyAPIServer mistypes a flag. No correction can reach the server then, so the machine must roll back automatically.
func (s *site) stopOnlyAPIServer(t *testing.T) {
	m := s.named[0]
	boots := s.bootIDs(t)
	const args = "extraArgs: {audit-log-max-age: '30'}"
	s.run(t, s.patchMachine()+" --type=json -p", s.adding(t, s.inFormat("cluster: {apiServer: {"+args+"}}", "KubeAPIServerConfig", args)))
	s.awaitUpToDate(t, m, is(waitsForUnits))
	stop := s.watchAPIServers(t)
	s.run(t, "kubectl fieldplane machine consent "+m.uuid+" --reason=acceptance --yes")
	began := time.Now()

	s.awaitUpToDate(t, m, is(rolledBack))
	t.Log("the status shows the rollback after", time.Since(began).Round(time.Second))
	assert.NotEmpty(t, stop().hostnames, "the flag has not stopped the API server")
	assert.Equal(t, boots, s.bootIDs(t), "the machine has rebooted")
	s.retry(t, "kubectl wait --for=condition=Drifted=False talosmachine "+m.uuid)

	before := s.configVersion(t)
	s.expectConfigStays(t, before)
	s.retry(t, s.patchMachine()+" --type=json -p", `[{"op": "remove", "path": "/spec/configPatches/-1"}]`)
	s.awaitUpToDate(t, m, is(applied))
	s.expectConfigStays(t, before)
}

// rebootWithConsent applies all changes that need a reboot. The runtime cannot move, so the server holds the Unit first.
func (s *site) rebootWithConsent(t *testing.T) {
	m := s.named[0]
	u := s.running[0]
	before := s.configVersion(t)
	stop := s.expectNoInterruption(t)
	waiting := s.addChanges(t, waitsForReboot)
	s.run(t, "kubectl fieldplane machine reboot "+m.uuid+" --yes --accept-quorum-loss")
	s.expectConfigStays(t, before)
	u.expectUnchanged(t)
	stop()

	s.run(t, "kubectl fieldplane machine consent "+m.uuid+" --reason=acceptance --yes")
	s.expectInEffect(t, waiting)
	s.restartHeldUnit(t)
}

// restartHeldUnit expects that the server has held the Unit before a reboot.
func (s *site) restartHeldUnit(t *testing.T) {
	u := s.running[0]
	s.awaitUnit(t, u, "Held")
	u.expectValue(t, safeValue)
	s.drive(t, u, "restart")
}

// addChanges makes all changes that wait for the same reason, and returns them.
func (s *site) addChanges(t *testing.T, reason string) []change {
	selected := slices.DeleteFunc(changes(*talosVersion), func(c change) bool { return c.reason != reason })
	for _, c := range selected {
		s.retry(t, s.patchMachine()+" --type=json -p", s.adding(t, c.patch))
	}
	s.awaitUpToDate(t, s.named[0], is(reason))
	return selected
}

// expectInEffect checks changes as soon as the machine is reported as up to date.
func (s *site) expectInEffect(t *testing.T, selected []change) {
	s.awaitUpToDate(t, s.named[0], is(applied))
	for _, c := range selected {
		assert.True(t, c.inEffect(s, t), "%s is not in effect", c.name)
	}
}

func (s *site) patchMachine() string { return "kubectl patch talosmachine " + s.named[0].uuid }

// adding returns the JSON patch that adds a patch of Talos to a machine or a cluster.
func (s *site) adding(t *testing.T, patch string) string {
	inline, err := json.Marshal(strings.ReplaceAll(patch, thisComputer, s.local.String()))
	require.NoError(t, err)
	return fmt.Sprintf(`[{"op": "add", "path": "/spec/configPatches/-", "value": {"inline": %s}}]`, inline)
}

func is(expected string) func(string) bool {
	return func(reason string) bool { return reason == expected }
}

// awaitUpToDate returns the condition UpToDate when it describes the current spec, with an awaited reason.
func (s *site) awaitUpToDate(t *testing.T, m *machine, awaited func(reason string) bool) (upToDate metav1.Condition) {
	t.Helper()
	s.await(t, func() error {
		var reported object
		if err := s.get(t, &reported, "talosmachine "+m.uuid); err != nil {
			return err
		}
		found := meta.FindStatusCondition(reported.Status.Conditions, "UpToDate")
		if found == nil || found.ObservedGeneration != reported.Metadata.Generation {
			return errors.New("the status describes a previous spec")
		}
		if found.Message != upToDate.Message {
			t.Logf("UpToDate is %s (%s): %s", found.Status, found.Reason, found.Message)
		}
		upToDate = *found
		if !awaited(found.Reason) {
			return fmt.Errorf("UpToDate has the reason %s", found.Reason)
		}
		return nil
	})
	return upToDate
}

// configVersion returns a text that changes whenever the machine gets a configuration, also for its next boot.
func (s *site) configVersion(t *testing.T) string {
	return s.retry(t, talosctlOn(s.named[0])+"get machineconfigs -o", "jsonpath={.metadata.version}")
}

func (s *site) expectConfigStays(t *testing.T, before string) {
	t.Helper()
	time.Sleep(heldBackTime)
	assert.Equal(t, before, s.configVersion(t), "the machine has got a configuration")
}

const runtimeContainer = "unit-runtime"

// containers returns the id of the one container with each name.
func (s *site) containers(t *testing.T, names ...string) map[string]string {
	var pods corev1.PodList
	s.await(t, func() error { return s.get(t, &pods, "pods -A") })
	ids := map[string]string{}
	for _, pod := range pods.Items {
		for _, container := range pod.Status.ContainerStatuses {
			if slices.Contains(names, container.Name) {
				ids[container.Name] += container.ContainerID
			}
		}
	}
	require.Len(t, ids, len(names))
	return ids
}

// expectNoInterruption sends HOLD as a dry run until stop is called. All must be accepted, and no program that HOLD needs may restart.
func (s *site) expectNoInterruption(t *testing.T) (stop func()) {
	needed := []string{runtimeContainer, serverName, "kube-apiserver"}
	before := s.containers(t, needed...)
	access, err := clientcmd.BuildConfigFromFlags("", s.path("plant/kubeconfig"))
	require.NoError(t, err)
	access.Timeout = holdLimit
	client, err := versioned.NewForConfig(access)
	require.NoError(t, err)
	units := client.PhysicalV1alpha1().Units(namespace)
	hold := &physical.UnitCommand{Spec: physical.UnitCommandSpec{Command: physical.CommandHold}}
	dryRun := metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}

	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() {
		wait.UntilWithContext(ctx, func(ctx context.Context) {
			_, err := units.Command(context.WithoutCancel(ctx), s.running[0].name, hold, dryRun)
			assert.NoError(t, err, "HOLD at %s", time.Now().Format(time.TimeOnly))
		}, holdPause)
	})
	t.Cleanup(group.Wait)
	return func() {
		cancel()
		group.Wait()
		assert.Equal(t, before, s.containers(t, needed...), "a container has restarted")
	}
}
