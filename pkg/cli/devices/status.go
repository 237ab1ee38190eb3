package devices

import (
	"cmp"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Ranks of IOModules and Controllers in the tables of "status", most urgent first.
const (
	rankFault = iota
	rankOffline
	rankOther
	rankOutOfService
)

// ModuleRow returns the row of an IOModule for "status".
func ModuleRow(module *v1alpha1.IOModule, now time.Time) terminal.Row {
	status := &module.Status
	state := status.State
	rank := rankOther
	emphasis := terminal.Warning
	switch state {
	case v1alpha1.ModuleFault:
		rank = rankFault
		emphasis = terminal.Alarm
	case v1alpha1.ModuleOffline:
		rank = rankOffline
		emphasis = terminal.Alarm
	case "":
		state = v1alpha1.ModuleUnknown
	}
	reason := status.Reason
	message := status.Message
	since := status.LastTransitionTime
	if replaced := module.DeviceReplaced(); replaced != nil {
		rank = rankFault
		emphasis = terminal.Alarm
		reason = replaced.Type
		message = replaced.Message
		since = &replaced.LastTransitionTime
	}
	if out := module.OutOfServiceAt(now); out != nil {
		// Rank the device last, because a user has taken it out of service and so already knows about it.
		rank = rankOutOfService
		emphasis = terminal.Warning
		reason = strings.TrimSuffix(string(out.Type)+", "+reason, ", ")
	}
	return terminal.Row{
		State: strings.TrimSpace(string(state) + " " + reason),
		Rank:  rank,
		Cells: []terminal.Span{
			{Text: string(state), Severity: emphasis}, {Text: reason}, {Text: terminal.Since(now, since)},
			{Text: frontend.Endpoint(module)},
		},
		Wide: []terminal.Span{{Text: status.ProbePodName}, {Text: message}},
	}
}

// ControllerReady reports whether a Controller is ready or simulated.
func ControllerReady(controller *v1alpha1.Controller) bool {
	switch controller.Status.Phase {
	case v1alpha1.ControllerReady, v1alpha1.ControllerSimulated:
		found := meta.FindStatusCondition(controller.Status.Conditions, v1alpha1.ConditionReady)
		return found == nil || found.Status == metav1.ConditionTrue
	default:
		return false
	}
}

// ControllerRow returns the row of a Controller for "status".
func ControllerRow(controller *v1alpha1.Controller, now time.Time) terminal.Row {
	status := &controller.Status
	rank := rankOther
	emphasis := terminal.Warning
	if status.Phase == v1alpha1.ControllerNotReady {
		rank = rankFault
		emphasis = terminal.Alarm
	}
	reason := ""
	message := ""
	age := ""
	if found := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionReady); found != nil {
		reason = found.Reason
		message = found.Message
		age = terminal.Since(now, &found.LastTransitionTime)
	}
	return terminal.Row{
		State: strings.TrimSpace(string(status.Phase) + " " + reason),
		Rank:  rank,
		Cells: []terminal.Span{
			{Text: string(status.Phase), Severity: emphasis},
			{Text: reason},
			{Text: age},
			{Text: cmp.Or(status.NodeName, controller.Spec.NodeName)},
		},
		Wide: []terminal.Span{{Text: message}},
	}
}
