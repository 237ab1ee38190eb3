package channels

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// In a diagnosis, the probe tries different reads to find the quirks of a device, such as wrong values in large reads.
//
// That can disturb production. All devices behind one gateway share one line. A request that the device ignores blocks the line until its
// timeout. Meanwhile the tags of a running Unit get no new values, and a stale value can trip an interlock, which holds the Unit. So this
// file chooses the addresses that are safe to test, and cancels the diagnosis if an affected Unit starts.

const (
	// maxQuirks limits the number of quirks of a device.
	maxQuirks = 32
	// startPollInterval is how often a diagnosis checks whether a Unit has started.
	startPollInterval = 250 * time.Millisecond
)

// scope collects the addresses to test. They come only from stored objects, never from the request of the user.
type scope struct {
	channels plantconfig.Channels
	// points has the addresses of each group; a Point is an address with its data type. keys lists the groups in the order of their
	// creation, and count is the number of all points.
	keys   []groupKey
	points map[groupKey][]*reading.Point
	count  int
	// omissionReason explains why addresses are left out, or is nil.
	omissionReason *quirk.Finding
	// unitsToWatch are the Units that depend on the line, but are held or at rest now. The diagnosis ends if one of them starts.
	unitsToWatch sets.Set[types.NamespacedName]
}

// groupKey identifies a group: the tags that a runtime reads together. Channels without a tag form the group with the zero key.
type groupKey struct {
	unit        string
	period      time.Duration
	inCondition bool
}

// diagnose lets the probe at an address diagnose a device. It ends the diagnosis if a Unit starts that depends on the line.
func (r *Reader) diagnose(ctx context.Context, module *physical.IOModule, address string) (*physical.IOModuleChannels, error) {
	s, err := r.scopeOf(ctx, module)
	if err != nil {
		return nil, err
	}
	query := probeapi.ChannelQuery{Quirks: true}
	for _, key := range s.keys {
		query.Groups = append(query.Groups, quirk.Group{Period: key.period, Channels: reading.NewBatch(s.points[key]).Channels})
	}
	// The request and the watch for a start run concurrently. Whichever ends first cancels the other.
	diagnosing, cancel := context.WithCancel(ctx)
	started := make(chan string, 1)
	go func() {
		defer cancel()
		started <- r.awaitStart(diagnosing, s.unitsToWatch)
	}()
	page, err := r.ask(diagnosing, module.Namespace, address, string(module.UID), query)
	cancel()
	switch unit := <-started; {
	case err == nil:
		return quirksOf(page.Quirks, s.omissionReason), nil
	case unit != "":
		return quirksOf(nil, couldHold(unit)), nil
	default:
		return nil, apiError(ctx, module, err)
	}
}

// awaitStart returns the name of a Unit that has started or cannot be read, or "" when ctx ends.
func (r *Reader) awaitStart(ctx context.Context, units sets.Set[types.NamespacedName]) string {
	for wakeup.Sleep(ctx, startPollInterval) {
		for key := range units {
			unit, err := r.unitOf(ctx, key)
			mayHaveStarted := err != nil || canBeHeld(unit)
			if ctx.Err() == nil && mayHaveStarted {
				return key.Name
			}
		}
	}
	return ""
}

// scopeOf chooses the addresses to test. A Unit depends on the line if it has a tag there that is a watchdog or is used in a condition.
// These Units decide the scope:
//
//	none of them can be held now              all tags of the IOModule, and its other channels
//	they all tolerate one ignored request     only the tags, because runtimes read those anyway
//	one does not tolerate such a request      nothing
func (r *Reader) scopeOf(ctx context.Context, module *physical.IOModule) (*scope, error) {
	spec, err := r.specOf(ctx, module)
	if err != nil {
		return nil, err
	}
	s := &scope{
		channels:     plantconfig.ChannelsOf(spec),
		points:       map[groupKey][]*reading.Point{},
		unitsToWatch: sets.New[types.NamespacedName](),
	}
	// specs has the IOModules on the line by name, and units are the Units that use them.
	specs, units := r.index.OnLineOf(module)
	specs[module.Name] = spec
	// riskOfHold is set if an active Unit depends on the line. It explains to the user why channels without a tag are left out.
	var riskOfHold *quirk.Finding
	for _, key := range units {
		unit, err := r.unitOf(ctx, key)
		if err != nil {
			return nil, apierrors.NewServiceUnavailable(fmt.Sprintf("cannot read Unit %s: %v", key.Name, err))
		}
		config := plantconfig.Of(plantconfig.Objects{Unit: unit, ControlModules: r.index.ControlModulesOf(key)})
		usedInCondition := map[runtimeapi.TagKey]bool{}
		for _, reference := range config.Logic.References() {
			usedInCondition[reference.Tag] = usedInCondition[reference.Tag] || reference.Condition != nil
		}
		for tag := range config.AllTags(specs) {
			period := ptr.Deref(tag.Period, scalar.Duration{Duration: plantconfig.DefaultPeriod}).Duration
			onLine := specs[tag.IOModule] != nil
			holdsIfLate := usedInCondition[tag.TagKey] || tag.Role == physical.TagRoleWatchdog
			dependsOnLine := onLine && holdsIfLate
			switch {
			case !dependsOnLine:
			// A delay on this line cannot hold the Unit through this tag.
			case !canBeHeld(unit):
				// A delay does no harm now, but the diagnosis must end if the Unit starts.
				s.unitsToWatch.Insert(key)
			case !toleratesDelay(period, plantconfig.BlockingTime(spec)):
				// Diagnose nothing, because one ignored request could make this tag stale.
				return &scope{omissionReason: couldHold(key.Name)}, nil
			default:
				// The active Unit tolerates one ignored request. Diagnose only the addresses that runtimes read anyway.
				riskOfHold = couldHold(key.Name)
			}
			if tag.IOModule == module.Name && tag.Access != physical.AccessWrite {
				s.add(groupKey{key.Name, period, usedInCondition[tag.TagKey]}, &tag)
			}
		}
	}
	s.addOtherChannels(riskOfHold)
	return s, nil
}

// toleratesDelay reports whether a tag stays fresh if one read is delayed. A value is stale after three periods. One period passes before
// the next read is due, and half a period is reserved for that read. So a tag with a period of 1 s tolerates 1.5 s.
func toleratesDelay(period, delay time.Duration) bool { return delay <= period*3/2 }

// unitOf returns a Unit, or an empty one: ControlModules can exist before their Unit.
func (r *Reader) unitOf(ctx context.Context, key types.NamespacedName) (*physical.Unit, error) {
	unit, err := r.objects.Units(key.Namespace).Get(ctx, key.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return &physical.Unit{ObjectMeta: metav1.ObjectMeta{Name: key.Name}}, nil
	}
	return unit, err
}

// canBeHeld reports whether a late value could interrupt a Unit: it is active, and not already Held. A missing Unit has no state.
func canBeHeld(unit *physical.Unit) bool {
	state := isa88.State(unit.Status.State)
	if state == "" || state == isa88.Held {
		return false
	}
	return isa88.Active(state)
}

func couldHold(unit string) *quirk.Finding {
	return new(quirk.Incomplete("a slow response could hold Unit "+unit, "Run the command again while the Unit is held or at rest"))
}

// addOtherChannels adds the declared channels that no tag reads. If riskOfHold is not nil, it adds none, and reports that finding instead.
func (s *scope) addOtherChannels(riskOfHold *quirk.Finding) {
	used := map[string]bool{}
	for _, points := range s.points {
		for _, point := range points {
			used[point.Channel.Address] = true
		}
	}
	for tag := range s.channels.TagsFrom(plantconfig.Source{Channels: []string{"*"}}) {
		if resolved, _ := s.channels.Resolve(&tag); used[resolved.Address] {
			continue
		}
		// No tag reads this channel. Stop if the scope is already full, or if there is a risk of a hold. The risk is checked inside the
		// loop, so that the user hears of it only if a channel is really left out.
		s.omissionReason = cmp.Or(s.omissionReason, riskOfHold)
		if s.omissionReason != nil {
			return
		}
		s.add(groupKey{}, &tag)
	}
}

// add adds a valid tag to a group.
func (s *scope) add(key groupKey, tag *plantconfig.Tag) {
	if s.count == probeapi.MaxDeviceChannels {
		s.omissionReason = new(quirk.Incomplete(fmt.Sprint("there are more than ", s.count),
			"Compare the other values with the device's display"))
		return
	}
	resolved, problem := s.channels.Resolve(tag)
	if problem != nil {
		return
	}
	if s.points[key] == nil {
		s.keys = append(s.keys, key)
	}
	// Names have the form CONTROLMODULE/TAG. Remove the slash that remains for a channel without a ControlModule.
	resolved.Name = strings.TrimPrefix(resolved.Name, "/")
	s.points[key] = append(s.points[key], new(reading.PointOf(&resolved)))
	s.count++
}

// quirksOf converts the findings of a probe to the API type, and appends omissionReason unless it is nil. It limits the number and the
// length of the findings, because users who can edit the namespace control the probe.
func quirksOf(findings []quirk.Finding, omissionReason *quirk.Finding) *physical.IOModuleChannels {
	findings = findings[:min(len(findings), maxQuirks)]
	if omissionReason != nil {
		findings = append(findings, *omissionReason)
	}
	out := &physical.IOModuleChannels{}
	for _, found := range findings {
		out.Quirks = append(out.Quirks, physical.DeviceQuirk{
			Evidence: sanitize(found.Evidence), Remedy: sanitize(found.Remedy),
			Patch: sanitize(found.Patch), Type: physical.QuirkType(sanitize(found.Type)),
		})
	}
	return out
}
