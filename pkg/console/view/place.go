package view

import physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"

// Page names a view.
type Page string

// The views of the console.
const (
	PagePlant    Page = "plant"
	PageUnit     Page = "unit"
	PageAlarms   Page = "alarms"
	PageJournal  Page = "journal"
	PageMachines Page = "machines"
	PageDevices  Page = "devices"
)

// Filter selects records of the journal. An empty field selects all.
type Filter struct {
	Unit string              `json:"unit,omitempty"`
	Type physical.RecordType `json:"type,omitempty"`
	Run  string              `json:"run,omitempty"`
	User string              `json:"user,omitempty"`
	// Batch selects the records of its runs.
	Batch string `json:"batch,omitempty"`
	// Steps adds the successful steps to the report of a run.
	Steps bool `json:"steps,omitempty"`
	// Since and Before are times in milliseconds.
	Since  int64 `json:"since,omitempty"`
	Before int64 `json:"before,omitempty"`
}
