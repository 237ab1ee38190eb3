package machines

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

const replaceMixer = "machine replace 4c4c --with 5d5d --install-disk /dev/sda "

func replaced(m *v1alpha1.TalosMachine) {
	plugintest.Removed(m)
	plugintest.RejectedMachine(m)
}

func replacementSession(t *testing.T, objects ...runtime.Object) *plugintest.Session {
	return newSession(append(objects, plugintest.PlantCluster())...).
		HandleRemovals(t, v1alpha1.RemovalRequestStatus{}).ThenMachine(t, replaced)
}

// Req: L-10
func TestReplacePassesSettingsToTheNewMachine(t *testing.T) {
	old := member(func(m *v1alpha1.TalosMachine) {
		m.Labels = map[string]string{"app.kubernetes.io/instance": "plant"}
		m.Spec.Role = v1alpha1.RoleControlPlane
		m.Spec.Trust = v1alpha1.NewFingerprintTrust(plugintest.OtherFingerprint)
		m.Spec.NodeLabels = map[string]string{"line": "mixing"}
		m.Spec.NodeTaints = []v1alpha1.NodeTaint{{Key: "plant", Effect: v1alpha1.TaintNoSchedule}}
		m.Spec.DiskRoles = []v1alpha1.DiskRole{{Role: "data", DiskSelector: v1alpha1.DiskSelector{Serial: "OLD"}, MinSize: "1GiB"}}
		m.Spec.ConfigPatches = []v1alpha1.ConfigPatch{
			{Inline: "machine: {env: {A: 'B4:45:06:AA:00:02', B: '00:11:22:33:44:55'}}"},
			{Inline: "machine: {install: {image: 'example.com/installer:v1.14.1'}}"},
			// An adopted machine may have its disk in a patch. The server would refuse it for the new machine.
			{Inline: "{apiVersion: v1alpha1, kind: UnattendedInstallConfig, provisioning: {diskSelector: {match: disk.rotational}}}"},
			{Inline: "machine: {install: {diskSelector: {uuid: abc}}}"},
		}
	})
	spare := plugintest.SpareMachine(func(m *v1alpha1.TalosMachine) {
		m.Labels = map[string]string{"spare": "true"}
		m.Spec.NodeLabels = map[string]string{"former": "life"}
	})
	s := replacementSession(t, old, spare)
	s.Input = "mixer-1\ny\n"
	s.Run(t, strings.Fields(replaceMixer+"--label hall=3 --link b4:45:06:aa:00:02=eno2 --disk-role data:serial=ZC1B --fingerprint "+
		plugintest.Fingerprint)...).WantOK(t)

	require.Len(t, stores(s), 3)
	assert.Equal(t, []string{"replace", "approval"}, stores(s)[1:])
	have, err := s.Client.TalosV1alpha1().TalosMachines("site-a").Get(t.Context(), spare.Name, metav1.GetOptions{})
	require.NoError(t, err)
	want := old.Spec.DeepCopy()
	want.Identity = spare.Spec.Identity
	want.Endpoint = spare.Spec.Endpoint
	want.Trust = v1alpha1.NewFingerprintTrust(plugintest.Fingerprint)
	want.NodeLabels["hall"] = "3"
	want.Network.Links[0].PermanentMAC = "b4:45:06:bb:00:01"
	want.DiskRoles[0].DiskSelector.Serial = "ZC1B"
	want.ConfigPatches = want.ConfigPatches[:2]
	want.ConfigPatches[0].Inline = "machine: {env: {A: 'b4:45:06:bb:00:02', B: '00:11:22:33:44:55'}}"
	assert.Equal(t, *want, have.Spec)
	assert.Equal(t, spare.Labels, have.Labels)
}

// Req: L-10, T-22
func TestReplaceNamesTheDiskOfEachVolume(t *testing.T) {
	document := func(kind, name, provisioning string) v1alpha1.ConfigPatch {
		return v1alpha1.ConfigPatch{
			Inline: "{apiVersion: v1alpha1, kind: " + kind + ", name: " + name + ", provisioning: {" + provisioning + "}}",
		}
	}
	naming := func(kind, name, serial string) v1alpha1.ConfigPatch {
		return document(kind, name, `diskSelector: {match: 'disk.serial == "`+serial+`"'}`)
	}
	const general = "diskSelector: {match: '!system_disk'}, maxSize: 1GiB"
	cluster := plugintest.PlantCluster()
	cluster.Spec.ConfigPatches = []v1alpha1.ConfigPatch{
		document(
			"UserVolumeConfig",
			"cache",
			general,
		),
		document("RawVolumeConfig", "new", general),
		document("SwapVolumeConfig", "off", general),
	}
	old := member(func(m *v1alpha1.TalosMachine) {
		m.Spec.DiskRoles = []v1alpha1.DiskRole{{Role: "data", DiskSelector: v1alpha1.DiskSelector{Type: v1alpha1.DiskTypeHDD}}}
		m.Spec.ConfigPatches = []v1alpha1.ConfigPatch{
			naming("UserVolumeConfig", "cache", "OLD"), document("UserVolumeConfig", "own", general),
			{Inline: "{apiVersion: v1alpha1, kind: SwapVolumeConfig, name: off, $patch: delete}"},
		}
	})
	s := newSession(old, plugintest.SpareMachine(), cluster).HandleRemovals(t, v1alpha1.RemovalRequestStatus{}).ThenMachine(t, replaced)
	const command = replaceMixer + "--confirm mixer-1 --yes "
	wantNothingStored(t, s.Run(t, strings.Fields(command)...))

	s.Run(t, strings.Fields(command+
		"--disk-role data:type=hdd --disk-role cache:/dev/sdb --disk-role new:type=nvme --disk-role own:serial=S64G")...).WantOK(t)
	have, err := s.Client.TalosV1alpha1().TalosMachines("site-a").Get(t.Context(), plugintest.SecondUUID, metav1.GetOptions{})
	require.NoError(t, err)
	assert.True(t, v1alpha1.SpecApproves(have))
	assert.Equal(t, v1alpha1.DiskSelector{Serial: "ZC1B"}, have.Spec.DiskRoles[0].DiskSelector)
	assert.Equal(t, append(old.Spec.ConfigPatches[1:],
		naming("UserVolumeConfig", "cache", "ZC1B"), naming("UserVolumeConfig", "own", "S64G"), naming("RawVolumeConfig", "new", "S64G"),
	), have.Spec.ConfigPatches)

	// A run that was interrupted before the approval keeps the chosen disks.
	replaced(old)
	spare := plugintest.SpareMachine(func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = have.Spec.ConfigPatches })
	s = newSession(old, spare, cluster)
	s.Run(t, strings.Fields(command+"--disk-role data:/dev/sdb")...).WantOK(t)
	assert.Equal(t, []string{"approval"}, stores(s))
}

// Req: L-10
func TestReplaceContinuesWhereItWas(t *testing.T) {
	for _, test := range []struct {
		name       string
		old, spare *v1alpha1.TalosMachine
		stored     []string
	}{
		{"not begun", member(), plugintest.SpareMachine(), []string{"replace", "approval"}},
		{"removal failed", member(plugintest.InOperation(v1alpha1.OperationReplace, v1alpha1.StepFailed)), plugintest.SpareMachine(),
			[]string{"replace", "approval"}},
		{"removal runs", member(plugintest.InOperation(v1alpha1.OperationReplace, v1alpha1.StepRemoving)), plugintest.SpareMachine(),
			[]string{"approval"}},
		{"removed", member(replaced), plugintest.SpareMachine(), []string{"approval"}},
		{"reset", member(plugintest.Removed), plugintest.SpareMachine(), []string{"approval"}},
		{"complete", member(replaced), plugintest.SpareMachine(plugintest.Member), nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := replacementSession(t, test.old, test.spare)
			s.NoTerminal = true
			s.Run(t, strings.Fields(replaceMixer+"--confirm mixer-1 --yes")...).WantOK(t)
			assert.Equal(t, test.stored, stores(s))
		})
	}
}

// Req: L-10
func TestReplaceChecksEverythingBeforeItRemoves(t *testing.T) {
	type edit = func(*v1alpha1.TalosMachine)
	same := func(*v1alpha1.TalosMachine) {}
	const confirmed = replaceMixer + "--confirm mixer-1 --yes "
	for name, test := range map[string]struct {
		command    string
		old, spare edit
		denied     string
	}{
		"no terminal":                 {replaceMixer + "--yes", same, same, ""},
		"no --yes":                    {replaceMixer + "--confirm mixer-1", same, same, ""},
		"another name":                {replaceMixer + "--confirm 8NL2K44 --yes", same, same, ""},
		"--yes without a new machine": {"machine replace 4c4c --yes", same, same, ""},
		"one machine twice":           {"machine replace 4c4c --with mixer-1", same, same, ""},
		"wrong order":                 {"machine replace 5d5d --with 4c4c", same, same, ""},
		"no disk":                     {"machine replace 4c4c --with 5d5d", same, same, ""},
		"no permission to approve":    {confirmed, same, same, "approve"},
		"no permission to replace":    {confirmed, same, same, "create"},
		"no permission to patch": {confirmed, func(m *v1alpha1.TalosMachine) {
			m.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine: {env: {A: b}}"}}
		}, same, "patch"},
		"new machine is a member": {confirmed, same, plugintest.Member, ""},
		"new machine is rejected": {confirmed, same, plugintest.RejectedMachine, ""},
		"another cluster":         {confirmed, same, func(m *v1alpha1.TalosMachine) { m.Spec.ClusterRef.Name = "other" }, ""},
		"no fingerprint":          {confirmed, func(m *v1alpha1.TalosMachine) { m.Spec.Role = v1alpha1.RoleControlPlane }, same, ""},
		"another fingerprint":     {confirmed + "--fingerprint " + plugintest.OtherFingerprint, same, same, ""},
		"unknown disk role":       {confirmed + "--disk-role data:type=ssd", same, same, ""},
		"path in machine.disks": {confirmed, func(m *v1alpha1.TalosMachine) {
			m.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine: {disks: [{device: /dev/sdb}]}"}}
		}, same, ""},
		"ambiguous disk": {confirmed + "--disk-role data:model=*", same, same, ""},
		"no disk for a role": {confirmed, func(m *v1alpha1.TalosMachine) {
			m.Spec.DiskRoles = []v1alpha1.DiskRole{{Role: "data", DiskSelector: v1alpha1.DiskSelector{Serial: "OLD"}}}
		}, same, ""},
		"several disks for a role": {confirmed, func(m *v1alpha1.TalosMachine) {
			m.Spec.DiskRoles = []v1alpha1.DiskRole{{Role: "data", DiskSelector: v1alpha1.DiskSelector{Model: "*"}}}
		}, same, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := replacementSession(t, member(test.old), plugintest.SpareMachine(test.spare))
			s.NoTerminal = true
			s.Denied = func(r permission) bool { return r.Verb == test.denied }
			wantNothingStored(t, s.Run(t, strings.Fields(test.command)...))
		})
	}
}

// Req: L-10
func TestReplaceApprovesOnlyAfterTheRemoval(t *testing.T) {
	s := replacementSession(t, member(), plugintest.SpareMachine())
	s.Steps = nil
	s.Run(t, strings.Fields(replaceMixer+"--confirm mixer-1 --yes --timeout 5s")...)
	assert.Equal(t, terminal.ExitUnfinished, s.Code)
	assert.Equal(t, []string{"replace"}, stores(s))

	s = replacementSession(t, member(), plugintest.SpareMachine())
	s.Input = "mixer-1\nn\n"
	s.Run(t, strings.Fields(replaceMixer)...)
	assert.Equal(t, terminal.ExitUnfinished, s.Code)
	assert.Equal(t, []string{"replace"}, stores(s))
}

// Req: L-10
func TestReplaceWithoutNewMachineOnlyRemoves(t *testing.T) {
	s := replacementSession(t, member()).Run(t, "machine", "replace", "mixer-1", "--confirm", "mixer-1").WantOK(t)
	assert.Equal(t, []string{"replace"}, stores(s))
}

// Req: L-10
func TestReplaceNamesControllersOfTheOldMachine(t *testing.T) {
	controller := func(name string, spec physical.ControllerSpec) *physical.Controller {
		return &physical.Controller{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: name}, Spec: spec}
	}
	s := replacementSession(t, member(), plugintest.SpareMachine(),
		controller("by-node", physical.ControllerSpec{NodeName: "mixer-1"}),
		controller("by-machine", physical.ControllerSpec{MachineRef: &physical.MachineReference{Name: plugintest.UUID}}),
		controller("elsewhere", physical.ControllerSpec{NodeName: "mixer-2"}))
	s.Run(t, strings.Fields(replaceMixer+"--dry-run")...).WantOK(t)
	assert.NotContains(t, s.Out, "elsewhere")
	assert.Empty(t, stores(s))

	s.Run(t, strings.Fields(replaceMixer+"--dry-run --hostname mixer-9")...).WantOK(t)
}

// Req: L-10
func TestLinksAreMappedOnlyIfThatIsClear(t *testing.T) {
	const first, second = "b4:45:06:aa:00:01", "b4:45:06:aa:00:02"
	one := member()
	two := member(func(m *v1alpha1.TalosMachine) {
		m.Spec.Network.Links = append(m.Spec.Network.Links, v1alpha1.MachineLinkConfig{PermanentMAC: second})
	})
	for _, test := range []struct {
		name string
		old  *v1alpha1.TalosMachine
		// links are the names of the new links. A leading - means no cable. The MAC address is "mac-" and the name.
		links, flags string
		want         map[string]string
	}{
		{"same names", two, "eno2 eno1", "", map[string]string{first: "mac-eno1", second: "mac-eno2"}},
		{"only cable", one, "-eno1 eth1", "", map[string]string{first: "mac-eth1"}},
		{"flags", two, "eno1 -eth1", first + "=eth1 " + second + "=mac-eno1", map[string]string{first: "mac-eth1", second: "mac-eno1"}},
		{"two cables", one, "eth0 eth1", "", nil},
		{"same name without a cable", two, "eno1 -eno2", "", nil},
		{"one link for two", two, "eno1 eno2", first + "=eno2", nil},
		{"unknown new link", one, "eno1", first + "=eth7", nil},
		{"unknown old link", one, "eno1", second + "=eno1", nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			var links []v1alpha1.MachineLink
			for text := range strings.FieldsSeq(test.links) {
				name, down := strings.CutPrefix(text, "-")
				links = append(links, v1alpha1.MachineLink{Name: name, PermanentMAC: "mac-" + name, Up: !down})
			}
			have, err := mapLinks(test.old, links, strings.Fields(test.flags))
			assert.Equal(t, test.want, have)
			require.Equal(t, test.want == nil, err != nil, err)
			if err != nil {
				golden.Record(t, err.Error())
			}
		})
	}
}

// Req: L-10
func TestHostNameMeansTheNewMachine(t *testing.T) {
	s := newSession(member(plugintest.Removed), plugintest.SpareMachine(plugintest.Member))
	s.HandleRemovals(t, v1alpha1.RemovalRequestStatus{})
	s.Run(t, "machine", "erase", "mixer-1", "--dry-run").WantOK(t)
}

// Req: L-10
func TestSerialNumberNeverMeansTheNewMachine(t *testing.T) {
	namedAfterSerial := func(m *v1alpha1.TalosMachine) { m.Spec.Network.Hostname = "7MK1J33" }
	s := newSession(member(namedAfterSerial, plugintest.Removed), plugintest.SpareMachine(plugintest.Member, namedAfterSerial))
	s.HandleRemovals(t, v1alpha1.RemovalRequestStatus{})
	wantNothingStored(t, s.RunUnrecorded("machine", "erase", "7MK1J33", "--confirm", "7MK1J33"))
}
