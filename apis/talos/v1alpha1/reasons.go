package v1alpha1

// docs/reference/conditions.md explains each reason. A reason that several conditions share is listed with the first.

// Reasons of Ready of a TalosCluster while it is True. Otherwise it has the reason of another condition.
const (
	ReasonReady            = "Ready"
	ReasonPaused           = "Paused"
	ReasonAwaitingApproval = "AwaitingApproval"
)

// Reasons of BundleReady of a TalosCluster.
const (
	ReasonBundleFound             = "BundleFound"
	ReasonBundleRotated           = "BundleRotated"
	ReasonBundleNotFound          = "BundleNotFound"
	ReasonBundleInvalid           = "BundleInvalid"
	ReasonBundleNotForThisCluster = "BundleNotForThisCluster"
	ReasonBundleUnreadable        = "BundleUnreadable"
)

// Reasons of DiscoveryReady of a TalosCluster.
const (
	ReasonSweeping           = "Sweeping"
	ReasonNoRanges           = "NoRanges"
	ReasonInvalidRanges      = "InvalidRanges"
	ReasonRegistrationFailed = "RegistrationFailed"
)

// Reasons of Bootstrapped of a TalosCluster.
const (
	ReasonNoControlPlane            = "NoControlPlane"
	ReasonAwaitingControlPlane      = "AwaitingControlPlane"
	ReasonControlPlaneUnreachable   = "ControlPlaneUnreachable"
	ReasonControlPlaneInMaintenance = "ControlPlaneInMaintenance"
	ReasonControlPlaneUntrusted     = "ControlPlaneUntrusted"
	ReasonControlPlaneBusy          = "ControlPlaneBusy"
	ReasonIdentityMismatch          = "IdentityMismatch"
	ReasonEtcdUnknown               = "EtcdUnknown"
	ReasonBootstrapping             = "Bootstrapping"
	ReasonOutcomeUnknown            = "OutcomeUnknown"
	ReasonRefused                   = "Refused"
	ReasonBootstrapped              = "Bootstrapped"
	ReasonEtcdFound                 = "EtcdFound"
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
	ReasonRendered                  = "Rendered"
	ReasonRenderFailed              = "RenderFailed"
	ReasonClusterNotFound           = "ClusterNotFound"
	ReasonEndpointNotSet            = "EndpointNotSet"
	ReasonFingerprintRequired       = "FingerprintRequired"
	ReasonFingerprintMismatch       = "FingerprintMismatch"
	ReasonUnreachable               = "Unreachable"
	ReasonNotTalos                  = "NotTalos"
	ReasonNodeError                 = "NodeError"
	ReasonNotInMaintenance          = "NotInMaintenance"
	ReasonIdentityAbsent            = "IdentityAbsent"
	ReasonInstallDiskNotFound       = "InstallDiskNotFound"
	ReasonInstallDiskChanged        = "InstallDiskChanged"
	ReasonSharedHardwareNotAccepted = "SharedHardwareNotAccepted"
	ReasonDuplicateValue            = "DuplicateValue"
	ReasonMachineBusy               = "MachineBusy"
	ReasonApplied                   = "Applied"
	ReasonAppliedUnconfirmed        = "AppliedUnconfirmed"
	ReasonAdopted                   = "Adopted"
)

// Reasons of Ready of a TalosMachine.
const (
	ReasonNotReady           = "NotReady"
	ReasonNotRunning         = "NotRunning"
	ReasonAwaitingBootstrap  = "AwaitingBootstrap"
	ReasonInstallTimedOut    = "InstallTimedOut"
	ReasonLeavingMaintenance = "LeavingMaintenance"
	ReasonBackInMaintenance  = "BackInMaintenance"
	ReasonInstallationFailed = "InstallationFailed"
	ReasonAnotherMachine     = "AnotherMachine"
	ReasonUntrusted          = "Untrusted"
	ReasonWaitingForTime     = "WaitingForTime"
	ReasonClockWrong         = "ClockWrong"
	ReasonDenied             = "Denied"
)

// Reasons of UpToDate of a TalosMachine. It also uses OperationFailed.
const (
	ReasonUpToDate         = "UpToDate"
	ReasonNotAnswering     = "NotAnswering"
	ReasonAnswersElsewhere = "AnswersElsewhere"
	ReasonRebootRequired   = "RebootRequired"
	ReasonChangeRefused    = "ChangeRefused"
	ReasonChangeUnverified = "ChangeUnverified"
	ReasonWaitingForLock   = "WaitingForLock"
	ReasonWaitingForHealth = "WaitingForHealth"
	ReasonUpdating         = "Updating"
	ReasonRebooting        = "Rebooting"
	ReasonNotObserved      = "NotObserved"
	ReasonDriftNotAccepted = "DriftNotAccepted"
	ReasonNetworkChanged   = "NetworkChanged"
	ReasonImagePullFailed  = "ImagePullFailed"
	ReasonWaitingForUnits  = "WaitingForUnits"
	ReasonTalosDiffers     = "TalosDiffers"

	ReasonManifestsNotApplied = "ManifestsNotApplied"
)

// Reasons of UpToDate of a TalosMachine whose change the server holds back.
const (
	ReasonWaitingForUpgrade = "WaitingForUpgrade"
	ReasonRenderingChanged  = "RenderingChanged"
)

// Reasons of the Events of an upgrade of Kubernetes.
const (
	ReasonKubernetesUpgradeStarted  = "KubernetesUpgradeStarted"
	ReasonKubernetesUpgradeFailed   = "KubernetesUpgradeFailed"
	ReasonKubernetesUpgradeComplete = "KubernetesUpgradeComplete"
)

// Reasons of Drifted and RebootRequired of a TalosMachine.
const (
	ReasonAsSent              = "AsSent"
	ReasonChangedOnTheMachine = "ChangedOnTheMachine"
	ReasonUnreadable          = "Unreadable"
	ReasonNotRequired         = "NotRequired"
)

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

// Reasons of blockers and warnings. They also use Paused, WaitingForLock, WaitingForHealth, Updating and NotAnswering.
const (
	ReasonWaitingForDrain    = "WaitingForDrain"
	ReasonUnitMoves          = "UnitMoves"
	ReasonUnitNeedsMachine   = "UnitNeedsMachine"
	ReasonHoldUnavailable    = "HoldUnavailable"
	ReasonQuorumLoss         = "QuorumLoss"
	ReasonDrainImpossible    = "DrainImpossible"
	ReasonServerNeedsMachine = "ServerNeedsMachine"
	ReasonEtcdNeedsMachine   = "EtcdNeedsMachine"
	ReasonMachineMayRun      = "MachineMayRun"
	ReasonUpgradePaused      = "UpgradePaused"
	ReasonWindowClosed       = "WindowClosed"
	ReasonUpgradeFailed      = "UpgradeFailed"
	ReasonCannotUpgrade      = "CannotUpgrade"
	ReasonTalosTooOld        = "TalosTooOld"
	ReasonRequestFailed      = "RequestFailed"
)

// Reasons of BackInMaintenance, of a warning, and of ApprovalLapsed of a TalosMachine.
const (
	ReasonAnswersInMaintenance = "AnswersInMaintenance"
	ReasonSeveralNodes         = "SeveralNodes"
	ReasonRestored             = "Restored"
)
