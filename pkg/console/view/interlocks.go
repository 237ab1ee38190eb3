package view

import (
	"time"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Interlock is an interlock on the page of its Unit.
type Interlock struct {
	Name string `json:"name"`
	// Tag is MODULE/TAG, and Condition is when the interlock trips.
	Tag       string `json:"tag"`
	Condition string `json:"condition"`
	// State is clear, tripped, bad quality, caused the hold, not armed or unknown.
	State         string `json:"state"`
	OnlyRunning   bool   `json:"onlyRunning,omitempty"`
	OnlyAutomatic bool   `json:"onlyAutomatic,omitempty"`
	// Allows names the tags that a manual run can switch on while the interlock is Tolerated.
	Allows    []string `json:"allows,omitempty"`
	Tolerated bool     `json:"tolerated,omitempty"`
	Bypassed  bool     `json:"bypassed,omitempty"`
}

// Condition is a comparison in the spec of a Unit: completeWhen, or an entry of safeWhen.
type Condition struct {
	// Tag is MODULE/TAG.
	Tag       string `json:"tag"`
	Condition string `json:"condition"`
}

func interlocksOf(unit *physical.Unit, now time.Time) []Interlock {
	var all []Interlock
	for _, found := range frontend.Interlocks(unit, now) {
		all = append(all, Interlock{
			Name: found.Name, Tag: found.Tag, Condition: found.Describe(), State: found.State,
			OnlyRunning: found.Armed == physical.ArmedRunning, OnlyAutomatic: found.Manual == physical.ManualIgnore,
			Allows: found.Allows, Tolerated: found.Tolerated, Bypassed: found.Bypass != nil,
		})
	}
	return all
}

func completionOf(unit *physical.Unit) *Condition {
	when := unit.Spec.CompleteWhen
	if when == nil {
		return nil
	}
	return &Condition{Tag: when.Tag, Condition: frontend.DescribeCompletion(unit)}
}
