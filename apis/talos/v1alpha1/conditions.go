package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// ConditionReady is on every kind. It is True when the approved machines of a cluster have what the specs declare, and when a machine
// reports that it is ready. kubectl wait, Flux and Argo CD read it.
const ConditionReady = "Ready"

// Condition types of a TalosCluster.
const (
	// ConditionBundleReady is True when the cluster's secrets bundle exists, is complete and belongs to this cluster.
	ConditionBundleReady = "BundleReady"
	// ConditionDiscoveryReady is True when the server sweeps the declared ranges. The message shows why it does not.
	ConditionDiscoveryReady = "DiscoveryReady"
	// ConditionBootstrapped is True when the cluster has an etcd. The reason shows what the bootstrap waits for.
	ConditionBootstrapped = "Bootstrapped"
	// ConditionBackedUp is True when the last backup of the cluster's etcd succeeded. Only clusters with spec.backup have it.
	ConditionBackedUp = "BackedUp"
	// ConditionReconciling exists, with status True, while a cluster is not ready and nothing has failed.
	ConditionReconciling = "Reconciling"
	// ConditionStalled exists, with status True, while a failure keeps a cluster from becoming ready.
	ConditionStalled = "Stalled"
)

// Condition types that show the progress of a TalosMachine.
const (
	// ConditionRendered is True when the server could render the machine's configuration.
	ConditionRendered = "Rendered"
	// ConditionConfigured is True when the machine accepted its configuration. Otherwise the reason names the problem.
	ConditionConfigured = "Configured"
	// ConditionUpToDate is True when the configuration that the server renders for the machine now is observed in effect.
	ConditionUpToDate = "UpToDate"
	// ConditionDrifted is True when the machine runs a different configuration from the one that the server sent.
	ConditionDrifted = "Drifted"
	// ConditionRebootRequired is True when a change takes effect only after a reboot that a user has to request.
	ConditionRebootRequired = "RebootRequired"
	// ConditionTaintsApplied is True when the Node of a worker has spec.nodeTaints. Only workers with taints have this condition.
	ConditionTaintsApplied = "TaintsApplied"
)

// Condition types that a TalosMachine has, with status True, only while the problem exists. All other problems are in
// status.blockers and status.warnings.
const (
	// ConditionPaused means that spec.paused of the cluster stops all work on the machine. It replaces Ready.
	ConditionPaused = "Paused"
	// ConditionSharesHardware means that an older machine of the namespace has the same serial number or MAC address.
	// Most likely it is one machine whose UUID changed.
	ConditionSharesHardware = "SharesHardware"
	// ConditionBackInMaintenance means that a configured machine is in maintenance mode again: it was wiped or has a new disk.
	// The server configures it again only after an approval with the hash of a review.
	ConditionBackInMaintenance = "BackInMaintenance"
	// ConditionApprovalLapsed means that the last approval is void: the machine was erased or replaced, or the approval came from a
	// snapshot. Only an approval with the hash of a review removes it.
	ConditionApprovalLapsed = "ApprovalLapsed"
	// ConditionRenderFailed means that the server cannot render the configuration.
	ConditionRenderFailed = "RenderFailed"
	// ConditionBundleNotForThisCluster means that the Secret's label names another cluster.
	ConditionBundleNotForThisCluster = "BundleNotForThisCluster"
)

// CauseMachineUnresponsive is in the details of a server error if the machine did not respond to the server.
const CauseMachineUnresponsive metav1.CauseType = "MachineUnresponsive"

// CauseClusterChanged is in the details of a conflict if the TalosCluster has changed, and not the machine.
const CauseClusterChanged metav1.CauseType = "ClusterChanged"

// Causes in the details of a refused approval for which no permission helps.
const (
	// CauseMachineTerminating means that the machine is being deleted.
	CauseMachineTerminating metav1.CauseType = "MachineTerminating"
	// CauseSharedHardware means that the approval needs spec.acceptSharedHardware.
	CauseSharedHardware metav1.CauseType = ReasonSharedHardwareNotAccepted
)
