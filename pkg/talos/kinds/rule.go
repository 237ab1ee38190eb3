package kinds

import "slices"

// Class is how much a change disturbs a machine. A higher class disturbs more.
type Class int

const (
	// Live changes take effect at once, and all pods keep running.
	Live Class = iota
	// RestartsControlPlane changes restart etcd or static pods of a control plane.
	RestartsControlPlane
	// NeedsReboot changes take effect only with a reboot, or can disturb pods. Stage them, even if Talos asks for no reboot.
	NeedsReboot
	// Refused changes must never reach a machine that has run.
	Refused
)

// String returns the name of the class.
func (c Class) String() string {
	return [...]string{"Live", "RestartsControlPlane", "NeedsReboot", "Refused"}[c]
}

// Rule gives a change its class.
type Rule struct {
	Class Class
	When  Condition
	// Reason explains the class. Fix is what a user can do about a change of the class Refused.
	Reason, Fix string
	// Delayed is true if parts of the change take effect only with a later upgrade.
	Delayed bool
	// KeepsAPIServer is true if kube-apiserver keeps running, although the class is not Live.
	KeepsAPIServer bool
	// RestartsEtcd is true if Talos restarts etcd at once, without regard for the quorum.
	RestartsEtcd bool
	// ChangesManifests is true if objects that Talos has created in Kubernetes may be outdated afterwards.
	ChangesManifests bool
}

// Rules are alternatives. The first whose condition holds decides.
type Rules []Rule

// Condition limits a rule to some changes. It completes the sentence "The rule applies if". Package effect evaluates it.
type Condition string

// The conditions.
const (
	Always                 Condition = ""
	AddsDocument           Condition = "the document is new"
	RemovesDocument        Condition = "the document is removed"
	KeepsDocument          Condition = "the document stays"
	SetsInvalidQuantity    Condition = "the new value is not a quantity"
	SetsNoExecute          Condition = "the new effect is NoExecute"
	ChangesHostnameOfDHCP  Condition = "the link already uses DHCP, and the machine has no static host name"
	ChangesHostname        Condition = "the host name changes"
	ChangesRegistration    Condition = "the Node is registered in another way"
	ChangesKeys            Condition = "a key or a CA changes"
	LosesVolumeKeys        Condition = "no key stays unchanged in its slot"
	AddsTPMKey             Condition = "the volume gets its first TPM key"
	EtcdFollowsChanges     Condition = "the machine runs Talos 1.15 or later"
	ChangesInstallDisk     Condition = "the disk changes"
	ChangesAPIServerPort   Condition = "the port changes"
	ChangesKubePrismPort   Condition = "KubePrism is enabled, and loses its port"
	MovesClusterNetwork    Condition = "it does more than add a subnet of the other IP family"
	RemovesEndpointAddress Condition = "the machine loses the address of the cluster's endpoint"
	CutsOffMachine         Condition = "no DHCP, gateway, BGP or address in the network of the cluster's endpoint remains"
	UsesKubeSpan           Condition = "KubeSpan is enabled"
	OnlyAddsModules        Condition = "it only adds modules without parameters"
)

func live(reason string) Rules { return Rules{{Class: Live, Reason: reason}} }

func restart(reason string) Rules { return Rules{{Class: RestartsControlPlane, Reason: reason}} }

func reboot(reason string) Rules { return Rules{{Class: NeedsReboot, Reason: reason}} }

func refused(reason, fix string) Rules { return Rules{{Class: Refused, Reason: reason, Fix: fix}} }

// when limits the last rule to a condition.
func (r Rules) when(condition Condition) Rules {
	limited := slices.Clone(r)
	limited[len(r)-1].When = condition
	return limited
}

// otherwise appends the rules that apply if none of r does.
func (r Rules) otherwise(next Rules) Rules { return slices.Concat(r, next) }
