package view

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// Notice is information for users that is not an alarm. It has no sound and needs no acknowledgement.
type Notice struct {
	// Subject and What are a sentence. The page emphasizes the subject.
	Subject string `json:"subject"`
	What    string `json:"what"`
	Todo    string `json:"todo,omitempty"`
	// Until is when it ends, or 0.
	Until int64 `json:"until,omitempty"`
	// Link is the page that helps.
	Link string `json:"link"`
}

// waitingMachines returns a notice for each action of a user that machines wait for.
func waitingMachines(s *snapshot.Site) []Notice {
	var approval, reboot, consent []string
	for _, machine := range s.Machines {
		name := machinename.Of(machine)
		switch machinestate.Of(machine).Need {
		case machinestate.NeedsApproval:
			approval = append(approval, name)
		case machinestate.NeedsReboot:
			reboot = append(reboot, name)
		case machinestate.NeedsConsent:
			consent = append(consent, name)
		}
	}
	var notices []Notice
	add := func(names []string, action, todo string) {
		notice := Notice{Subject: fmt.Sprintf("%d machines", len(names)), What: "wait for " + action + ".", Todo: todo, Link: "machines"}
		if len(names) == 1 {
			notice.Subject = names[0]
			notice.What = "waits for " + action + "."
		}
		if len(names) > 0 {
			notices = append(notices, notice)
		}
	}
	add(approval, "approval", "Compare each one with its own screen, then approve it.")
	add(reboot, "a reboot", "Reboot each one when no Unit needs it.")
	add(consent, "consent", "Bring the Units to rest, or give consent.")
	return notices
}

// suppressed returns what cannot raise an alarm now: devices that are out of service, and limits that apply only while a Unit runs.
func suppressed(s *snapshot.Site, now time.Time) []Notice {
	var notices []Notice
	for _, name := range slices.Sorted(maps.Keys(s.Modules)) {
		if out := s.Modules[name].OutOfServiceAt(now); out != nil {
			notices = append(notices, Notice{
				Subject: name, What: "is out of service: " + prose.Sentence(out.Reason),
				Until: milliseconds(&out.Until), Link: "devices/" + name,
			})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Units)) {
		if status := &s.Units[name].Status; status.State == physical.UnitRunning || status.MonitorOnly {
			continue
		}
		var tags []string
		for _, part := range s.Parts[name] {
			for i := range part.Spec.Tags {
				if tag := &part.Spec.Tags[i]; tag.Alarm != nil && tag.Alarm.When == physical.AlarmWhileRunning {
					tags = append(tags, part.Name+"/"+tag.Name)
				}
			}
		}
		if len(tags) > 0 {
			notices = append(notices, Notice{
				Subject: name, What: "is not Running. These limits do not apply: " + strings.Join(tags, ", ") + ".", Link: "unit/" + name,
			})
		}
	}
	return notices
}
