package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/scalar"
)

// ClusterUpgrade defines the Talos version of a cluster, and when the server may upgrade Talos and Kubernetes.
type ClusterUpgrade struct {
	// Talos version of all machines, for example v1.14.1. The server upgrades machines
	// that run another version, and new machines install it. Each machine keeps its
	// schematic. Default: the server does not upgrade Talos.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=32
	TalosVersion string `json:"talosVersion,omitempty" protobuf:"bytes,1,opt,name=talosVersion"`
	// Pauses upgrades before the next machine. A machine upgrade in progress finishes, and all other work continues. spec.paused stops all
	// work immediately. Clearing this field also resumes a failed upgrade, and retries a change that was rolled back.
	// +optional
	// +k8s:optional
	PauseBeforeNextMachine bool `json:"pauseBeforeNextMachine" protobuf:"varint,2,opt,name=pauseBeforeNextMachine"`
	// Maintenance windows in which a machine upgrade may start, at most 16. Default: at any time.
	// +optional
	// +k8s:optional
	// +listType=atomic
	// +k8s:maxItems=16
	Windows []MaintenanceWindow `json:"windows,omitempty" protobuf:"bytes,3,rep,name=windows"`
}

// Weekday is a day of the week.
// +enum
// +k8s:enum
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

// MaintenanceWindow is a weekly period in which upgrades may run.
type MaintenanceWindow struct {
	// Days on which the window opens. Default: every day.
	// +optional
	// +k8s:optional
	// +listType=atomic
	// +k8s:maxItems=7
	Days []Weekday `json:"days,omitempty" protobuf:"bytes,1,rep,name=days,casttype=Weekday"`
	// Time of day at which the window opens, as HH:MM.
	// +required
	// +k8s:required
	// +k8s:maxLength=5
	Start string `json:"start" protobuf:"bytes,2,opt,name=start"`
	// Window duration, from 10m to 168h.
	// +required
	Duration scalar.Duration `json:"duration" protobuf:"bytes,3,opt,name=duration"`
	// IANA time zone name, for example Europe/Berlin. Default: UTC.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=64
	TimeZone string `json:"timeZone,omitempty" protobuf:"bytes,4,opt,name=timeZone"`
}

// ClusterUpgradeStatus shows the progress of upgrades.
type ClusterUpgradeStatus struct {
	// The last Talos upgrade.
	// +optional
	// +k8s:optional
	Talos *UpgradeProgress `json:"talos,omitempty" protobuf:"bytes,1,opt,name=talos"`
	// The last Kubernetes upgrade.
	// +optional
	// +k8s:optional
	Kubernetes *UpgradeProgress `json:"kubernetes,omitempty" protobuf:"bytes,2,opt,name=kubernetes"`
	// Component versions in the machine configurations during a Kubernetes upgrade. Absent if all components have spec.kubernetesVersion.
	// +optional
	// +k8s:optional
	Components *KubernetesComponents `json:"components,omitempty" protobuf:"bytes,3,opt,name=components"`
}

// UpgradePhase is the state of an upgrade.
// +enum
// +k8s:enum
type UpgradePhase string

const (
	// UpgradeRunning: a step is in progress.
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
	// +optional
	// +k8s:optional
	Version string `json:"version,omitempty" protobuf:"bytes,1,opt,name=version"`
	// Running, Waiting, Paused, Failed or Complete.
	// +optional
	// +k8s:optional
	Phase UpgradePhase `json:"phase,omitempty" protobuf:"bytes,2,opt,name=phase,casttype=UpgradePhase"`
	// Current step. For Talos it is the step of the machine's operation. For Kubernetes it is
	// Checks, Images, APIServers, ControllerManagers, Schedulers, Proxy, Kubelets or Manifests.
	// +optional
	// +k8s:optional
	Step string `json:"step,omitempty" protobuf:"bytes,3,opt,name=step"`
	// Machine that the step works on or waits for.
	// +optional
	// +k8s:optional
	MachineName string `json:"machineName,omitempty" protobuf:"bytes,4,opt,name=machineName"`
	// Number of machines (Talos) or steps (Kubernetes) that are done.
	// +optional
	// +k8s:optional
	Done int32 `json:"done,omitempty" protobuf:"varint,5,opt,name=done"`
	// Total number of machines or steps.
	// +optional
	// +k8s:optional
	Total int32 `json:"total,omitempty" protobuf:"varint,6,opt,name=total"`
	// Human-readable progress message. After a failure, it explains how to recover.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,7,opt,name=message"`
	// When the upgrade began.
	// +optional
	// +k8s:optional
	StartedAt *metav1.Time `json:"startedAt,omitempty" protobuf:"bytes,9,opt,name=startedAt"`
	// When the current step began.
	// +optional
	// +k8s:optional
	StepStartedAt *metav1.Time `json:"stepStartedAt,omitempty" protobuf:"bytes,10,opt,name=stepStartedAt"`
	// When all machines ran the version.
	// +optional
	// +k8s:optional
	CompletedAt *metav1.Time `json:"completedAt,omitempty" protobuf:"bytes,11,opt,name=completedAt"`
	// First blocker of a waiting or paused upgrade. The operation of the machine lists all its blockers.
	// +optional
	// +k8s:optional
	Blocker *Blocker `json:"blocker,omitempty" protobuf:"bytes,12,opt,name=blocker"`
}

// KubernetesComponents has the version of each Kubernetes component, for example v1.36.2.
type KubernetesComponents struct {
	// Version of kube-apiserver.
	// +optional
	// +k8s:optional
	APIServer string `json:"apiServer,omitempty" protobuf:"bytes,1,opt,name=apiServer"`
	// Version of kube-controller-manager.
	// +optional
	// +k8s:optional
	ControllerManager string `json:"controllerManager,omitempty" protobuf:"bytes,2,opt,name=controllerManager"`
	// Version of kube-scheduler.
	// +optional
	// +k8s:optional
	Scheduler string `json:"scheduler,omitempty" protobuf:"bytes,3,opt,name=scheduler"`
	// Version of kube-proxy.
	// +optional
	// +k8s:optional
	Proxy string `json:"proxy,omitempty" protobuf:"bytes,4,opt,name=proxy"`
	// Version of the kubelet.
	// +optional
	// +k8s:optional
	Kubelet string `json:"kubelet,omitempty" protobuf:"bytes,5,opt,name=kubelet"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// UpgradePlan asks what an upgrade of a TalosCluster would do now. POST it to
// talosclusters/upgradeplan. It is not stored and changes nothing.
type UpgradePlan struct {
	metav1.TypeMeta `json:",inline"`
	// Object metadata. If you set a name, it must be the name of the cluster.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The request.
	// +optional
	Spec UpgradePlanSpec `json:"spec,omitempty" protobuf:"bytes,2,opt,name=spec"`
	// The response.
	// +optional
	Status UpgradePlanStatus `json:"status,omitempty" protobuf:"bytes,3,opt,name=status"`
}

// UpgradePlanSpec has the target versions. Set at least one.
type UpgradePlanSpec struct {
	// Talos version, for example v1.14.1.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=32
	TalosVersion string `json:"talosVersion,omitempty" protobuf:"bytes,1,opt,name=talosVersion"`
	// Kubernetes version, for example v1.36.2.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=32
	KubernetesVersion string `json:"kubernetesVersion,omitempty" protobuf:"bytes,2,opt,name=kubernetesVersion"`
}

// UpgradePlanStatus is the plan of an upgrade.
type UpgradePlanStatus struct {
	// Machines to upgrade to the Talos version, in order.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Machines []PlannedMachine `json:"machines,omitempty" protobuf:"bytes,1,rep,name=machines"`
	// Kubernetes upgrade plan. The upgrade does not reboot machines or move Units.
	// +optional
	// +k8s:optional
	Kubernetes *KubernetesPlan `json:"kubernetes,omitempty" protobuf:"bytes,2,opt,name=kubernetes"`
	// Findings that would stop the upgrade, such as a machine without an installer image, or a removed flag or API.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Blockers []Blocker `json:"blockers,omitempty" protobuf:"bytes,3,rep,name=blockers"`
	// Why no machine upgrade would start now, such as a pause, and what the new Talos version changes for this cluster (reason
	// TalosChanges).
	// +optional
	// +k8s:optional
	// +listType=atomic
	Warnings []Blocker `json:"warnings,omitempty" protobuf:"bytes,4,rep,name=warnings"`
}

// PlannedMachine is the Talos upgrade on one machine.
type PlannedMachine struct {
	// Name of the TalosMachine.
	// +required
	// +k8s:required
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
	// Role of the machine.
	// +optional
	// +k8s:optional
	Role MachineRole `json:"role,omitempty" protobuf:"bytes,2,opt,name=role,casttype=MachineRole"`
	// Talos version that the machine runs.
	// +optional
	// +k8s:optional
	TalosVersion string `json:"talosVersion,omitempty" protobuf:"bytes,3,opt,name=talosVersion"`
	// Installer image of the upgrade.
	// +optional
	// +k8s:optional
	Image string `json:"image,omitempty" protobuf:"bytes,4,opt,name=image"`
	// Effects of the reboot. The machine will wait for its blockers.
	Assessment `json:",inline" protobuf:"bytes,7,opt,name=assessment"`
}

// KubernetesPlan is the plan for a Kubernetes upgrade.
type KubernetesPlan struct {
	// Steps in order, each as one sentence.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Steps []string `json:"steps,omitempty" protobuf:"bytes,1,rep,name=steps"`
	// Images that patches set. The upgrade does not change them.
	// +optional
	// +k8s:optional
	// +listType=atomic
	PinnedImages []string `json:"pinnedImages,omitempty" protobuf:"bytes,3,rep,name=pinnedImages"`
	// Objects from Talos manifests that the last step would change. Their pods may restart.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Manifests []string `json:"manifests,omitempty" protobuf:"bytes,4,rep,name=manifests"`
}
