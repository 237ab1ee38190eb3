package machines

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// findingsTitle is the heading of the table of findings.
const findingsTitle = "Machines whose identity is incomplete, ambiguous or claimed by another cluster:"

// finding is a problem that a search has found. Its reason is that of the cluster's Event.
type finding struct {
	namespace, cluster, address, serial, reason, hint string
	// registered is the UUID of the TalosMachine that discovery has created despite the problem, or the text notRegistered.
	registered string
	seenAt     *metav1.Time
}

const notRegistered = "not registered"

// findings returns the findings of the last search of each cluster.
func findings(clusters []v1alpha1.TalosCluster) []finding {
	clusters = slices.Clone(clusters)
	slices.SortStableFunc(clusters, func(a, b v1alpha1.TalosCluster) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	var out []finding
	for _, cluster := range clusters {
		if cluster.Status.Discovery == nil {
			continue
		}
		for _, weak := range cluster.Status.Discovery.Weak {
			out = append(out, finding{
				namespace:  cluster.Namespace,
				cluster:    cluster.Name,
				address:    weak.Address,
				serial:     weak.Identity.Serial,
				reason:     v1alpha1.ReasonWeakIdentity,
				registered: notRegistered,
				hint:       weak.Hint,
				seenAt:     weak.SeenAt,
			})
		}
		for _, collision := range cluster.Status.Discovery.Collisions {
			out = append(out, finding{
				namespace: cluster.Namespace, cluster: cluster.Name, address: collision.Address, serial: collision.Identity.Serial,
				reason:     cmp.Or(string(collision.Reason), v1alpha1.ReasonIdentityCollision),
				registered: registeredAs(collision), hint: collision.Message, seenAt: collision.SeenAt,
			})
		}
	}
	return out
}

// registeredAs returns the value for finding.registered.
func registeredAs(collision v1alpha1.IdentityCollision) string {
	if collision.Reason == v1alpha1.FindingSharesHardware {
		return collision.Identity.UUID
	}
	return notRegistered
}

// printHints prints the hint for each finding.
func printHints(t terminal.Terminal, all []finding) {
	fmt.Fprintln(t.Out)
	for _, one := range all {
		if one.hint != "" {
			hint := one.address + ": " + strings.TrimPrefix(one.hint, "the machine at "+one.address+" ")
			_ = t.PrintLines(terminal.Span{Text: frontend.Clean(hint)}.Fold(t.Display().Width()))
		}
	}
}

// findingTable returns the table of findings.
func findingTable(all []finding, now time.Time, namespaces, wide bool) *terminal.Table {
	table := &terminal.Table{Wide: wide}
	if namespaces {
		table.Header = terminal.Columns("NAMESPACE")
	}
	table.Header = slices.Concat(table.Header, terminal.WideColumns("CLUSTER"),
		[]terminal.Column{{Name: "ENDPOINT"}, {Name: "SERIAL", MinWidth: 16}, {Name: "REASON"}, {Name: "UUID"}},
		terminal.WideColumns("SINCE"))
	for _, one := range all {
		since := terminal.Since(now, one.seenAt)
		var row []terminal.Span
		if namespaces {
			row = terminal.Cells(one.namespace)
		}
		table.Add(append(row, terminal.Cells(one.cluster, one.address, one.serial, one.reason, one.registered, since)...)...)
	}
	return table
}
