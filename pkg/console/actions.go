package console

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/devices"
	"github.com/fieldplane/fieldplane/pkg/cli/machines"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/cli/units"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// nextUserAfter is how long a stop command of a person may take, until the station sends it too.
const nextUserAfter = 4 * time.Second

// Action is what a user does on the page. It has one of these.
type Action struct {
	ID int64 `json:"id"`

	Command *struct {
		Unit     string                   `json:"unit"`
		Name     physical.UnitCommandName `json:"name"`
		Reason   string                   `json:"reason,omitempty"`
		Override bool                     `json:"override,omitempty"`
		// Run is the id for the run that START begins.
		Run string `json:"run,omitempty"`
	} `json:"command,omitempty"`
	Write *struct {
		Unit string `json:"unit"`
		// Values are by MODULE/TAG.
		Values map[string]string `json:"values"`
		Reason string            `json:"reason,omitempty"`
	} `json:"write,omitempty"`
	// Acknowledge names the occurrences that the user has seen.
	Acknowledge *struct {
		Alarms []Occurrence `json:"alarms"`
		Reason string       `json:"reason,omitempty"`
	} `json:"acknowledge,omitempty"`
	// Shelve shelves an alarm for some minutes, or with 0 minutes ends its shelf.
	Shelve *struct {
		Alarm   string `json:"alarm"`
		Reason  string `json:"reason,omitempty"`
		Minutes int    `json:"minutes"`
	} `json:"shelve,omitempty"`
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

// stops reports whether the action is HOLD, STOP or ABORT.
func (a *Action) stops() bool { return a.Command != nil && a.Command.Name.Stops() }

// reads reports whether the action only gets something to show.
func (a *Action) reads() bool { return a.Channels != nil || a.Trends != nil || a.Manifest != nil }

// runAs executes the action as each user in turn, until one succeeds. All users except the last have the time limit nextUserAfter.
func (a *Action) runAs(ctx context.Context, env connection.Environment, site string, users []connection.Target) (result any, err error) {
	for i, user := range users {
		attempt, cancel := ctx, func() {}
		if i < len(users)-1 {
			attempt, cancel = context.WithTimeout(ctx, nextUserAfter)
		}
		user.Namespace = site
		// The shared console must survive whatever a page sends.
		err = panics.Catch(func() (err error) {
			result, err = a.run(attempt, env, user)
			return err
		})
		cancel()
		// These answers are about the Unit, and are the same for each user.
		if err == nil || apierrors.IsConflict(err) || apierrors.IsInvalid(err) {
			break
		}
	}
	return result, err
}

// run executes the action in the namespace of the target, with the code of the plugin's commands.
func (a *Action) run(ctx context.Context, env connection.Environment, t connection.Target) (any, error) {
	switch {
	case a.Command != nil:
		spec := physical.UnitCommandSpec{
			Command: a.Command.Name, Reason: strings.TrimSpace(a.Command.Reason), Override: a.Command.Override,
			RunID: strings.TrimSpace(a.Command.Run),
		}
		return nil, units.Send(ctx, env, t, a.Command.Unit, spec)
	case a.Write != nil:
		var writes []physical.TagWrite
		for name, value := range a.Write.Values {
			writes = append(writes, physical.TagWrite{Tag: name, Value: value})
		}
		return nil, units.Write(ctx, env, t, a.Write.Unit, writes, strings.TrimSpace(a.Write.Reason))
	case a.Acknowledge != nil:
		return acknowledge(ctx, t, a.Acknowledge.Alarms, strings.TrimSpace(a.Acknowledge.Reason))
	case a.Shelve != nil:
		return nil, shelve(ctx, t, a.Shelve.Alarm, strings.TrimSpace(a.Shelve.Reason), time.Duration(a.Shelve.Minutes)*time.Minute)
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
		return nil, terminal.NewError("the page is newer than the console", "Reload the page.")
	}
}

// acknowledge acknowledges occurrences of alarms. It returns the number of alarms that have begun again, and so still wait for a user.
// It sends one request at a time, so that a HOLD does not queue behind a flood.
func acknowledge(ctx context.Context, t connection.Target, seen []Occurrence, reason string) (int, error) {
	begunAgain := 0
	for _, occurrence := range seen {
		request := &physical.AlarmAcknowledgeRequest{
			Spec: physical.AlarmAcknowledgeRequestSpec{OccurrenceID: occurrence.ID, Reason: reason},
		}
		attempt, cancel := context.WithTimeout(ctx, connection.ReadTimeout)
		_, err := t.Client.PhysicalV1alpha1().Alarms(t.Namespace).Acknowledge(attempt, occurrence.Name, request, metav1.CreateOptions{})
		cancel()
		switch {
		case apierrors.IsConflict(err):
			begunAgain++
		case connection.NotFound(err, occurrence.Name):
			// The alarm has ended, and another user was faster.
		case err != nil:
			return 0, err
		}
	}
	return begunAgain, nil
}

// shelve shelves an alarm, or without a duration ends its shelf.
func shelve(ctx context.Context, t connection.Target, alarm, reason string, duration time.Duration) error {
	request := &physical.AlarmShelveRequest{Spec: physical.AlarmShelveRequestSpec{Unshelve: true}}
	if duration != 0 {
		request.Spec = physical.AlarmShelveRequestSpec{Duration: &metav1.Duration{Duration: duration}, Reason: reason}
	}
	ctx, cancel := context.WithTimeout(ctx, connection.ReadTimeout)
	defer cancel()
	_, err := t.Client.PhysicalV1alpha1().Alarms(t.Namespace).Shelve(ctx, alarm, request, metav1.CreateOptions{})
	return err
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
