package v1alpha1

// docs/reference/conditions.md explains each reason. A reason that several conditions share is listed with the first.
// Add a reason only if a program or an alert would branch on it. All other differences belong in the message.

// ReasonAsExpected is the reason of a condition that shows no problem.
const ReasonAsExpected = "AsExpected"

// Reasons of Ready of a TalosCluster while it is True. Otherwise it has the reason of a machine, a blocker or another condition.
const (
	ReasonReady            = "Ready"
	ReasonPaused           = "Paused"
	ReasonAwaitingApproval = "AwaitingApproval"
)

// Reasons of Reconciling of a TalosCluster. They are also the names of the health in Argo CD.
const (
	ReasonProgressing = "Progressing"
	ReasonSuspended   = "Suspended"
)

// Reasons of BundleReady of a TalosCluster.
const (
	ReasonBundleRotated           = "BundleRotated"
	ReasonBundleNotFound          = "BundleNotFound"
	ReasonBundleInvalid           = "BundleInvalid"
	ReasonBundleNotForThisCluster = "BundleNotForThisCluster"
	ReasonBundleUnreadable        = "BundleUnreadable"
)

// Reasons of DiscoveryReady of a TalosCluster.
const (
	ReasonNoRanges           = "NoRanges"
	ReasonInvalidRanges      = "InvalidRanges"
	ReasonRegistrationFailed = "RegistrationFailed"
)

// Reasons of Bootstrapped of a TalosCluster.
const (
	ReasonNoControlPlane       = "NoControlPlane"
	ReasonAwaitingControlPlane = "AwaitingControlPlane"
	ReasonIdentityMismatch     = "IdentityMismatch"
	ReasonEtcdUnknown          = "EtcdUnknown"
	ReasonBootstrapping        = "Bootstrapping"
	ReasonOutcomeUnknown       = "OutcomeUnknown"
	ReasonRefused              = "Refused"
	ReasonBootstrapped         = "Bootstrapped"
)

// Reasons of BackedUp of a TalosCluster.
const (
	ReasonBackedUp            = "BackedUp"
	ReasonRetentionFailed     = "RetentionFailed"
	ReasonFirstBackup         = "FirstBackup"
	ReasonBackupSecretInvalid = "BackupSecretInvalid"
	ReasonSnapshotFailed      = "SnapshotFailed"
	ReasonTargetFailed        = "TargetFailed"
)

// Reasons of Events of a TalosCluster.
const (
	ReasonWeakIdentity        = "WeakIdentity"
	ReasonIdentityCollision   = "IdentityCollision"
	ReasonIdentityClaimed     = "IdentityClaimed"
	ReasonSharesHardware      = "SharesHardware"
	ReasonSeveralEtcdClusters = "SeveralEtcdClusters"
	ReasonCertificateIssued   = "CertificateIssued"
)

// Reasons of Rendered and Configured of a TalosMachine.
const (
	ReasonRenderFailed              = "RenderFailed"
	ReasonClusterNotFound           = "ClusterNotFound"
	ReasonEndpointInvalid           = "EndpointInvalid"
	ReasonFingerprintRequired       = "FingerprintRequired"
	ReasonFingerprintMismatch       = "FingerprintMismatch"
	ReasonUnreachable               = "Unreachable"
	ReasonNodeError                 = "NodeError"
	ReasonNotInMaintenance          = "NotInMaintenance"
	ReasonInstallDiskNotFound       = "InstallDiskNotFound"
	ReasonInstallDiskChanged        = "InstallDiskChanged"
	ReasonRoleDiskNotFound          = "RoleDiskNotFound"
	ReasonBootMediumChanged         = "BootMediumChanged"
	ReasonNoMatchingInstaller       = "NoMatchingInstaller"
	ReasonSharedHardwareNotAccepted = "SharedHardwareNotAccepted"
	ReasonDuplicateValue            = "DuplicateValue"
	ReasonMachineBusy               = "MachineBusy"
	ReasonApplied                   = "Applied"
	ReasonAdopted                   = "Adopted"
)

// Reasons of Ready of a TalosMachine.
const (
	ReasonNotReady           = "NotReady"
	ReasonNotRunning         = "NotRunning"
	ReasonAwaitingBootstrap  = "AwaitingBootstrap"
	ReasonLeavingMaintenance = "LeavingMaintenance"
	ReasonBackInMaintenance  = "BackInMaintenance"
	ReasonInstallationFailed = "InstallationFailed"
	ReasonUntrusted          = "Untrusted"
	ReasonWaitingForTime     = "WaitingForTime"
	ReasonClockSkew          = "ClockSkew"
)

// Reasons of UpToDate of a TalosMachine. It also uses OperationFailed.
const (
	ReasonUpToDate            = "UpToDate"
	ReasonRebootRequired      = "RebootRequired"
	ReasonChangeRefused       = "ChangeRefused"
	ReasonChangeUnverified    = "ChangeUnverified"
	ReasonRolledBack          = "RolledBack"
	ReasonWaitingForLock      = "WaitingForLock"
	ReasonWaitingForHealth    = "WaitingForHealth"
	ReasonUpdating            = "Updating"
	ReasonNotObserved         = "NotObserved"
	ReasonDriftNotAccepted    = "DriftNotAccepted"
	ReasonImagePullFailed     = "ImagePullFailed"
	ReasonWaitingForUnits     = "WaitingForUnits"
	ReasonTalosDiffers        = "TalosDiffers"
	ReasonManifestsNotApplied = "ManifestsNotApplied"
	ReasonWaitingForUpgrade   = "WaitingForUpgrade"
	ReasonRenderingChanged    = "RenderingChanged"
)

// ReasonChangedOnTheMachine is the reason of Drifted of a TalosMachine.
const ReasonChangedOnTheMachine = "ChangedOnTheMachine"

// Reasons of TaintsApplied of a TalosMachine.
const (
	ReasonNodeNotFound  = "NodeNotFound"
	ReasonTaintConflict = "TaintConflict"
)

// Reasons of Events of a TalosMachine about its operation.
const (
	ReasonOperationWaiting   = "OperationWaiting"
	ReasonOperationStep      = "OperationStep"
	ReasonOperationFailed    = "OperationFailed"
	ReasonOperationCompleted = "OperationCompleted"
	ReasonRemovalRequested   = "RemovalRequested"
	ReasonConsentChanged     = "ConsentChanged"
)

// Reasons of blockers and warnings. They also use Paused, WaitingForLock, WaitingForHealth, Updating and Unreachable.
const (
	ReasonWaitingForDrain  = "WaitingForDrain"
	ReasonUnitMoves        = "UnitMoves"
	ReasonUnitNeedsMachine = "UnitNeedsMachine"
	ReasonHoldUnavailable  = "HoldUnavailable"
	ReasonQuorumLoss       = "QuorumLoss"
	ReasonDrainImpossible  = "DrainImpossible"
	ReasonHealthUnknown    = "HealthUnknown"
	ReasonOperationUnsafe  = "OperationUnsafe"
	ReasonUpgradePaused    = "UpgradePaused"
	ReasonWindowClosed     = "WindowClosed"
	ReasonUpgradeFailed    = "UpgradeFailed"
	ReasonCannotUpgrade    = "CannotUpgrade"
	ReasonTalosTooOld      = "TalosTooOld"
	ReasonRequestFailed    = "RequestFailed"
)

// Reasons of the warnings of a TalosMachine.
const (
	ReasonSeveralNodes      = "SeveralNodes"
	ReasonSurplusEtcdMember = "SurplusEtcdMember"
	ReasonRoleVolumeFailed  = "RoleVolumeFailed"
)

// Reasons of ApprovalLapsed of a TalosMachine.
const (
	ReasonErased   = "Erased"
	ReasonReplaced = "Replaced"
	ReasonRestored = "Restored"
)
