package units

import (
	"context"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/client"
)

// show prints the Unit before a command starts equipment, and returns it. It returns nil if the user may not read Units: the command does
// not need that right.
func (c *unitCommand) show(ctx context.Context) (*v1alpha1.Unit, error) {
	unit, err := client.GetUnit(ctx, c.Target, c.unit)
	switch {
	case apierrors.IsForbidden(err):
		fmt.Fprintf(c.ErrOut, "The state of %s is not shown: you may not read Units.\n", c.unit)
		return nil, nil
	case err != nil:
		return nil, client.ReadRequest("read the Unit, so "+string(c.command)+" was not sent", c.Namespace, c.unit).Explain(err)
	}
	now := c.Clock.Now()
	status := &unit.Status
	table := terminal.NewDetails()
	line := func(name, value string) { table.Add(terminal.Cells(name+":", value)...) }
	line("Unit", unit.Name)
	line("Namespace", unit.Namespace)
	state := client.OrUnknown(string(status.State))
	if status.LastTransitionTime != nil {
		state += ", for " + terminal.Age(now, *status.LastTransitionTime)
	}
	line("State", state)
	if status.Hold != nil {
		line("Held by", heldBy(unit, len(status.Hold.Modules())))
		if status.Hold.PreviousState != "" {
			line("Was", client.Clean(string(status.Hold.PreviousState)))
		}
	}
	for _, detail := range Details(c.labeled(ctx, unit), c.plannedParameters(unit), now) {
		line(detail.Name, detail.Text)
	}
	for _, check := range []struct{ name, kind string }{
		{"Equipment", v1alpha1.ConditionEquipmentHealthy}, {"Runtime", v1alpha1.ConditionRuntimeReady},
		{"Publishing", v1alpha1.ConditionPublishing},
	} {
		if value := describeCondition(unit, check.kind); value != "" {
			line(check.name, value)
		}
	}
	if found := client.FindCondition(unit, v1alpha1.ConditionRuntimeDeployed, metav1.ConditionFalse); found != nil {
		line("Runtime's pod", describeReason(found))
	}
	if last := status.LastCommand; last != nil {
		line("Last command", describeRecord(last, now))
	}
	table.Print(c.messages)
	fmt.Fprintln(c.messages)
	return unit, nil
}

func describeCondition(unit *v1alpha1.Unit, kind string) string {
	switch found := meta.FindStatusCondition(unit.Status.Conditions, kind); {
	case found == nil:
		return ""
	case found.Status == metav1.ConditionTrue:
		return "healthy"
	default:
		return describeReason(found)
	}
}

func describeReason(condition *metav1.Condition) string {
	return client.Clean(strings.TrimSpace(condition.Reason + " " + condition.Message))
}

func describeRecord(record *v1alpha1.UnitCommandRecord, now time.Time) string {
	line := fmt.Sprintf("%s of %s", record.Command, record.Actor)
	if record.RequestedAt != nil {
		line += ", " + terminal.Age(now, *record.RequestedAt) + " ago"
	}
	line += ": " + string(record.Outcome)
	if record.Message != "" && record.Outcome != v1alpha1.CommandDone {
		line += ": " + record.Message
	}
	return client.Clean(line)
}
