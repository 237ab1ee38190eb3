package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// nextUserAfter is how long a stop command may take with a person's credentials before it is sent with those of the station too.
const nextUserAfter = 4 * time.Second

// Action is what a user does on the page. The page sets ID, which returns in the Reply, Uptime, Site, and one other field.
type Action struct {
	ID int64 `json:"id"`
	// Uptime is the last Update.Uptime that the page had received. It gives the age of the action without the browser's clock.
	Uptime *int64 `json:"uptime,omitempty"`
	// Site is where the user has begun the action. The default is the site that the page shows.
	Site string `json:"site,omitempty"`

	Command *struct {
		// ID is optional. With it, the page can send the command again, or ask for its outcome.
		ID       string                   `json:"id,omitempty"`
		Unit     string                   `json:"unit"`
		Name     physical.UnitCommandName `json:"name"`
		Reason   string                   `json:"reason,omitempty"`
		Override bool                     `json:"override,omitempty"`
		// Batch is the id of the batch that the run of a START belongs to.
		Batch string `json:"batch,omitempty"`
		// Parameters are the values that START or RESTART sets.
		Parameters map[string]float64 `json:"parameters,omitempty"`
		// Typed has the texts of the parameters that the user has changed. readTyped adds their values to Parameters.
		Typed map[string]string `json:"typed,omitempty"`
		// Manual selects the manual form of START, RESTART or RESET.
		Manual bool `json:"manual,omitempty"`
		// ManualMinutes is the length of the manual run that START or RESTART begins. It is absent for an automatic run.
		ManualMinutes *int16 `json:"manualMinutes,omitempty"`
	} `json:"command,omitempty"`
	// Recall repeats the outcome of an earlier command, from the record in its Unit.
	Recall *struct {
		Unit string `json:"unit"`
		ID   string `json:"id"`
	} `json:"recall,omitempty"`
	// Recover restarts a Unit if its hold is still the one that the user has seen (Recoverable.Hold).
	Recover *struct {
		Unit   string `json:"unit"`
		ID     string `json:"id,omitempty"`
		Hold   string `json:"hold"`
		Reason string `json:"reason,omitempty"`
	} `json:"recover,omitempty"`
	Write *struct {
		Unit string `json:"unit"`
		// Tag is MODULE/TAG.
		Tag    string `json:"tag"`
		Value  string `json:"value"`
		Reason string `json:"reason,omitempty"`
		// Prefilled is true if the user has not changed the value that the page has offered.
		Prefilled bool `json:"prefilled,omitempty"`
	} `json:"write,omitempty"`
	// Acknowledge names the occurrences that the user has seen.
	Acknowledge *struct {
		Alarms []view.Occurrence `json:"alarms"`
		Reason string            `json:"reason,omitempty"`
	} `json:"acknowledge,omitempty"`
	// Shelve shelves an alarm for some minutes, or with 0 minutes ends its shelf.
	Shelve *struct {
		Alarm   string `json:"alarm"`
		Reason  string `json:"reason,omitempty"`
		Minutes int    `json:"minutes"`
	} `json:"shelve,omitempty"`
	Approve *Approval `json:"approve,omitempty"`
	Reject  *struct {
		Machine string `json:"machine"`
		Reason  string `json:"reason,omitempty"`
		// Withdraw ends the rejection.
		Withdraw bool `json:"withdraw,omitempty"`
	} `json:"reject,omitempty"`
	Reboot *struct {
		Machine string `json:"machine"`
	} `json:"reboot,omitempty"`
	// TimedOverride begins an override of a Unit or an IOModule for some minutes. With 0 minutes, it ends the override.
	TimedOverride *struct {
		Name    string                `json:"name"`
		Type    physical.OverrideType `json:"type"`
		Subject string                `json:"subject,omitempty"`
		Reason  string                `json:"reason,omitempty"`
		Minutes int16                 `json:"minutes"`
	} `json:"timedOverride,omitempty"`
	// Channels lists the channels of a device, or the values of those that match the filter.
	Channels *struct {
		Module string `json:"module"`
		Filter string `json:"filter,omitempty"`
		Values bool   `json:"values,omitempty"`
	} `json:"channels,omitempty"`
	// Add creates the IOModule of a device that a scan has found. DeviceManifest returns its manifest.
	Add            *ScannedDevice `json:"add,omitempty"`
	DeviceManifest *ScannedDevice `json:"deviceManifest,omitempty"`
	// Trends returns the last hour of tags, by MODULE/TAG.
	Trends *struct {
		Unit string   `json:"unit"`
		Tags []string `json:"tags"`
	} `json:"trends,omitempty"`
	// Manifest returns a ControlModule with tags for the selected channels.
	Manifest *TagSelection `json:"manifest,omitempty"`
}

// stops reports whether the action is HOLD, STOP or ABORT.
func (a *Action) stops() bool { return a.Command != nil && a.Command.Name.Stops() }

// reads reports whether the action only gets something to show.
func (a *Action) reads() bool {
	readsDevice := a.Channels != nil || a.Manifest != nil || a.DeviceManifest != nil
	return readsDevice || a.Trends != nil || a.Recall != nil
}

// readTyped parses the typed parameters of a command, and checks their ranges. The Unit is nil if the user may not read it.
func (a *Action) readTyped(unit *physical.Unit) error {
	values := map[string]float64{}
	maps.Copy(values, a.Command.Parameters)
	for _, name := range slices.Sorted(maps.Keys(a.Command.Typed)) {
		declared := frontend.DeclaredParameter(unit, name)
		label := cmp.Or(declared.Description, name)
		value, err := frontend.ParseParameter(unit, name, label, a.Command.Typed[name])
		if err != nil {
			return err
		}
		if rule := plantconfig.RangeRule(declared, value); rule != "" {
			return frontend.NewError("nothing was sent: "+label+" "+rule, "")
		}
		values[name] = value
	}
	a.Command.Parameters = values
	return nil
}

// runAs executes the action as the first user, and as the next one if that fails or takes nextUserAfter. The first success ends all
// attempts. There are two users only for a stop command at a station: the person who is logged in, and then the station.
func (a *Action) runAs(ctx context.Context, timers frontend.Timers, site string, users []frontend.Target) (any, error) {
	type outcome struct {
		result any
		err    error
	}
	var attempts sync.WaitGroup
	defer attempts.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	action := *a
	if a.Command != nil {
		// All users send the same id, so that the server executes the command once.
		action.Command = new(*a.Command)
		action.Command.ID = cmp.Or(a.Command.ID, string(uuid.NewUUID()))
	}
	outcomes := make(chan outcome, len(users))
	var failed outcome
	for begun, ended := 0, 0; ended < len(users); {
		if begun < len(users) {
			user := users[begun]
			user.Namespace = site
			begun++
			attempts.Go(func() {
				var one outcome
				// Turn a panic into an error, so that one page cannot crash the console for all other pages.
				one.err = panics.Catch(func() (err error) {
					one.result, err = action.run(ctx, timers, user)
					return err
				})
				outcomes <- one
			})
		}
		select {
		case <-time.After(nextUserAfter):
		case one := <-outcomes:
			ended++
			sameForAllUsers := apierrors.IsConflict(one.err) || apierrors.IsInvalid(one.err)
			if one.err == nil || sameForAllUsers {
				return one.result, one.err
			}
			// The refusal of one user does not undo what another has sent.
			if !frontend.IsUnfinished(failed.err) {
				failed = one
			}
		}
	}
	return failed.result, failed.err
}

// run executes the action in the namespace of the target.
func (a *Action) run(ctx context.Context, timers frontend.Timers, t frontend.Target) (any, error) {
	switch {
	case a.Command != nil:
		spec := physical.UnitCommandSpec{
			Command: a.Command.Name, Reason: strings.TrimSpace(a.Command.Reason), Override: a.Command.Override,
			BatchID: strings.TrimSpace(a.Command.Batch), ID: a.Command.ID,
		}
		for _, name := range slices.Sorted(maps.Keys(a.Command.Parameters)) {
			spec.Parameters = append(spec.Parameters, physical.ParameterValue{Name: name, Value: a.Command.Parameters[name]})
		}
		spec.Manual = a.Command.Manual
		if minutes := a.Command.ManualMinutes; minutes != nil {
			spec.ManualFor = &metav1.Duration{Duration: time.Duration(*minutes) * time.Minute}
		}
		command := frontend.Command{Timers: timers, Target: t, Unit: a.Command.Unit, Spec: spec, Timeout: frontend.CommandTimeout}
		return nil, execute(ctx, command)
	case a.Recall != nil:
		return nil, recall(ctx, frontend.Command{Target: t, Unit: a.Recall.Unit, Spec: physical.UnitCommandSpec{ID: a.Recall.ID}})
	case a.Recover != nil:
		spec := physical.UnitCommandSpec{
			Command: physical.CommandRestart, Reason: strings.TrimSpace(a.Recover.Reason),
			ID: cmp.Or(a.Recover.ID, string(uuid.NewUUID())),
		}
		return nil, recoverUnit(ctx, frontend.Command{
			Timers: timers, Target: t, Unit: a.Recover.Unit, Spec: spec, Timeout: frontend.CommandTimeout, ConfirmedHold: a.Recover.Hold,
		})
	case a.Write != nil:
		writes := []physical.TagWrite{{Tag: a.Write.Tag, Value: a.Write.Value}}
		if !a.Write.Prefilled {
			if err := frontend.CheckTypedValue(ctx, t, a.Write.Unit, writes[0]); err != nil {
				return nil, err
			}
		}
		return nil, frontend.WriteTags(ctx, t, a.Write.Unit, strings.TrimSpace(a.Write.Reason), writes)
	case a.Acknowledge != nil:
		return nil, acknowledge(ctx, t, a.Acknowledge.Alarms, strings.TrimSpace(a.Acknowledge.Reason))
	case a.Shelve != nil:
		return nil, shelve(ctx, t, a.Shelve.Alarm, strings.TrimSpace(a.Shelve.Reason), time.Duration(a.Shelve.Minutes)*time.Minute)
	case a.Approve != nil:
		return approve(ctx, t, *a.Approve)
	case a.Reject != nil && a.Reject.Withdraw:
		return nil, withdrawRejection(ctx, t, a.Reject.Machine)
	case a.Reject != nil:
		return nil, reject(ctx, t, a.Reject.Machine, strings.TrimSpace(a.Reject.Reason))
	case a.Reboot != nil:
		return nil, reboot(ctx, t, a.Reboot.Machine)
	case a.TimedOverride != nil:
		o := a.TimedOverride
		spec := physical.OverrideRequestSpec{Type: o.Type, Subject: o.Subject, Reason: strings.TrimSpace(o.Reason), End: o.Minutes == 0}
		if !spec.End {
			spec.Duration = &metav1.Duration{Duration: time.Duration(o.Minutes) * time.Minute}
		}
		_, err := frontend.Override(ctx, t, o.Name, spec)
		return nil, err
	case a.Channels != nil:
		return listChannels(ctx, t, a.Channels.Module, a.Channels.Filter, a.Channels.Values)
	case a.Add != nil:
		return nil, add(ctx, a.Add.addition(t))
	case a.DeviceManifest != nil:
		return deviceManifest(ctx, a.DeviceManifest.addition(t))
	case a.Trends != nil:
		return readTrends(ctx, t, a.Trends.Unit, a.Trends.Tags)
	case a.Manifest != nil:
		return tagManifest(ctx, t, *a.Manifest)
	default:
		return nil, frontend.NewError("the page is newer than the console", "Reload the page.")
	}
}
