package units

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/printers"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// show prints the Unit before a command starts equipment. The command does not need the right to read the Unit.
func (c *unitCommand) show(ctx context.Context) error {
	unit, err := getUnit(ctx, c.Target, c.unit)
	switch {
	case apierrors.IsForbidden(err):
		fmt.Fprintf(c.ErrOut, "The state of %s is not shown: you may not read Units.\n", c.unit)
		return nil
	case err != nil:
		return unitAttempt{
			operation: "read the Unit, so " + string(c.command) + " was not sent",
			namespace: c.Namespace,
			unit:      c.unit,
			verb:      "get",
			role:      viewRole,
		}.explain(err)
	}
	now := c.Clock.Now()
	status := &unit.Status
	table := printers.GetNewTabWriter(c.messages)
	line := func(name, value string) { fmt.Fprintf(table, "%s:\t%s\n", name, value) }
	line("Unit", unit.Name)
	line("Namespace", unit.Namespace)
	state := terminal.OrUnknown(string(status.State))
	if status.LastTransitionTime != nil {
		state += ", for " + terminal.Age(now, *status.LastTransitionTime)
	}
	line("State", state)
	if status.Hold != nil {
		line("Held by", heldBy(unit, len(status.Hold.Modules)))
		if status.Hold.PreviousState != "" {
			line("Was", terminal.Clean(string(status.Hold.PreviousState)))
		}
	}
	for _, detail := range Details(c.labeled(ctx, unit), now) {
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
	if found := findCondition(unit, v1alpha1.ConditionRuntimeDeployed, metav1.ConditionFalse); found != nil {
		line("Runtime's pod", terminal.Clean(strings.TrimSpace(found.Reason+" "+found.Message)))
	}
	if last := status.LastCommand; last != nil {
		line("Last command", describeRecord(last, now))
	}
	_ = table.Flush()
	fmt.Fprintln(c.messages)
	return nil
}

func describeCondition(unit *v1alpha1.Unit, kind string) string {
	for _, found := range unit.Status.Conditions {
		switch {
		case found.Type != kind:
		case found.Status == metav1.ConditionTrue:
			return "healthy"
		default:
			return terminal.Clean(strings.TrimSpace(found.Reason + " " + found.Message))
		}
	}
	return ""
}

func describeRecord(record *v1alpha1.UnitCommandRecord, now time.Time) string {
	line := fmt.Sprintf("%s of %s", record.Command, record.Actor)
	if record.Time != nil {
		line += ", " + terminal.Age(now, *record.Time) + " ago"
	}
	line += ": " + string(record.Outcome)
	if record.Message != "" && record.Outcome != v1alpha1.CommandDone {
		line += ": " + record.Message
	}
	return terminal.Clean(line)
}

// warn lists the problems that --override ignores. The server records them.
func (c *unitCommand) warn(ctx context.Context) {
	if c.command == v1alpha1.CommandReset {
		fmt.Fprintf(c.ErrOut, "WARNING: --override resets %s although its equipment may not be safe. Nothing stops it in Idle.\n\n", c.unit)
		return
	}
	fmt.Fprintf(c.ErrOut, "WARNING: --override starts %s although required equipment may have a problem.\n", c.unit)
	obstacles, err := c.currentObstacles(ctx)
	switch {
	case err != nil:
		fmt.Fprintf(c.ErrOut, "WARNING: cannot list the ignored modules: %s\n", terminal.Clean(err.Error()))
	case len(obstacles) == 0:
		fmt.Fprintf(c.ErrOut, "WARNING: all required modules are Online and the runtime is ready now. Later problems are ignored too.\n")
	default:
		heading := "ignored, and not holding the Unit until its state changes"
		if final := slices.DeleteFunc(slices.Clone(obstacles), func(o Obstacle) bool { return !o.Final }); len(final) > 0 {
			heading = "--override does not ignore these problems"
			obstacles = final
		}
		fmt.Fprintf(c.ErrOut, "WARNING: %s:\n", heading)
		for _, obstacle := range obstacles {
			fmt.Fprintf(c.ErrOut, "WARNING:   %s\n", terminal.Clean(obstacle.describe(c.Clock.Now())))
		}
	}
	fmt.Fprintln(c.ErrOut)
}

// currentObstacles returns the current problems that would refuse the command.
func (c *unitCommand) currentObstacles(ctx context.Context) ([]Obstacle, error) {
	ctx, cancel := context.WithTimeout(ctx, connection.ReadTimeout)
	defer cancel()
	physical := c.Client.PhysicalV1alpha1()
	controlModules, err := physical.ControlModules(c.Namespace).List(ctx, metav1.ListOptions{
		FieldSelector: v1alpha1.ControlModuleUnitRef + "=" + c.unit,
	})
	if err != nil {
		return nil, err
	}
	modules, err := physical.IOModules(c.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	byName := make(map[string]*v1alpha1.IOModule, len(modules.Items))
	for i := range modules.Items {
		byName[modules.Items[i].Name] = &modules.Items[i]
	}
	users := make([]*v1alpha1.ControlModule, len(controlModules.Items))
	for i := range users {
		users[i] = &controlModules.Items[i]
	}
	// The user may not be allowed to read the Unit.
	unit, err := physical.Units(c.Namespace).Get(ctx, c.unit, metav1.GetOptions{})
	if err != nil {
		unit = nil
	}
	return Obstacles(c.unit, unit, users, byName, c.Clock.Now()), nil
}

func describeModule(module *v1alpha1.IOModule, now time.Time) string {
	status := &module.Status
	line := string(status.State)
	if line == "" {
		line = string(v1alpha1.ModuleUnknown)
	}
	if status.Reason != "" {
		line += " " + status.Reason
	}
	if status.LastTransitionTime != nil {
		line += ", for " + terminal.Age(now, *status.LastTransitionTime)
	}
	if status.Message != "" {
		line += ": " + status.Message
	}
	return line
}

// printOverridden prints the modules that the server recorded as ignored.
func (c *unitCommand) printOverridden(ctx context.Context) {
	unit, err := getUnit(ctx, c.Target, c.unit)
	if err != nil || len(unit.Status.Overridden) == 0 {
		return
	}
	var names []string
	for _, module := range unit.Status.Overridden {
		state := string(module.State)
		if state == "" {
			state = "does not exist"
		}
		names = append(names, fmt.Sprintf("%s (%s)", module.Module, state))
	}
	fmt.Fprintf(c.ErrOut, "WARNING: recorded as ignored: %s\n", terminal.Clean(strings.Join(names, ", ")))
}
