package talos

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ClusterUpgrade defines the Talos version of a cluster, and when the server may upgrade Talos and Kubernetes.
type ClusterUpgrade struct {
	// Talos version of all machines, for example v1.13.9. The server upgrades machines
	// that run another version, and new machines install it. Each machine keeps its
	// schematic. Default: the server does not upgrade Talos.
	TalosVersion string
	// Stops upgrades before the next machine. A machine that has begun finishes.
	Paused bool
	// Times at which a machine may begin, at most 16. Default: at any time.
	Windows []MaintenanceWindow
	// Increase this number to repeat a step that has failed.
	Attempt int32
}

// Weekday is a day of the week.
type Weekday string

// The days of the week.
const (
	Monday    Weekday = "Monday"
	Tuesday   Weekday = "Tuesday"
	Wednesday Weekday = "Wednesday"
	Thursday  Weekday = "Thursday"
	Friday    Weekday = "Friday"
	Saturday  Weekday = "Saturday"
	Sunday    Weekday = "Sunday"
)

// MaintenanceWindow is a time of the week at which upgrades may run.
type MaintenanceWindow struct {
	// Days on which the window opens. Default: every day.
	Days []Weekday
	// Time of day at which the window opens, as HH:MM.
	Start string
	// Length of the window, from 10m to 168h.
	Duration metav1.Duration
	// IANA name of the time zone, for example Europe/Berlin. Default: UTC.
	TimeZone string
}

// ClusterUpgradeStatus shows the progress of upgrades.
type ClusterUpgradeStatus struct {
	// The last upgrade of Talos.
	Talos *UpgradeProgress
	// The last upgrade of Kubernetes.
	Kubernetes *UpgradeProgress
	// Versions that the configurations of the machines have during an upgrade of
	// Kubernetes. Absent if all components have spec.kubernetesVersion.
	Components *KubernetesComponents
}

// UpgradePhase is the state of an upgrade.
type UpgradePhase string

const (
	// UpgradeRunning: the server works on a step.
	UpgradeRunning UpgradePhase = "Running"
	// UpgradeWaiting: the next step waits, for example for a window, a Unit or consent.
	UpgradeWaiting UpgradePhase = "Waiting"
	// UpgradePaused: a user has paused the upgrade.
	UpgradePaused UpgradePhase = "Paused"
	// UpgradeFailed: a step has failed, and the upgrade has stopped.
	UpgradeFailed UpgradePhase = "Failed"
	// UpgradeComplete: all machines run the version.
	UpgradeComplete UpgradePhase = "Complete"
)

// UpgradeProgress is the progress of one upgrade.
type UpgradeProgress struct {
	// Target version.
	Version string
	// Running, Waiting, Paused, Failed or Complete.
	Phase UpgradePhase
	// Current step. For Talos it is the step of the machine's operation. For Kubernetes it is
	// Checks, Images, APIServers, ControllerManagers, Schedulers, Proxy, Kubelets or Manifests.
	Step string
	// Machine that the step works on or waits for.
	MachineName string
	// Number of machines (Talos) or steps (Kubernetes) that are done.
	Done int32
	// Number of all machines or steps.
	Total int32
	// What the upgrade does or waits for. After a failure: what to do.
	Message string
	// Value of spec.upgrade.attempt at which the step began.
	Attempt int32
	// When the upgrade began.
	StartedAt *metav1.Time
	// When the current step began.
	StepStartedAt *metav1.Time
	// When all machines ran the version.
	CompletedAt *metav1.Time
}

// KubernetesComponents has the version of each component of Kubernetes, for example v1.36.2.
type KubernetesComponents struct {
	// Version of kube-apiserver.
	APIServer string
	// Version of kube-controller-manager.
	ControllerManager string
	// Version of kube-scheduler.
	Scheduler string
	// Version of kube-proxy.
	Proxy string
	// Version of the kubelet.
	Kubelet string
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// UpgradePlan asks what an upgrade of a TalosCluster would do now. POST it to
// talosclusters/upgradeplan. It is not stored and changes nothing.
type UpgradePlan struct {
	metav1.TypeMeta
	// Object metadata. If you set a name, it must be the name of the cluster.
	metav1.ObjectMeta

	// The request.
	Spec UpgradePlanSpec
	// The response.
	Status UpgradePlanStatus
}

// UpgradePlanSpec has the target versions. Set at least one.
type UpgradePlanSpec struct {
	// Talos version, for example v1.13.9.
	TalosVersion string
	// Kubernetes version, for example v1.36.2.
	KubernetesVersion string
}

// UpgradePlanStatus is the plan of an upgrade.
type UpgradePlanStatus struct {
	// Machines that get the Talos version, in their order.
	Machines []PlannedMachine
	// Upgrade of Kubernetes. It reboots no machine and moves no Unit.
	Kubernetes *KubernetesPlan
}

// PlannedMachine is the upgrade of Talos on one machine.
type PlannedMachine struct {
	// Name of the TalosMachine.
	Name string
	// Role of the machine.
	Role MachineRole
	// Talos version that the machine runs.
	TalosVersion string
	// Installer image of the upgrade.
	Image string
	// Why the machine cannot be upgraded now.
	Problem string
	// Effects of the reboot.
	Impact RebootImpact
}

// KubernetesPlan is the plan of an upgrade of Kubernetes.
type KubernetesPlan struct {
	// Steps in their order, each as one sentence.
	Steps []string
	// Findings that stop the upgrade, such as a removed flag, feature gate or API.
	Problems []string
	// Images that patches set. The upgrade does not change them.
	PinnedImages []string
	// Objects of Talos's manifests that the last step would change. Their pods may restart.
	Manifests []string
}
