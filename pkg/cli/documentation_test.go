package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/backup/backuptest"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// The commands of the documents run on the demo instead, in test/demo/fieldplane-local.
func TestExamplesOfHelpTextsWork(t *testing.T) {
	root := newCommand(connection.Environment{})
	texts := map[string]string{"help": root.Example}
	for _, cmd := range root.Commands() {
		for _, command := range append(cmd.Commands(), cmd) {
			if !command.HasSubCommands() {
				texts["help of "+command.CommandPath()] = command.Example
			}
		}
	}
	for source, text := range texts {
		lines := regexp.MustCompile(`(?m)^ *kubectl fieldplane (.*)$`).FindAllStringSubmatch(strings.ReplaceAll(text, "\\\n", " "), -1)
		assert.NotEmpty(t, lines, "%s: no command found", source)
		for _, line := range lines {
			t.Run(source+": "+line[1], func(t *testing.T) {
				command, _, _ := strings.Cut(line[1], " >")
				command, _, _ = strings.Cut(command, " | ")
				args := words(command)
				for i, arg := range args {
					switch arg {
					case "secrets.yaml":
						args[i] = plugintest.BundleFile(t, plugintest.BundleForTests(t))
					case "talosconfig":
						if slices.Contains(args, "adopt") {
							args[i] = os.DevNull
						}
					case "first.kubeconfig", "plant.kubeconfig", "plant.talosconfig", "journal.cursor":
						args[i] = filepath.Join(t.TempDir(), arg)
					case "manifests":
						args[i] = "../../artifacts/examples"
					case "/mnt/backup":
						args[i] = volumeWithBackup(t)
					case "meter.csv", "meter.xlsx", "db5.csv":
						args[i] = filepath.Join(t.TempDir(), arg)
						require.NoError(t, os.WriteFile(args[i], []byte(listFor(args)), 0o600))
					}
				}
				run := physical.JournalRecord{
					Type: physical.RecordRun, Action: physical.ActionBegan, Unit: "mixing", RunID: "R-1",
					Object: &physical.RecordObject{Kind: "Batch", Name: "B-1042"},
				}
				s := newSession(siteFor(args)...).UseJournal((&plugintest.Journal{}).Add(run))
				if slices.Contains(args, "init") && !slices.Contains(args, "--list-images") {
					// test/e2e/baremachine has a machine for it. Here it ends after the check of its flags.
					s.Run(t, append(args, "--dir", os.DevNull)...).WantRefused(t)
					return
				}
				s.Channels = func(physical.ChannelListOptions) (*physical.IOModuleChannels, error) {
					return &physical.IOModuleChannels{
						Items: []physical.ModuleChannel{
							{Name: "power", Address: "holding:0", Value: new("7"), Quality: physical.QualityGood},
							{Name: "speed", Address: "holding:1", Value: new("0"), Quality: physical.QualityGood},
							{Name: "Rejects", Address: "holding:2[0]", Count: 20},
						},
					}, nil
				}
				if slices.Contains(args, "client-certificate") {
					s.PublishClientCertificate(t, string(plugintest.ClientKeyPair(t)))
				}
				if slices.Contains(args, "station") && !slices.Contains(args, "enrol") {
					s.RunUnrecorded("station", "enrol", args[len(args)-1], "--console", "https://console.example.com").WantOK(t)
				}
				s.Input = "y\n"
				s.ThenMachine(t, plugintest.Rebooted)
				rebooted := s.Steps
				s.Steps = nil
				s.Client.PrependReactor("create", "talosmachines", func(action clienttesting.Action) (bool, runtime.Object, error) {
					if action.GetSubresource() != "reboot" {
						return false, nil, nil
					}
					rebooted[0]()
					return true, &v1alpha1.RebootRequest{}, nil
				})
				s.ThenCluster(t, func(c *v1alpha1.TalosCluster) { c.Status.Discovery = plugintest.Sweep(0, 1) })
				s.HandleUnits(func(command *physical.UnitCommand) (*physical.UnitCommand, error) {
					return plugintest.Done(destinations[command.Spec.Command])(command)
				}, quickstartTags(), nil)
				if slices.Contains(args, "adopt") {
					s.WithRunningCluster(t)
				}
				if slices.Contains(args, "upgrade") {
					s.Steps = nil
					s.HandleUpgrades(v1alpha1.UpgradePlanStatus{}).ThenCluster(t, plugintest.Upgraded)
				}
				if slices.Contains(args, "backup") {
					s.Steps = nil
					s.ThenCluster(t, plugintest.BackedUp)
				}
				if removes(args) {
					s.Steps = nil
					s.Input = "mixer-1\ny\n"
					s.HandleRemovals(t, v1alpha1.RemovalRequestStatus{}).ThenMachine(t, plugintest.Removed)
				}
				s.Interrupted = slices.Contains(args, "-w") || args[0] == "console"
				s.RunUnrecorded(args...).WantOK(t)
			})
		}
	}
}

// volumeWithBackup returns a volume with the backup of the examples. It changes to a new directory that has the key.
func volumeWithBackup(t *testing.T) string {
	volume := backuptest.NewVolume(t)
	at := time.Date(2026, time.March, 1, 12, 17, 0, 0, time.UTC)
	snapshot := backuptest.Stream(backuptest.Complete("etcd"))
	_, err := backup.Save(t.Context(), volume.Settings(), "cluster-site-a.plant-3f2a9c1d", at, snapshot)
	require.NoError(t, err)
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("key.txt", []byte(volume.Identity.String()), 0o600))
	return volume.Directory
}

func removes(args []string) bool {
	return slices.Contains(args, "machine") && (slices.Contains(args, "erase") || slices.Contains(args, "replace"))
}

// listFor returns a list of channels that leaves open only what the flags of a command answer.
func listFor(args []string) string {
	switch {
	case slices.Contains(args, "#1=address"):
		return "0,power,uint16\n"
	case slices.Contains(args, "Gain=divisor"):
		return "name,address,type,Gain,Firmware\npower,holding:0,floatbe,10,2\n"
	case slices.Contains(args, "--table"):
		return "name,address,type\npower,0,uint16\n"
	}
	return "name,address,type\npower,holding:0,uint16\n"
}

// quickstartTags returns tags of the Unit of the quickstart, which all documents use.
func quickstartTags() *physical.UnitTags {
	return &physical.UnitTags{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "mixing"}, Items: []physical.TagValue{
		plugintest.Tag("dosing", "pump-speed", "30", physical.QualityGood),
		plugintest.Tag("dosing", "dosed", "0", physical.QualityGood),
		plugintest.Tag("dosing", "flow", "0", physical.QualityGood),
		plugintest.Tag("dosing", "valve-position", "0", physical.QualityGood),
		plugintest.Tag("tank", "level", "0", physical.QualityGood),
		plugintest.Tag("dosing", "pump-running", "true", physical.QualityGood),
		plugintest.Tag("dosing", "valve", "100", physical.QualityGood),
		plugintest.Tag("mixer-drive", "temperature", "21.5", physical.QualityGood),
		plugintest.Tag("mixer-drive", "speed", "1450", physical.QualityGood),
	}}
}

var destinations = map[physical.UnitCommandName]physical.UnitState{
	physical.CommandHold: physical.UnitHeld, physical.CommandRestart: physical.UnitRunning, physical.CommandStart: physical.UnitRunning,
	physical.CommandStop: physical.UnitStopped, physical.CommandAbort: physical.UnitAborted, physical.CommandReset: physical.UnitIdle,
}

// words splits a line as a shell does, single quotes included.
func words(line string) []string {
	var out []string
	for i, part := range strings.Split(line, "'") {
		if quoted := i%2 == 1; quoted {
			out = append(out, part)
		} else {
			out = append(out, strings.Fields(part)...)
		}
	}
	return out
}

// siteFor returns the site with a machine that fits the command, and the Units of the local cluster and of the examples.
func siteFor(args []string) []runtime.Object {
	channels := []physical.Channel{{Name: "power", Address: "holding:0"}}
	device := func(name string) *physical.IOModule {
		return &physical.IOModule{
			ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: name},
			Spec:       physical.IOModuleSpec{Protocol: physical.ProtocolOPCUA, OPCUA: &physical.OPCUAConnection{}, Channels: channels},
			Status: physical.IOModuleStatus{
				State:             physical.ModuleOnline,
				Identity:          &physical.DeviceIdentity{Vendor: "Acme"},
				ServerCertificate: &physical.ServerCertificate{Thumbprint: "ab"},
			},
		}
	}
	safe := plugintest.UnitCondition(physical.ConditionSafeState, metav1.ConditionTrue, physical.ReasonConfirmed, "")
	objects := append(plugintest.Site(), device("mixer"), device("meter"), device("plc-1"), &physical.DeviceProfile{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "meter"}, Spec: physical.DeviceProfileSpec{Channels: channels},
	}, plugintest.Mixer(safe, plugintest.WithLogic, func(u *physical.Unit) {
		u.Name = "mixing"
		u.Spec.SafeWhen = []physical.TagCondition{{Tag: "dosing/flow", Below: new(1.0)}}
	}))
	objects = append(objects, plugintest.TagAlarm("mixing", "mixer-drive/temperature", physical.AlarmMedium))
	machine := objects[0].(*v1alpha1.TalosMachine)
	machine.Status.NodeName = "mixer-1"
	objects[2].(*v1alpha1.TalosMachine).Spec.Identity.Serial = "OTHER"
	given := map[string]bool{}
	for _, arg := range args {
		given[arg] = true
	}
	switch {
	case given["--renew"]:
		plugintest.ApproveAs(machine, v1alpha1.RoleWorker)
		machine.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionBackInMaintenance, Status: metav1.ConditionTrue}}
	case given["withdraw"]:
		plugintest.ApproveAs(machine, v1alpha1.RoleWorker)
	case given["revert"]:
		plugintest.WaitingForReboot(machine)
		machine.Status.Drift = "0123"
	case given["reboot"]:
		plugintest.WaitingForReboot(machine)
	case given["consent"]:
		plugintest.Member(machine)
		plugintest.InOperation(v1alpha1.OperationUpgrade, v1alpha1.StepWaiting, plugintest.NeededByUnit)(machine)
	case removes(args):
		plugintest.Member(machine)
		objects = append(objects, plugintest.SpareMachine())
	case given["add"]:
		objects = append(objects, &physical.DeviceScan{
			ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "scan-x7k2p"}, Status: plugintest.Found(),
		}, plugintest.FoundProfile())
	case given["uninstall"]:
		return nil
	}
	return objects
}
