package main

import "slices"

// rule lists the allowed imports for the packages under one path. A
// package belongs to the rule with the longest path.
type rule struct {
	path string
	// imports are the paths under which this module's packages may be imported,
	// besides the rule's own.
	imports []string
	// program, if set, is the only other path that may import these packages.
	program string
	// kubernetes is false for packages that must not depend on Kubernetes.
	kubernetes bool
	// without has full import paths that must not be imported, even if imports allows them.
	without []string
}

// rules returns the import layers of docs/architecture/README.md. Each entry may import the entries above it.
func rules() []rule {
	const plugin = "pkg/cli"
	const outputs = "pkg/unitruntime/outputs"
	var (
		foundation = []string{"pkg/driver", "pkg/isa88", "pkg/stationname", "pkg/util"}
		validation = []string{"pkg/validation/physicalrules", "pkg/validation/talosrules"}
		wording    = []string{"pkg/talos/machinename", "pkg/talos/machinerisk", "pkg/talos/machinestate", "pkg/validation/refusal"}
		types      = slices.Concat([]string{"apis", "pkg/device/protocol", "pkg/isa18"}, wording, validation, foundation)
		clients    = append([]string{"generated"}, types...)
		physical   = []string{"pkg/device", "pkg/plantconfig", "pkg/podapi", "pkg/podspec", "pkg/ioprobe", "pkg/unitruntime"}
		plantFloor = slices.Concat([]string{"pkg/pki/authority", "pkg/version"}, physical, clients)
		field      = append([]string{"pkg/talos"}, plantFloor...)
		server     = append([]string{"pkg/pki", "pkg/backup", "pkg/journal", "pkg/validation"}, field...)
		commands   = append([]string{"pkg/frontend", plugin + "/connection", plugin + "/terminal"}, field...)
		frame      = append([]string{"pkg/controllers/caches", "pkg/controllers/internal", "pkg/controllers/failure"}, server...)
		assembly   = append([]string{"pkg/controllers", "pkg/registry", "pkg/admission", "pkg/etcd"}, server...)
	)
	views := append([]string{plugin + "/alarms", plugin + "/journal", plugin + "/machines", plugin + "/units", plugin + "/devices"},
		commands...)
	// The console is a network server. It links no plugin command, terminal code or Talos client.
	console := append([]string{"pkg/plantconfig", "pkg/device/explain", "pkg/podapi/runtimeapi", "pkg/talos/diskplan"}, clients...)
	onSnapshots := append([]string{"pkg/console/access", "pkg/console/snapshot", "pkg/frontend"}, console...)
	notInConsole := []string{
		"github.com/siderolabs/talos", "github.com/spf13", "github.com/xuri", "golang.org/x/term", "k8s.io/cli-runtime",
	}
	// pure is the rule for a package with decisions of outputs. It knows no lock, clock, device or file.
	pure := func(name string, siblings ...string) rule {
		imports := append([]string{"pkg/plantconfig", "pkg/podapi/runtimeapi", "pkg/podapi/wire", "pkg/unitruntime/config"}, types...)
		for _, sibling := range siblings {
			imports = append(imports, outputs+"/"+sibling)
		}
		without := []string{"context", "os", "sync", "k8s.io/utils/clock"}
		return rule{path: outputs + "/" + name, imports: imports, program: "cmd/unit-runtime", kubernetes: true, without: without}
	}
	return []rule{
		{path: "pkg/backup", imports: []string{"pkg/util/atomicfile", "pkg/util/panics"}},
		{path: "pkg/driver", imports: []string{"pkg/util/texts", "pkg/util/wakeup"}},
		{path: "pkg/driver/internal/memorytest", imports: []string{"pkg/testkit"}},
		{path: "pkg/isa88"},
		{path: "pkg/stationname"},
		{path: "pkg/util"},
		{path: "pkg/version"},
		{path: "artifacts"},

		{path: "apis", kubernetes: true},
		{path: "pkg/talos/machinename", imports: []string{"apis"}, kubernetes: true},
		{path: "pkg/talos/machinerisk", imports: []string{"apis", "pkg/talos/machinename", "pkg/util"}, kubernetes: true},
		{path: "pkg/util/ownership", kubernetes: true},
		{path: "pkg/validation/refusal", imports: []string{"apis"}, kubernetes: true},
		{path: "pkg/talos/machinestate", imports: []string{"apis", "pkg/talos/machinename", "pkg/util/prose"}, kubernetes: true},
		{path: "pkg/util/difference", kubernetes: true},
		{path: "pkg/isa18", imports: []string{"apis"}, kubernetes: true},
		{path: "pkg/device/protocol", imports: append([]string{"apis/physical", "apis/scalar"}, foundation...), kubernetes: true},
		{path: "pkg/validation/physicalrules", imports: types, kubernetes: true},
		{path: "pkg/validation/talosrules", imports: append([]string{"apis", "pkg/backup/schedule"}, foundation...), kubernetes: true},
		{path: "generated", imports: []string{"apis"}, kubernetes: true},

		{path: "pkg/testkit"},
		{path: "pkg/testkit/kubekit", imports: []string{"generated"}, kubernetes: true},

		{path: "pkg/validation", imports: clients, kubernetes: true, without: []string{"k8s.io/apiserver"}},
		{path: "pkg/journal", imports: types, kubernetes: true},
		{path: "pkg/journal/postgrestest", imports: []string{"pkg/testkit"}},
		{path: "pkg/etcd", imports: []string{"pkg/util/atomicfile"}, kubernetes: true},
		{path: "pkg/pki", imports: []string{"pkg/pki/authority"}, kubernetes: true},
		{path: "pkg/pki/authority", imports: []string{"pkg/util/times"}, kubernetes: true},
		{path: "pkg/plantconfig", imports: append([]string{"pkg/podapi/runtimeapi"}, types...), kubernetes: true},
		{path: "pkg/plantconfig/sharedindex", imports: append([]string{"pkg/plantconfig"}, clients...), kubernetes: true},
		{path: "pkg/plantconfig/lint", imports: append([]string{"pkg/plantconfig", "pkg/podapi/runtimeapi"}, types...), kubernetes: true},
		{path: "pkg/device/explain", imports: types, kubernetes: true},
		{path: "pkg/podapi/skewtest", kubernetes: true},
		{path: "pkg/plantconfig/configfile", imports: types, kubernetes: true},
		{path: "pkg/device/reading", imports: append([]string{"pkg/plantconfig"}, types...), kubernetes: true},
		{path: "pkg/device", imports: append([]string{"pkg/plantconfig/configfile", "pkg/plantconfig"}, types...), kubernetes: true},
		{
			path:    "pkg/podapi/pod",
			imports: []string{"pkg/podapi/wire", "pkg/pki/authority", "pkg/util/wakeup", "pkg/version"}, kubernetes: true,
		},
		{path: "pkg/podspec", imports: server, kubernetes: true},
		{path: "pkg/podapi", imports: append([]string{"pkg/pki/authority", "pkg/device/reading"}, types...), kubernetes: true},
		{path: "pkg/podapi/probeclient", imports: plantFloor, kubernetes: true},
		{path: "pkg/podapi/runtimeclient", imports: plantFloor, kubernetes: true},
		{path: "pkg/ioprobe", imports: plantFloor, program: "cmd/io-probe", kubernetes: true},
		{path: "pkg/unitruntime", imports: plantFloor, program: "cmd/unit-runtime", kubernetes: true},
		{
			path:    "pkg/unitruntime/internal/runtimetest",
			imports: append([]string{"pkg/testkit"}, plantFloor...), program: "cmd/unit-runtime", kubernetes: true,
		},
		{path: outputs + "/statefile", imports: append([]string{"pkg/podapi"}, types...), program: "cmd/unit-runtime", kubernetes: true},
		pure("delivery"),
		pure("safevalue", "delivery"),
		pure("stopstate", "safevalue"),
		pure("permit"),
		pure("schedule", "delivery", "permit", "safevalue", "stopstate"),
		pure("stop", "delivery", "permit", "schedule"),
		{path: "pkg/talos", imports: except(field, physical...), kubernetes: true},
		// The Talos node clients do not depend on Kubernetes.
		{
			path:    "pkg/talos/maintenance",
			imports: []string{"pkg/util/panics", "pkg/talos/identity", "pkg/talos/internal", "pkg/talos/nodeerror"},
		},
		{
			path:    "pkg/talos/machine",
			imports: []string{"pkg/talos/identity", "pkg/talos/internal", "pkg/talos/maintenance", "pkg/talos/nodeerror"},
		},
		{path: "pkg/talos/nodeerror"},
		{path: "pkg/talos/kinds"},
		{path: "pkg/talos/setting", imports: []string{"pkg/talos/internal/plainyaml", "pkg/talos/kinds"}},

		// These packages never import each other. The registry gets live data through its own interfaces.
		{
			path:       "pkg/controllers",
			imports:    append([]string{"pkg/controllers/physical", "pkg/controllers/talos"}, frame...),
			kubernetes: true,
		},
		{path: "pkg/controllers/caches", imports: types, kubernetes: true},
		{path: "pkg/controllers/failure", imports: types, kubernetes: true},
		{path: "pkg/controllers/internal", imports: frame, kubernetes: true},
		{path: "pkg/controllers/internal/nodeusage", imports: append([]string{"pkg/controllers/physical"}, frame...), kubernetes: true},
		// except removes only the exact entry, so machinename, machinerisk and machinestate below pkg/talos stay allowed.
		{
			path:       "pkg/controllers/physical",
			imports:    append(except(frame, "pkg/talos"), "pkg/controllers/physical/unit/decision"),
			kubernetes: true,
		},
		// The decisions of the Unit controller know no lock, cache, clock, client or metric. From failover, they use only the Plan.
		{
			path: "pkg/controllers/physical/unit/decision",
			imports: append([]string{
				"pkg/controllers/internal/notice", "pkg/controllers/physical/internal/failover", "pkg/journal/records", "pkg/plantconfig",
				"pkg/podapi/runtimeapi",
			}, types...),
			kubernetes: true,
			without: []string{
				"context", "net", "os", "sync", "github.com/prometheus", "k8s.io/client-go", "k8s.io/klog", "k8s.io/utils/clock",
				module + "/pkg/plantconfig/sharedindex",
			},
		},
		{path: "pkg/controllers/talos", imports: except(frame, physical...), kubernetes: true},
		{path: "pkg/registry", imports: server, kubernetes: true},
		{path: "pkg/admission", imports: server, kubernetes: true},
		{
			path:       "pkg/admission/admissiontest",
			imports:    append([]string{"pkg/admission/lookup", "pkg/testkit"}, server...),
			kubernetes: true,
		},

		{path: "pkg/apiserver", imports: assembly, kubernetes: true},

		{path: "pkg/frontend", imports: append([]string{"artifacts/profiles"}, console...), kubernetes: true, without: notInConsole},
		// The console's packages: console → feed, view → snapshot → access.
		{path: "pkg/console/access", imports: []string{"apis"}, kubernetes: true},
		{path: "pkg/console/snapshot", imports: onSnapshots, kubernetes: true, without: notInConsole},
		{path: "pkg/console/feed", imports: onSnapshots, kubernetes: true, without: notInConsole},
		{path: "pkg/console/view", imports: onSnapshots, kubernetes: true, without: notInConsole},
		{
			path:       "pkg/console",
			imports:    append([]string{"pkg/console", "pkg/frontend", "pkg/version"}, console...),
			kubernetes: true,
			without:    notInConsole,
		},

		{path: "cmd/fieldplane-apiserver", imports: append([]string{"pkg/apiserver"}, assembly...), kubernetes: true},
		// The I/O pods and the client binaries link no server code.
		{path: "cmd/io-probe", imports: field, kubernetes: true},
		{path: "cmd/unit-runtime", imports: field, kubernetes: true},
		{path: "cmd/kubectl-fieldplane", imports: []string{plugin}, kubernetes: true},
		{path: "cmd/fieldplane-console", imports: []string{"pkg/frontend", "pkg/console", "pkg/version"}, kubernetes: true},
		{
			path: plugin,
			imports: append([]string{
				"pkg/console", plugin + "/plant", plugin + "/machines", plugin + "/units", plugin + "/devices", plugin + "/uninstall",
				plugin + "/backups", plugin + "/journal", plugin + "/alarms", plugin + "/station", plugin + "/validate",
			}, commands...),
			kubernetes: true,
		},
		// The plugin's packages: cli → plant → alarms → journal → machines, units, devices, uninstall → overrides → connection → terminal.
		{path: plugin + "/plugintest", imports: append([]string{"pkg/testkit"}, commands...), kubernetes: true},
		{path: plugin + "/plant", imports: views, kubernetes: true},
		{path: plugin + "/validate", imports: append([]string{"pkg/validation"}, commands...), kubernetes: true},
		{path: plugin + "/station", imports: commands, kubernetes: true},
		{path: plugin + "/alarms", imports: append([]string{plugin + "/journal", plugin + "/units"}, commands...), kubernetes: true},
		{path: plugin + "/journal", imports: append([]string{plugin + "/units"}, commands...), kubernetes: true},
		{path: plugin + "/machines", imports: append([]string{"artifacts/deploy"}, commands...), kubernetes: true},
		{path: plugin + "/units", imports: append([]string{plugin + "/overrides"}, commands...), kubernetes: true},
		{path: plugin + "/devices", imports: append([]string{"artifacts/profiles", plugin + "/overrides"}, commands...), kubernetes: true},
		{path: plugin + "/overrides", imports: commands, kubernetes: true},
		{path: plugin + "/backups", imports: append([]string{"pkg/backup"}, commands...), kubernetes: true},
		{path: plugin + "/uninstall", imports: commands, kubernetes: true},
		{path: plugin + "/connection", imports: append([]string{"pkg/frontend", plugin + "/terminal"}, field...), kubernetes: true},
		{
			path:       plugin + "/terminal",
			imports:    []string{"generated/clientset/versioned/scheme", "pkg/frontend", "pkg/util"},
			kubernetes: true,
		},
		{path: "hack", imports: clients, kubernetes: true},
		{path: "hack/reference", imports: []string{"cmd", plugin, "pkg/apiserver", "pkg/talos/kinds"}, kubernetes: true},
	}
}

func except(list []string, unwanted ...string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(item string) bool { return slices.Contains(unwanted, item) })
}
