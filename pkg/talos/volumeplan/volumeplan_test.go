package volumeplan_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	blockpb "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/block"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/pkg/talos/internal/schematest"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/volumeplan"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

type disk = maintenance.Disk

func hdd(name, wwid string) disk {
	return disk{
		DevPath:    "/dev/" + name,
		SizeBytes:  4e12,
		Model:      "HDD",
		WWID:       wwid,
		BusPath:    "/ata/" + name,
		Transport:  "sata",
		Rotational: true,
	}
}

// hardware returns a machine with the install disk /dev/sda, and more disks. They have the links that udev makes.
func hardware(disks ...disk) maintenance.Hardware {
	install := disk{DevPath: "/dev/sda", SizeBytes: 120e9, WWID: "eui.system", BusPath: "/nvme/0", Transport: "nvme"}
	read := maintenance.Hardware{Disks: append([]disk{install}, disks...), DiskSpecs: map[string]*blockpb.DiskSpec{}}
	for _, d := range read.Disks {
		links := []string{
			"/dev/disk/by-diskseq/" + d.DevPath[len("/dev/"):],
			"/dev/disk/by-path/pci" + strings.ReplaceAll(d.BusPath, "/", "-"),
		}
		if id := cmp.Or(d.WWID, d.Serial); id != "" {
			links = append(links, "/dev/disk/by-id/wwn-"+id)
		}
		read.DiskSpecs[d.DevPath] = &blockpb.DiskSpec{
			DevPath: d.DevPath, Size: d.SizeBytes, Model: d.Model, Serial: d.Serial, Wwid: d.WWID, BusPath: d.BusPath,
			Transport: d.Transport, Rotational: d.Rotational, Symlinks: links, SectorSize: 512,
		}
	}
	return read
}

func withPartition(read maintenance.Hardware, parent, label string) maintenance.Hardware {
	read.Volumes = append(slices.Clone(read.Volumes),
		&blockpb.DiscoveredVolumeSpec{DevPath: parent + "1", ParentDevPath: parent, PartitionLabel: label, PartitionUuid: "0f-" + label})
	return read
}

func input(patches ...string) render.Input {
	in := render.Input{
		Cluster: &v1alpha1.TalosCluster{Spec: v1alpha1.TalosClusterSpec{
			ControlPlaneEndpoint: "https://192.0.2.1:6443", VersionContract: "v1.14", KubernetesVersion: "v1.36.0",
		}},
		Machine: &v1alpha1.TalosMachine{
			Spec: v1alpha1.TalosMachineSpec{Role: v1alpha1.RoleWorker, Install: &v1alpha1.MachineInstall{Disk: "/dev/sda"}},
		},
	}
	in.Cluster.Name = "plant"
	for _, patch := range patches {
		in.Cluster.Spec.ConfigPatches = append(in.Cluster.Spec.ConfigPatches, v1alpha1.ConfigPatch{Inline: patch})
	}
	return in
}

func changeOf(t *testing.T, in render.Input) volumeplan.Change {
	t.Helper()
	preview, err := render.Preview(in)
	require.NoError(t, err)
	return volumeplan.Change{Input: in, Wanted: preview.Config}
}

// documents has each kind with a selector. %q stands for the selector.
var documents = map[string]string{
	"user":   `kind: UserVolumeConfig, name: data, provisioning: {diskSelector: {match: %q}, minSize: 1GiB}`,
	"capped": `kind: UserVolumeConfig, name: data, provisioning: {diskSelector: {match: %q}, minSize: 1GiB, maxSize: 2GiB, grow: true}`,
	"disk":   `kind: UserVolumeConfig, name: data, volumeType: disk, provisioning: {diskSelector: {match: %q}}`,
	"raw":    `kind: RawVolumeConfig, name: data, provisioning: {diskSelector: {match: %q}, minSize: 1GiB}`,
	"swap":   `kind: SwapVolumeConfig, name: data, provisioning: {diskSelector: {match: %q}, minSize: 1GiB}`,
	"system": `kind: VolumeConfig, name: EPHEMERAL, provisioning: {diskSelector: {match: %q}}`,
	"raid":   `kind: RAIDArrayConfig, name: data, level: raid1, provisioning: {volumeSelector: {match: %q}}`,
	"lvm":    `kind: LVMVolumeGroupConfig, name: data, provisioning: {volumeSelector: {match: %q}}`,
}

func document(kind, selector string) string {
	return "{apiVersion: v1alpha1, " + fmt.Sprintf(documents[kind], selector) + "}"
}

// check checks a first configuration that has only these documents.
func check(read maintenance.Hardware, documents ...string) string {
	return volumeplan.Change{Input: input(documents...), Wanted: []byte(strings.Join(documents, "\n---\n"))}.Check(read)
}

// Req: T-22
func TestEachKindNeedsASelectorThatNames(t *testing.T) {
	withSerial := hdd("sdb", "naa.51")
	withSerial.Serial = "ZA01"
	one := hardware(withSerial)
	batch := hardware(hdd("sdb", "naa.50"), hdd("sdc", "naa.51"), hdd("sdd", "naa.52"))
	larger := hdd("sdc", "naa.51")
	larger.SizeBytes *= 2
	enclosure := hardware(hdd("sdb", "naa.51"), larger)
	virtual := hardware(hdd("vdb", ""))
	for _, test := range []struct {
		read     maintenance.Hardware
		selector string
		names    bool
	}{
		{one, `disk.wwid == "naa.51"`, true},
		{one, `disk.serial == "ZA01" && !system_disk`, true},
		{one, `glob("naa.51", disk.wwid)`, true},
		{one, `disk.serial in ["ZA00", "ZA01", "ZA02"]`, true},
		{one, `"/dev/disk/by-id/wwn-naa.51" in disk.symlinks`, true},
		{one, `system_disk`, true},
		{batch, `disk.wwid == "naa.51"`, true},
		{enclosure, `disk.bus_path == "/ata/sdb"`, true},
		{virtual, `disk.bus_path == "/ata/vdb"`, true},
		{virtual, `"/dev/disk/by-path/pci-ata-vdb" in disk.symlinks`, true},

		{one, `!system_disk`, false},
		{one, `true`, false},
		{one, `disk.rotational`, false},
		{one, `disk.size == 4000000000000u && disk.model == "HDD"`, false},
		{one, `disk.dev_path == "/dev/sdb"`, false},
		{one, `disk.bus_path == "/ata/sdb"`, false},
		{one, `"/dev/disk/by-path/pci-ata-sdb" in disk.symlinks`, false},
		{one, `"/dev/disk/by-diskseq/sdb" in disk.symlinks`, false},
		{one, `disk.serial.startsWith("ZA0")`, false},
		{one, `disk.serial.endsWith("A01")`, false},
		{one, `disk.symlinks.exists(link, link.startsWith("/dev/disk/by-id/wwn-naa"))`, false},
		{one, `disk.wwid != "eui.system"`, false},
		{one, `disk.wwid == "naa.51" || disk.rotational`, false},
		{one, `disk.wwid == "naa.51" || disk.transport == "nvme" && !system_disk`, false},
		{one, `disk.wwid == "naa.99"`, false},
		{one, `disk.transport == "usb"`, false},
		{one, `disk.symlinks[9] == ""`, false},
		{enclosure, `disk.wwid == "naa.51" && disk.size == 4000000000000u`, false},
		{enclosure, `"/dev/disk/by-id/wwn-naa.51" in disk.symlinks`, false},
		{virtual, `disk.serial == "" && disk.rotational`, false},
	} {
		for kind := range documents {
			problem := check(test.read, document(kind, test.selector))
			assert.Equal(t, test.names, problem == "", "%s with %s: %s", kind, test.selector, problem)
		}
	}
	for kind := range documents {
		problem := check(batch, document(kind, `disk.wwid in ["naa.50", "naa.51"]`))
		assert.Equal(t, kind == "raid" || kind == "lvm", problem == "", "%s on two disks: %s", kind, problem)
	}
}

// Req: T-22
func TestDeclaredDevicesCountAsNamed(t *testing.T) {
	read := hardware(hdd("sdb", "naa.1"), hdd("sdc", "naa.2"))
	raw := document("raw", `disk.wwid == "naa.1"`)
	array := document("raid", `disk.wwid in ["naa.1", "naa.2"]`)
	group := document("lvm", `disk.wwid == "naa.1"`)
	logical := "{apiVersion: v1alpha1, kind: LVMLogicalVolumeConfig, name: lv-1, provisioning: {volumeGroup: data, maxSize: 1GiB}}"
	const onArray = `"/dev/disk/by-id/md-name-talos:data" in disk.symlinks`
	const onLogical = `"/dev/disk/by-id/dm-name-data-lv--1" in disk.symlinks`
	assembled := hardware(hdd("sdb", "naa.1"), hdd("sdc", "naa.2"), disk{DevPath: "/dev/md127", BusPath: "/virtual"})
	assembled.DiskSpecs["/dev/md127"].Symlinks = []string{"/dev/disk/by-id/md-name-talos:data"}
	multipath := hardware(disk{DevPath: "/dev/dm-0", BusPath: "/virtual"})
	mapped := multipath.DiskSpecs["/dev/dm-0"]
	mapped.DeviceMapperName, mapped.DeviceMapperUuid, mapped.DeviceMapperKind = "mpatha", "mpath-3600a", "mpath"
	mapper := func(property, value string) string {
		return document("user", fmt.Sprintf("disk.device_mapper_%s == %q", property, value))
	}
	for name, test := range map[string]struct {
		read      maintenance.Hardware
		documents []string
		names     bool
	}{
		"future raw volume":  {read, []string{raw, document("lvm", `volume_id == "r-data"`)}, true},
		"its label":          {read, []string{raw, document("lvm", `volume.partition_label.startsWith("r-")`)}, true},
		"existing volume":    {withPartition(read, "/dev/sdb", "r-data"), []string{raw, document("lvm", `volume_id == "r-data"`)}, true},
		"undeclared volume":  {withPartition(read, "/dev/sdb", "r-data"), []string{document("lvm", `volume_id == "r-data"`)}, false},
		"volume or any disk": {read, []string{raw, document("lvm", `volume_id == "r-data" || disk.rotational`)}, false},
		"future array":       {read, []string{array, document("user", onArray)}, true},
		"existing array":     {assembled, []string{array, document("user", onArray)}, true},
		"group on an array":  {read, []string{array, document("lvm", onArray)}, true},
		"undeclared array":   {read, []string{document("user", onArray)}, false},
		"logical volume":     {read, []string{group, logical, document("user", onLogical)}, true},
		"its mapper name":    {read, []string{group, logical, mapper("name", "data-lv--1")}, true},
		"any logical volume": {read, []string{group, logical, mapper("kind", "lvm")}, false},
		"multipath's UUID":   {multipath, []string{mapper("uuid", "mpath-3600a")}, true},
		"multipath's name":   {multipath, []string{mapper("name", "mpatha")}, false},
		"any multipath":      {multipath, []string{mapper("kind", "mpath")}, false},
		"partition's label":  {withPartition(read, "/dev/sdb", "x"), []string{document("lvm", `volume.partition_label == "x"`)}, false},
		"partition's UUID":   {withPartition(read, "/dev/sdb", "x"), []string{document("lvm", `volume.partition_uuid == "0f-x"`)}, true},
	} {
		problem := check(test.read, test.documents...)
		assert.Equal(t, test.names, problem == "", "%s: %s", name, problem)
	}
}

// Req: T-22
func TestOnlyVolumesThatNeedADiskAreChecked(t *testing.T) {
	read := hardware(hdd("sdb", "naa.1"))
	general := document("user", "!system_disk")
	larger := strings.Replace(general, "1GiB", "3TB", 1)
	encrypted := strings.Replace(general, "name: data", "name: data, encryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}", 1)
	const (
		other     = "machine: {env: {A: b}}"
		limited   = "{apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {maxSize: 9GiB}}"
		directory = "{apiVersion: v1alpha1, kind: UserVolumeConfig, name: data, volumeType: directory}"
	)
	entry := func(size string) string {
		return "machine: {disks: [{device: /dev/sdb, partitions: [{mountpoint: /var/mnt/a" + size + "}]}]}"
	}
	for name, test := range map[string]struct {
		read            maintenance.Hardware
		running, wanted string
		checked         bool
	}{
		"new":                            {read, other, general, true},
		"unchanged":                      {read, general, general, false},
		"unchanged, and its disk is out": {hardware(), general, general, false},
		"other keys":                     {read, general, encrypted, false},
		"without its minimum size":       {read, larger, general, true},
		"provisioned, and resized":       {withPartition(read, "/dev/sdb", "u-data"), larger, general, false},
		"kept by an erase":               {withPartition(read, "/dev/sdb", "u-data"), "", general, false},
		"erased by the installation":     {withPartition(read, "/dev/sda", "u-data"), "", general, true},
		"another kind has the name":      {withPartition(read, "/dev/sdb", "r-data"), "", general, true},
		"whole disk":                     {withPartition(read, "/dev/sdb", "u-data"), "", document("disk", "disk.rotational"), true},
		"EPHEMERAL after an erase":       {read, "", document("system", "!system_disk"), true},
		"EPHEMERAL that exists":          {withPartition(read, "/dev/sdb", "EPHEMERAL"), "", document("system", "!system_disk"), false},
		"no selector":                    {read, "", limited, false},
		"directory":                      {read, "", directory, false},
		"new entry of machine.disks":     {read, other, entry(""), true},
		"unchanged entry":                {read, entry(""), entry(""), false},
		"resized entry":                  {read, entry(", size: 9TB"), entry(""), true},
		"entry with a by-id link":        {read, other, strings.Replace(entry(""), "sdb", "disk/by-id/wwn-naa.1", 1), false},
	} {
		change := changeOf(t, input(test.wanted))
		if test.running != "" {
			change.Running = changeOf(t, input(test.running)).Wanted
		}
		problem := change.Check(test.read)
		assert.Equal(t, test.checked, problem != "", "%s: %s", name, problem)
	}
}

var (
	printedPatch  = regexp.MustCompile(`\{apiVersion: [^{]*\{[^{]*\{match: SELECTOR\}\}\}`)
	printedChoice = regexp.MustCompile(`(?:erase: |, or )(.*?) for (/dev/\w+) \(`)
)

// Req: T-22
func TestPrintedPatchNamesTheChosenDisk(t *testing.T) {
	read := hardware(hdd("sdb", "naa.1"), hdd("sdc", `t10.ATA  it's "B"\0`))
	for _, contract := range []string{"v1.13", "v1.14"} {
		for kind := range documents {
			if contract == "v1.13" && (kind == "raid" || kind == "lvm") {
				continue // These kinds came with Talos 1.14.
			}
			t.Run(contract+" "+kind, func(t *testing.T) {
				in := input(document(kind, "disk.rotational"))
				in.Cluster.Spec.VersionContract = contract
				problem := changeOf(t, in).Check(read)
				choices := printedChoice.FindAllStringSubmatch(problem, -1)
				require.Len(t, choices, 2, problem)
				in.Machine.Spec.ConfigPatches = []v1alpha1.ConfigPatch{
					{Inline: strings.Replace(printedPatch.FindString(problem), "SELECTOR", choices[1][1], 1)},
				}
				change := changeOf(t, in)
				assert.Empty(t, change.Check(read))

				expected := input(document(kind, fmt.Sprintf("disk.wwid == %q", read.Disks[2].WWID)))
				expected.Cluster.Spec.VersionContract = contract
				want := string(changeOf(t, expected).Wanted)
				if contract == "v1.13" && kind == "capped" {
					want = strings.Replace(want, "    minSize: 1GiB\n", "", 1) // Machines already run this result of Talos's merge.
				}
				assert.Equal(t, want, string(change.Wanted), "only the selector changes")
			})
		}
	}
}

// Req: T-22
func TestDocumentedPatchNamesADisk(t *testing.T) {
	in := input(strings.Replace(document("user", "!system_disk"), "name: data", "name: cache", 1))
	patches := docs.Open(t, "../../../docs/reference/machines.md").Block("^- inline:")
	require.NoError(t, yaml.UnmarshalStrict([]byte(patches), &in.Machine.Spec.ConfigPatches))
	assert.Empty(t, changeOf(t, in).Check(hardware(hdd("sdb", "naa.1"), hdd("sdc", "naa.5000c500a1b2c3d4"))))
}

// Req: T-22
func TestEntryOfMachineDisksGetsALink(t *testing.T) {
	read := hardware(hdd("sdb", "naa.1"))
	const entry = "machine: {disks: [{device: %s, partitions: [{mountpoint: /var/mnt/a}]}]}"
	in := input(fmt.Sprintf(entry, "/dev/sdb"))
	problem := changeOf(t, in).Check(read)
	golden.Record(t, problem)
	in.Machine.Spec.ConfigPatches = []v1alpha1.ConfigPatch{
		{Inline: regexp.MustCompile(`\{machine: .*\}`).FindString(problem)},
		{Inline: fmt.Sprintf(entry, strings.TrimPrefix(printedChoice.FindStringSubmatch(problem)[1], "device: "))},
	}
	change := changeOf(t, in)
	assert.Len(t, volumeplan.List(change.Wanted), 1)
	assert.Empty(t, change.Check(read))
}

// Req: T-22
func TestEachPrintedSelectorPassesTheCheck(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	pick := func(values ...string) string { return values[random.IntN(len(values))] }
	for range 25 {
		var disks []disk
		for i := range 1 + random.IntN(4) {
			d := hdd(fmt.Sprintf("sd%c", 'b'+i), pick("", "naa.1", "naa.2", "naa._"))
			d.Serial = pick("", "", "0", "1")
			d.SizeBytes += random.Uint64N(2) * 512
			disks = append(disks, d)
		}
		read := hardware(disks...)
		choices := printedChoice.FindAllStringSubmatch(check(read, document("user", "!system_disk")), -1)
		require.Len(t, choices, len(disks))
		for _, choice := range choices {
			patch := volumeplan.List([]byte(document("user", "true")))[0].Override(choice[1])
			assert.Empty(t, check(read, patch), disks)
		}

		in := input()
		in.Machine.Spec.DiskRoles = []v1alpha1.DiskRole{{Role: "data", DiskSelector: v1alpha1.DiskSelector{Type: v1alpha1.DiskTypeHDD}}}
		choices = printedChoice.FindAllStringSubmatch(changeOf(t, in).Check(read), -1)
		require.Len(t, choices, len(disks))
		in.Machine.Spec.DiskRoles[0].DiskSelector = v1alpha1.DiskSelector{}
		require.NoError(t, yaml.UnmarshalStrict([]byte(choices[random.IntN(len(choices))][1]), &in.Machine.Spec.DiskRoles[0]))
		assert.Empty(t, changeOf(t, in).Check(read), disks)
	}
}

// Req: T-22
func TestMessagesNameCauseAndWayOut(t *testing.T) {
	ofPod := hdd("sdc", "naa.6")
	ofPod.Transport = "iscsi"
	medium := hdd("sdd", "naa.7")
	medium.InstallMedium = true
	read := hardware(hdd("sdb", "naa.1"), ofPod, medium)
	read.Disks[0].System = true
	role := func(selector v1alpha1.DiskSelector, minSize string) render.Input {
		in := input()
		in.Machine.Spec.DiskRoles = []v1alpha1.DiskRole{{Role: "data", DiskSelector: selector, MinSize: minSize}}
		return in
	}
	anyHDD := v1alpha1.DiskSelector{Type: v1alpha1.DiskTypeHDD}
	general := document("user", "!system_disk")
	const digits = "[0, 1, 2, 3, 4, 5, 6, 7, 8, 9]"
	for name, test := range map[string]struct{ running, wanted render.Input }{
		"role":                   {wanted: role(anyHDD, "")},
		"role without a match":   {wanted: role(v1alpha1.DiskSelector{WWID: "eui.system"}, "")},
		"role on a pod's volume": {wanted: role(v1alpha1.DiskSelector{WWID: "naa.6"}, "")},
		"role on the medium":     {wanted: role(v1alpha1.DiskSelector{WWID: "naa.7"}, "")},
		"role that has no disk":  {role(anyHDD, "9TB"), role(anyHDD, "")},
		"patch":                  {wanted: input(general)},
		"patch without a match":  {wanted: input(document("swap", `disk.transport == "usb"`))},
		"patch that has no disk": {input(strings.Replace(general, "1GiB", "9TB", 1)), input(general)},
		"array":                  {wanted: input(document("raid", "disk.rotational"))},
		"selector with a high cost": {wanted: input(document("user",
			digits+".all(a, "+digits+".all(b, "+digits+".all(c, "+digits+`.all(d, disk.wwid == "naa.1"))))`))},
	} {
		t.Run(name, func(t *testing.T) {
			change := changeOf(t, test.wanted)
			if test.running.Cluster != nil {
				change.Running = changeOf(t, test.running).Wanted
			}
			problem := change.Check(read)
			golden.Record(t, problem)
			choices := printedChoice.FindAllStringSubmatch(problem, -1)
			require.Len(t, choices, 1, "neither the medium nor the volume of a pod is offered")
			assert.Equal(t, "/dev/sdb", choices[0][2])
		})
	}
}

// Req: T-22
func TestMessagesHaveNothingFromASecret(t *testing.T) {
	in := input()
	ref := v1alpha1.SecretKeyReference{Name: "volumes", Key: "data"}
	in.Cluster.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{SecretRef: &ref}}
	text := strings.Replace(document("user", `disk.model != "classified"`), "name: data", "name: classified", 1)
	in.Secrets = render.SecretPatches{ref: {Text: []byte(text)}}
	change := changeOf(t, in)
	messages := []string{change.Check(hardware(hdd("sdb", "naa.1")))}
	for _, cause := range []string{"no disks matched selector for volume", "cannot reach https://classified.example"} {
		messages = append(messages, volumeplan.Failures(in, change.Wanted, map[string]string{"u-classified": cause})...)
	}
	require.Len(t, messages, 3)
	golden.Record(t, strings.Join(messages, "\n"))
	assert.NotContains(t, strings.Join(messages, "\n"), "classified")
}

// Req: T-22
func TestFailureOfEachKindIsReported(t *testing.T) {
	for id, patch := range map[string]string{
		"u-data": document("user", "true"), "r-data": document("raw", "true"), "s-data": document("swap", "true"),
		"EPHEMERAL":  document("system", "true"),
		"/dev/sdb-1": "machine: {disks: [{device: /dev/sdb, partitions: [{mountpoint: /var/mnt/a}]}]}",
	} {
		messages := volumeplan.Failures(input(patch), []byte(patch), map[string]string{id: "disk full", "u-removed": "no disk"})
		require.Len(t, messages, 1, id)
		assert.True(t, strings.HasSuffix(messages[0], ": disk full"), messages[0])
	}
}

// Req: T-22
func TestPredictionAgreesOrIsSilent(t *testing.T) {
	read := hardware(hdd("sdb", "naa.1"), hdd("sdc", "naa.2"))
	for selector, predicted := range map[string]bool{
		`!system_disk`:                                     true,
		`disk.wwid == "naa.9"`:                             true,
		`disk.wwid == "naa.1"`:                             false,
		`system_disk`:                                      false,
		`disk.sector_size == 512u`:                         false,
		`disk.device_mapper_uuid == "1"`:                   false,
		`disk.uuid == "1"`:                                 false,
		`disk.rotational || disk.uuid == "1"`:              true,
		`"/dev/disk/by-id/wwn-naa.1" in disk.symlinks`:     false,
		`disk.symlinks.exists(l, l.endsWith("wwn-naa.1"))`: false,
	} {
		for kind := range documents {
			patch := document(kind, selector)
			change := volumeplan.Change{Input: input(patch), Wanted: []byte(patch)}
			change.Machine.Status.Hardware = inventory.Describe(read)
			problem := change.Predict()[0].Problem
			require.Equal(t, predicted, problem != "", "%s with %s: %s", kind, selector, problem)
			if predicted && !strings.Contains(selector, "uuid") {
				assert.Equal(t, change.Check(read), problem)
			}
		}
	}
}

// A new property of Talos's disks must be added to the status, or to the unknown properties of Predict.
func TestPredictionKnowsEachProperty(t *testing.T) {
	assert.Equal(t, 22, (&blockpb.DiskSpec{}).ProtoReflect().Descriptor().Fields().Len())
}

// This test fails if a new release of Talos has another setting that selects a disk.
//
// Req: T-22, L-13
func TestEachSelectorOfTalosIsChecked(t *testing.T) {
	formatsNothing := []string{
		"UnattendedInstallConfig", // The approval records the install disk.
		"ExistingVolumeConfig",    // Talos only mounts it.
		"WatchdogTimerConfig", "TimeSyncConfig", "LinkConfig", "LinkAliasConfig", "EthernetConfig", "CPUScalingConfig",
		"ContentLibraryConfig", // Talos only keeps files in the volume.
	}
	fields, err := schematest.Fields()
	require.NoError(t, err)
	var checked []string
	for _, f := range fields {
		field := kinds.Of(cmp.Or(f.Kind, kinds.Main), "", f.Path)
		selects := regexp.MustCompile(`(?i)(disk|volume|device|partition)s?(selector|path)?(\.match)?$|\.match$`).MatchString(field.Path)
		if selects && !slices.Contains(formatsNothing, field.Kind) {
			assert.Len(t, volumeplan.List(f.Document("data", "x")), 1, "%s may format a disk: set Formats of its kind in table.go", f)
			checked = append(checked, field.Kind)
		}
	}
	assert.ElementsMatch(t, checked, []string{
		kinds.Main, "VolumeConfig", "UserVolumeConfig", "RawVolumeConfig", "SwapVolumeConfig", "RAIDArrayConfig", "LVMVolumeGroupConfig",
	}, "add the new kind to documents in this file, and its partition label to render.VolumeID")
}
