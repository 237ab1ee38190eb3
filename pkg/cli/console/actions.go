package console

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/devices"
	"github.com/fieldplane/fieldplane/pkg/cli/machines"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/cli/units"
)

// Action is what a user does on the page. It has one of these.
type Action struct {
	ID int64 `json:"id"`

	Command *struct {
		Unit     string                   `json:"unit"`
		Name     physical.UnitCommandName `json:"name"`
		Reason   string                   `json:"reason,omitempty"`
		Override bool                     `json:"override,omitempty"`
	} `json:"command,omitempty"`
	Write *struct {
		Unit string `json:"unit"`
		// Values are by MODULE/TAG.
		Values map[string]string `json:"values"`
		Reason string            `json:"reason,omitempty"`
	} `json:"write,omitempty"`
	Approve *machines.Approval `json:"approve,omitempty"`
	Reject  *struct {
		Machine string `json:"machine"`
		Reason  string `json:"reason,omitempty"`
	} `json:"reject,omitempty"`
	Reboot *struct {
		Machine string `json:"machine"`
	} `json:"reboot,omitempty"`
	// Maintain takes a device out of service for some hours, or with 0 hours back into service.
	Maintain *struct {
		Module string `json:"module"`
		Reason string `json:"reason,omitempty"`
		Hours  int    `json:"hours"`
	} `json:"maintain,omitempty"`
	// Channels lists the channels of a device, or the values of those that match the filter.
	Channels *struct {
		Module string `json:"module"`
		Filter string `json:"filter,omitempty"`
		Values bool   `json:"values,omitempty"`
	} `json:"channels,omitempty"`
	// Add creates the IOModule of a device that a scan has found, or returns its manifest.
	Add *struct {
		Scan   string `json:"scan"`
		Device string `json:"device"`
		Create bool   `json:"create"`
	} `json:"add,omitempty"`
	// Trends returns the last hour of tags, by MODULE/TAG.
	Trends *struct {
		Unit string   `json:"unit"`
		Tags []string `json:"tags"`
	} `json:"trends,omitempty"`
	// Manifest returns a ControlModule with a tag for each of the channels.
	Manifest *struct {
		Module   string   `json:"module"`
		Channels []string `json:"channels"`
	} `json:"manifest,omitempty"`
}

// run executes the action in the namespace of the target, with the code of the plugin's commands.
func (a *Action) run(ctx context.Context, env connection.Environment, t connection.Target) (any, error) {
	switch {
	case a.Command != nil:
		spec := physical.UnitCommandSpec{Command: a.Command.Name, Reason: strings.TrimSpace(a.Command.Reason), Override: a.Command.Override}
		return nil, units.Send(ctx, env, t, a.Command.Unit, spec)
	case a.Write != nil:
		var writes []physical.TagWrite
		for name, value := range a.Write.Values {
			writes = append(writes, physical.TagWrite{Tag: name, Value: value})
		}
		return nil, units.Write(ctx, env, t, a.Write.Unit, writes, a.Write.Reason)
	case a.Approve != nil:
		return machines.Approve(ctx, env, t, *a.Approve)
	case a.Reject != nil:
		return nil, machines.Reject(ctx, env, t, a.Reject.Machine, a.Reject.Reason)
	case a.Reboot != nil:
		return nil, machines.Reboot(ctx, env, t, a.Reboot.Machine)
	case a.Maintain != nil:
		return nil, maintain(ctx, t, a.Maintain.Module, a.Maintain.Reason, env.Clock.Now().Add(time.Duration(a.Maintain.Hours)*time.Hour),
			a.Maintain.Hours > 0)
	case a.Channels != nil:
		channels, err := devices.Channels(ctx, t, a.Channels.Module, a.Channels.Filter, a.Channels.Values)
		if err != nil {
			return nil, err
		}
		explainChannels(channels.Items)
		return channels, nil
	case a.Add != nil:
		return devices.Add(ctx, env, t, a.Add.Scan, a.Add.Device, a.Add.Create)
	case a.Trends != nil:
		return readTrends(ctx, env, t, a.Trends.Unit, a.Trends.Tags)
	case a.Manifest != nil:
		return devices.ControlModule(ctx, env, t, a.Manifest.Module, a.Manifest.Channels)
	default:
		return nil, terminal.NewError("the page is newer than the plugin", "Reload the page.")
	}
}

// maintain takes a device out of service, or back into service.
func maintain(ctx context.Context, t connection.Target, module, reason string, until time.Time, out bool) error {
	var outOfService *physical.OutOfService
	if out {
		outOfService = &physical.OutOfService{Reason: strings.TrimSpace(reason), Until: metav1.NewTime(until)}
	}
	patch, err := json.Marshal(map[string]any{"spec": map[string]any{"outOfService": outOfService}})
	if err != nil {
		return err
	}
	_, err = t.Client.PhysicalV1alpha1().IOModules(t.Namespace).Patch(ctx, module, types.MergePatchType, patch, metav1.PatchOptions{})
	if err != nil {
		return &terminal.Error{Problem: fmt.Sprintf("cannot change IOModule %s: %s", module, terminal.Clean(err.Error())), Cause: err}
	}
	return nil
}
