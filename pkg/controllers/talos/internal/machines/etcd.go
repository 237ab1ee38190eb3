package machines

import (
	"context"
	"fmt"
	"slices"

	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// EtcdView is the state of etcd according to one control plane.
type EtcdView struct {
	Machine string
	Members []machine.EtcdMember
	// NeverRan is true if etcd has never run there.
	NeverRan bool
	// Problem is set if the control plane did not answer.
	Problem string
	// Exempt is true for the machine to repair if both the machine and its etcd have failed. Then its reboot removes no vote.
	Exempt bool
}

// SilentEtcd returns the view of a control plane that does not answer.
func SilentEtcd(name string) EtcdView {
	return EtcdView{Machine: name, Problem: "TalosMachine " + name + " does not answer"}
}

// AskEtcd returns the view of the control plane of a session.
func AskEtcd(ctx context.Context, session machine.Client, name string) EtcdView {
	members, err := session.EtcdMembers(ctx)
	switch {
	case nodeerror.ClassOf(err) == nodeerror.NotBootstrapped:
		return EtcdView{Machine: name, NeverRan: true}
	case err != nil:
		return EtcdView{Machine: name, Problem: "etcd of TalosMachine " + name + " does not answer"}
	}
	return EtcdView{Machine: name, Members: members}
}

// CheckEtcd reports whether etcd runs, and its problem. All control planes must answer and report the same members. All members must vote,
// one for each control plane.
func CheckEtcd(views []EtcdView, bootstrapped bool) (running bool, problem string) {
	controlPlanes := len(views)
	views = slices.DeleteFunc(slices.Clone(views), func(v EtcdView) bool { return v.Exempt })
	none := 0
	for _, v := range views {
		if v.Problem != "" {
			return true, v.Problem
		}
		if v.NeverRan {
			none++
		}
	}

	if none == len(views) && !bootstrapped {
		return false, ""
	}
	for _, v := range views {
		switch {
		case v.NeverRan:
			return true, "etcd does not run on TalosMachine " + v.Machine
		case slices.ContainsFunc(v.Members, func(member machine.EtcdMember) bool { return member.Learner }):
			return true, "an etcd member cannot vote yet, reports TalosMachine " + v.Machine
		case len(v.Members) != controlPlanes:
			return true, fmt.Sprintf("etcd has %d members, reports TalosMachine %s, but %d control planes run",
				len(v.Members), v.Machine, controlPlanes)
		case !slices.Equal(v.sortedIDs(), views[0].sortedIDs()):
			return true, "TalosMachines " + views[0].Machine + " and " + v.Machine + " report different etcd members"
		}
	}
	return true, ""
}

func (v EtcdView) sortedIDs() []uint64 {
	var ids []uint64
	for _, member := range v.Members {
		ids = append(ids, member.ID)
	}
	slices.Sort(ids)
	return ids
}
