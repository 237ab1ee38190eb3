package v1alpha1

// Values of JournalRecord.Action. Some types of record use other values: Command has the name of the command, Step has the name of the
// sequence, and State, Device and Machine have the new state, phase or step.
//
// A Gap record marks a period for which records may be missing, and its action gives the cause.
const (
	// ActionBegan and ActionEnded are for runs, overrides and alarms. ActionBegan is also for the first cause of a hold.
	ActionBegan = "Began"
	ActionEnded = "Ended"
	// ActionCauseAdded is for each further cause of a hold.
	ActionCauseAdded = "CauseAdded"
	// ActionParameters is for the parameters, the Setpoints and the mode with which a run begins or continues.
	ActionParameters = "Parameters"
	// ActionRules is for the conditions, sequences, safe values and alarm limits with which a run begins.
	ActionRules = "Rules"
	// ActionResult is for the single record of why a run has ended. It includes the counted amount and the final key values.
	ActionResult = "Result"

	// ActionTripped and ActionCleared are for interlocks.
	ActionTripped = "Tripped"
	ActionCleared = "Cleared"
	// ActionDisarmed is for a trip that the Unit's new state or a comparison in "and" has ended. Its cause may remain.
	ActionDisarmed = "Disarmed"
	// ActionSafeValues and ActionCommand are for stops.
	ActionSafeValues = "SafeValues"
	ActionCommand    = "Command"

	// ActionCreated, ActionUpdated and ActionDeleted are for edits.
	ActionCreated = "Created"
	ActionUpdated = "Updated"
	ActionDeleted = "Deleted"
	// ActionRemoved is for the end of a deletion that a finalizer has delayed.
	ActionRemoved = "Removed"

	// ActionAcknowledged, ActionShelved and ActionUnshelved are for alarms.
	ActionAcknowledged = "Acknowledged"
	ActionShelved      = "Shelved"
	ActionUnshelved    = "Unshelved"
	// ActionActive is for an alarm that is already active when a run begins, or when the alarm begins to affect a Unit.
	ActionActive = "Active"
	// ActionSuppressed is for an Alarm that a root cause now suppresses.
	ActionSuppressed = "Suppressed"

	// ActionWrite is for writes.
	ActionWrite = "Write"

	// ActionApproved, ActionRejected, ActionWithdrawn and ActionConsented are for approvals.
	ActionApproved  = "Approved"
	ActionRejected  = "Rejected"
	ActionWithdrawn = "Withdrawn"
	ActionConsented = "Consented"

	// ActionKubeconfig and ActionTalosconfig are for credentials.
	ActionKubeconfig  = "Kubeconfig"
	ActionTalosconfig = "Talosconfig"

	// ActionDiscoveryRequested and ActionBootstrapped are for machines.
	ActionDiscoveryRequested = "DiscoveryRequested"
	ActionBootstrapped       = "Bootstrapped"

	// ActionRequested, ActionTaken and ActionFailed are for backups.
	ActionRequested = "Requested"
	ActionTaken     = "Taken"
	ActionFailed    = "Failed"

	// ActionRestored is for a restore of the store, and for the gap that a restore of the journal leaves.
	ActionRestored = "Restored"
	// ActionRead is for exports.
	ActionRead = "Read"

	// ActionDropped is for a gap because the queue was full, or the database rejected a record.
	ActionDropped = "Dropped"
	// ActionInterrupted is for a gap because a server exited before it could store all records.
	ActionInterrupted = "Interrupted"
	// ActionLost is for a gap because the database was damaged, deleted, or replaced by an older copy.
	ActionLost = "Lost"
	// ActionUnconfirmed is for a gap after a write that the store did not confirm.
	ActionUnconfirmed = "Unconfirmed"
	// ActionUnobserved is for a gap of a Unit: no runtime observed its equipment, or its events were lost.
	ActionUnobserved = "Unobserved"
	// ActionTrimmed is for a gap because records were deleted early, to keep the namespace within its storage budget.
	ActionTrimmed = "Trimmed"
)

// Field selectors of JournalRecords. Only since and before filter out records of the type Gap, because the missing records could have
// matched any other selector.
const (
	// RecordTypeField, RecordUnitField, RecordRunField and RecordActorField select by the field of that name.
	RecordTypeField  = "type"
	RecordUnitField  = "unit"
	RecordRunField   = "runID"
	RecordActorField = "actor"
	// RecordKindField and RecordNameField select by the object.
	RecordKindField = "object.kind"
	RecordNameField = "object.name"
	// RecordSinceField selects what occurred at or after a time in RFC 3339, and RecordBeforeField what occurred before one.
	RecordSinceField  = "since"
	RecordBeforeField = "before"
	// RecordOrderField with the value RecordOrderNewestFirst reverses the order of a list.
	RecordOrderField       = "order"
	RecordOrderNewestFirst = "NewestFirst"
)
