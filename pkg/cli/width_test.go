package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/talos/identity"
)

const (
	longNamespace = "bottling-leipzig"
	longText      = "Open the bypass valve V7 of the degasser, then call the shift leader and check the strainer in front of the pump"
)

// longPlant is a plant with long names and messages.
func longPlant() []runtime.Object {
	unit := func(name string, edits ...func(*physical.Unit)) runtime.Object {
		return plugintest.Mixer(append(edits, func(u *physical.Unit) {
			u.Namespace = longNamespace
			u.Name = name
		})...)
	}
	module := func(name, endpoint string, state physical.ModuleState, reason, message string) runtime.Object {
		return &physical.IOModule{
			ObjectMeta: metav1.ObjectMeta{Namespace: longNamespace, Name: name},
			Spec:       physical.IOModuleSpec{Protocol: physical.ProtocolOPCUA, OPCUA: &physical.OPCUAConnection{Endpoint: endpoint}},
			Status: physical.IOModuleStatus{
				State:              state,
				Reason:             reason,
				Message:            message,
				LastTransitionTime: plugintest.Ago(5 * time.Minute),
				ProbePodName:       "network-io-probe-7c9f",
			},
		}
	}
	machine := func(name string, edits ...func(*talos.TalosMachine)) runtime.Object {
		return plugintest.PendingMachine(append([]func(*talos.TalosMachine){func(m *talos.TalosMachine) {
			m.Namespace = longNamespace
			m.Name = name
			m.Spec.ClusterRef.Name = "leipzig-line-3"
			m.Spec.Endpoint = "192.168.120.101"
			m.Status.ObservedEndpoint = "192.168.120.117"
			m.Spec.Identity.UUID = name
		}}, edits...)...)
	}
	return []runtime.Object{
		unit("carbonation-mixer-2",
			plugintest.HeldByFault("carbonation-plc-main", "carbonation-flow-meter", "carbonation-pressure", "valve-island-7"),
			plugintest.UnitCondition(physical.ConditionEquipmentHealthy, metav1.ConditionFalse, "ModuleFault", ""),
			plugintest.UnitCondition(physical.ConditionSafeState, metav1.ConditionFalse, "SafeValuesRefused", ""),
			plugintest.UnitCondition(physical.ConditionRuntimeReady, metav1.ConditionFalse, "RuntimeUnreachable", ""),
			plugintest.UnitCondition(physical.ConditionRuntimeDeployed, metav1.ConditionFalse, "RuntimeUnschedulable", ""),
			func(u *physical.Unit) {
				u.Status.Overridden = []physical.OverriddenObject{{Name: "valve-island-7"}}
			}),
		unit("labeller-1", func(u *physical.Unit) { u.Status.AlarmCount = 1 }),
		plugintest.TagAlarm("labeller-1", "carbonation-flow-meter/volume-flow-behind-degasser-0", physical.AlarmMedium,
			func(a *physical.Alarm) {
				a.Namespace = longNamespace
				a.Status.Instruction = longText
			}),
		module("carbonation-plc-main",
			"opc.tcp://plc-carbonation-03.leipzig.plant.example.com:4840/Softing/OpcUa/PerformanceTest_Server/Line3", physical.ModuleFault,
			"CertificateRejected",
			"the server's certificate is not trusted: it is signed by CN=Line 3 Device CA, which is not in spec.opcua.trustedCertificates"),
		module("labeller-plc", "opc.tcp://192.168.120.33:4840", physical.ModuleOffline, "HeartbeatLost", "no answer for 12s"),
		&physical.Controller{
			ObjectMeta: metav1.ObjectMeta{Namespace: longNamespace, Name: "carbonation-controller"}, Status: physical.ControllerStatus{
				Phase: physical.ControllerNotReady, NodeName: "carbonation-control-2.leipzig.plant.example.com",
				Conditions: []metav1.Condition{{
					Type:               "Ready",
					Status:             metav1.ConditionFalse,
					Reason:             "NodeNotReady",
					Message:            "the Node has not been ready for 7m",
					LastTransitionTime: *plugintest.Ago(7 * time.Minute),
				}},
			},
		},
		machine(plugintest.UUID),
		machine(plugintest.SecondUUID, plugintest.WithCondition(talos.ConditionSharesHardware,
			"same serial as talosmachine "+longNamespace+"/"+plugintest.UUID+"; compare both before you approve either"),
			func(m *talos.TalosMachine) {
				m.Spec.Identity.Serial = "VMware-42 1d 6b 9c 2f 4e 3a 11-8c 5d 7e 9f 1a 2b 3c 4d"
				m.Status.Hardware.Manufacturer = "VMware, Inc."
				m.Status.Hardware.Product = "VMware Virtual Platform 440BX Desktop Reference Platform"
			}),
		machine("6e6e5544-004d-4b10-8056-b4c04f4a3135", plugintest.BackInMaintenance),
		machine("7f7f5544-004d-4b10-8056-b4c04f4a3136", func(m *talos.TalosMachine) {
			plugintest.ApproveAs(m, talos.RoleWorker)
			plugintest.WithBlocker("InstallDiskChanged",
				"/dev/nvme0n1 was a PM9A3 with serial S64GNE0R500123 when the machine was approved, "+
					"and is now a PM9A3 with serial S64GNE0R500999")(m)
		}),
		machine("8a8a5544-004d-4b10-8056-b4c04f4a3137", func(m *talos.TalosMachine) {
			m.Spec.Rejected = &talos.MachineRejection{
				Reason: "belongs to the office network, was plugged into the wrong switch; ask facility management before it is approved",
			}
		}),
		plugintest.PlantCluster(func(c *talos.TalosCluster) {
			c.Namespace = longNamespace
			c.Name = "leipzig-line-3"
			c.Status.Conditions = []metav1.Condition{{
				Type:    "BundleReady",
				Status:  metav1.ConditionFalse,
				Reason:  "BundleNotFound",
				Message: "there is no Secret leipzig-line-3-secrets in namespace fieldplane-system",
			}}
			c.Status.Discovery = plugintest.Sweep(1, 13)
			found := c.Status.Discovery
			found.Weak = []talos.WeakCandidate{{
				Address:      "192.168.120.150",
				Missing:      []string{"uuid", "serial", "macAddresses"},
				Manufacturer: "QEMU",
				Hint: identity.Hint(identity.Board{Manufacturer: "QEMU", Product: "Standard PC (Q35 + ICH9, 2009)"}, []identity.Part{
					identity.PartUUID, identity.PartSerial, identity.PartMAC,
				}),
				SeenAt: plugintest.Ago(time.Hour),
			}}
			found.Collisions = []talos.IdentityCollision{{
				Address:     "192.168.120.151",
				MachineName: plugintest.UUID,
				Reason:      talos.FindingSharesHardware,
				SeenAt:      plugintest.Ago(time.Hour),
				Identity: talos.MachineIdentity{
					UUID: plugintest.SecondUUID, Serial: "VMware-42 1d 6b 9c 2f 4e 3a 11-8c 5d 7e 9f 1a 2b 3c 4d",
				},
				Message: "192.168.120.151 has the serial number of talosmachine " + plugintest.UUID +
					", and another UUID: compare both machines before you approve either of them",
			}}
		}),
	}
}

func longJournal() *plugintest.Journal {
	return (&plugintest.Journal{}).Add(physical.JournalRecord{
		ObjectMeta: metav1.ObjectMeta{Namespace: longNamespace},
		Type:       physical.RecordRun,
		Action:     physical.ActionParameters,
		Unit:       "carbonation-mixer-2",
		RunID:      "B-1",
		Actor:      "system:serviceaccount:manufacturing-execution:batch-scheduler-leipzig",
		Changes:    []physical.RecordChange{{Field: "carbonation-flow-meter/volume-flow-behind-degasser-0", To: longText}},
	})
}

func longTags() *physical.UnitTags {
	tags := &physical.UnitTags{}
	for i, value := range []string{"1450.25", "-3", "true", "Batch 2026-11-29/0173, Apfelschorle naturtrüb 0,5 l PET"} {
		tags.Items = append(tags.Items, plugintest.Tag("carbonation-flow-meter", fmt.Sprintf("volume-flow-behind-degasser-%d", i), value,
			physical.QualityUncertain, func(t *physical.TagValue) {
				t.EngineeringUnit = "hl/h"
				t.Status = "Uncertain_LastUsableValue"
			}))
	}
	return tags
}

func longChannels(physical.ChannelListOptions) (*physical.IOModuleChannels, error) {
	channel := func(path string) physical.ModuleChannel {
		return physical.ModuleChannel{
			Name:            "DeviceSet/CODESYS Control for Linux ARM SL/Resources/Application/GlobalVars/" + path,
			Address:         "nsu=http://codesys.com/UA/Lib/;s=|var|CODESYS Control for Linux ARM SL.Application." + path,
			DataType:        physical.DataTypeFloat64,
			Count:           16,
			Access:          physical.AccessReadWrite,
			EngineeringUnit: "mbar",
			Problem:         "ConfigurationError",
			Message:         "the device refuses the address: Bad_NodeIdUnknown",
		}
	}
	return &physical.IOModuleChannels{
		Items: []physical.ModuleChannel{channel("GVL_Carbonation.rPressureSetpoint"), channel("GVL_Carbonation.rPressureActual")},
	}, nil
}

// Req: A-08
func TestOutputFitsInto80Columns(t *testing.T) {
	wholeChannel := regexp.MustCompile(`^ *(DeviceSet/|nsu=).*\.rPressure\w+$`)
	for _, args := range [][]string{
		{"status", "-A"},
		{"status"},
		{"status", "carbonation-mixer-2"},
		{"alarm", "report", "-A"},
		{"device", "scan", "192.0.2.0/24"},
		{"device", "channels", "carbonation-plc-main", "--values"},
		{"profile", "list"},
		{"alarm", "list", "-A"},
		{"journal", "-A"},
		{"journal", "--run", "B-1"},
		{"machine", "list", "--pending", "-A"},
		{"machine", "list", "-A"},
		{"cluster", "discover", "leipzig-line-3"},
		{"tags", "carbonation-mixer-2"},
		{"tags", "carbonation-mixer-2", "-w"},
		{"tags", "carbonation-mixer-2", "--since", "1h"},
		{"device", "channels", "carbonation-plc-main"},
		{"machine", "approve", plugintest.UUID, "--role", "worker", "--install-disk", "/dev/sda", "--yes"},
		{"machine", "reject", plugintest.UUID, "--reason", "scrap"},
	} {
		t.Run(strings.Join(args, " "), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSession(longPlant()...).HandleUnits(nil, longTags(), nil).UseJournal(longJournal())
				s.Namespace = longNamespace
				s.Channels = longChannels
				s.UseTerminal(80, 24)
				s.Display.Colours = false
				s.Input = "y\n"
				s.Steps = []func(){func() {
					objects := longPlant()
					cluster := objects[len(objects)-1].(*talos.TalosCluster)
					cluster.Status.Discovery.StartedAt = new(metav1.NewTime(plugintest.Now().Add(20 * time.Second)))
					cluster.Status.Discovery.CompletedAt = new(metav1.NewTime(plugintest.Now().Add(30 * time.Second)))
					err := s.Client.Tracker().Update(talos.SchemeGroupVersion.WithResource("talosclusters"), cluster, longNamespace)
					assert.NoError(t, err)
				}}
				if args[len(args)-1] == "-w" {
					stream := s.Streaming()
					w := plugintest.Start(t, s, args...).Tick(0)
					w.Send(stream, "ADDED", longTags())
					picture := w.Tick(0).Picture()
					w.End(terminal.ExitDone)
					s.Out = picture
				} else {
					s.Run(t, args...).WantOK(t)
				}
				assert.NotEmpty(t, s.Out)
				assert.NotContains(t, s.Out, "…")
				for line := range strings.SplitSeq(s.Out+"\n"+s.ErrOut, "\n") {
					// A word, and the name and address of a channel, stay whole, so that users can copy them.
					if len(strings.Fields(line)) > 1 && !wholeChannel.MatchString(line) {
						assert.LessOrEqual(t, terminal.TextWidth(line), 80, line)
					}
				}
			})
		})
	}
}

func TestStructuredOutputHasOnlyData(t *testing.T) {
	for _, test := range []struct{ command, path, want string }{
		{"status", ".items[0].kind", "Unit"},
		{"status -n empty", ".items", "[]"},
		{"alarm list", ".items[0].kind", "Alarm"},
		{"alarm list -n empty", ".items", "[]"},
		{"alarm report", ".sources", "[]"},
		{"journal --run B-1", ".changes[0].to", longText},
		{"tags carbonation-mixer-2", ".items[0].value", "1450.25"},
		{"device scan 192.0.2.0/24", ".status.tried", "256"},
		{"device channels labeller-plc", ".items[0].count", "16"},
		{"device doctor labeller-plc", ".checks[0].name", "probe"},
		{"device export labeller-plc", ".items", "[]"},
		{"profile list", ".items[0].kind", "DeviceProfile"},
		{"profile show eastron-sdm630", ".spec.protocol", "modbus"},
		{"station list", ".items", "[]"},
	} {
		t.Run(test.command, func(t *testing.T) {
			run := func(format string) string {
				s := newSession(longPlant()...).HandleUnits(nil, longTags(), nil).UseJournal(longJournal())
				s.Namespace = longNamespace
				s.Channels = longChannels
				s.UseTerminal(40, 24)
				return s.RunUnrecorded(append(strings.Fields(test.command), "-o", format)...).Out
			}
			assert.Equal(t, test.want, run("jsonpath={"+test.path+"}"))
			assert.YAMLEq(t, run("json"), run("yaml"))
		})
	}
}

func TestHelpIsFoldedOnlyOnce(t *testing.T) {
	narrow := newSession()
	narrow.UseTerminal(40, 24)
	assert.Equal(t, newSession().RunUnrecorded("--help").Out, narrow.RunUnrecorded("--help").WantOK(t).Out)
}
