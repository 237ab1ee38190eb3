package machines

import (
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
)

// clusterState is what cluster status prints with -o.
type clusterState struct {
	Name              string                    `json:"name"`
	UpgradesPaused    bool                      `json:"upgradesPaused"`
	TalosUpgrade      *v1alpha1.UpgradeProgress `json:"talosUpgrade,omitempty"`
	KubernetesUpgrade *v1alpha1.UpgradeProgress `json:"kubernetesUpgrade,omitempty"`
	Machines          []machineState            `json:"machines"`
}

// machineState is a machine in the result of a command about its cluster.
type machineState struct {
	Name              string                     `json:"name"`
	UUID              string                     `json:"uuid"`
	Address           string                     `json:"address,omitempty"`
	Role              v1alpha1.MachineRole       `json:"role,omitempty"`
	TalosVersion      string                     `json:"talosVersion,omitempty"`
	KubernetesVersion string                     `json:"kubernetesVersion,omitempty"`
	WaitsFor          string                     `json:"waitsFor,omitempty"`
	Warnings          []v1alpha1.Blocker         `json:"warnings,omitempty"`
	Operation         *v1alpha1.MachineOperation `json:"operation,omitempty"`
}

func stateOfCluster(cluster *v1alpha1.TalosCluster, members []v1alpha1.TalosMachine) clusterState {
	state := clusterState{
		Name:              cluster.Name,
		UpgradesPaused:    cluster.Spec.Upgrade.PauseBeforeNextMachine,
		TalosUpgrade:      frontend.ProgressOfTalos(cluster),
		KubernetesUpgrade: frontend.ProgressOfKubernetes(cluster),
		Machines:          make([]machineState, len(members)),
	}
	for i := range members {
		state.Machines[i] = stateOf(&members[i])
	}
	return state
}

func stateOf(machine *v1alpha1.TalosMachine) machineState {
	return machineState{
		Name:              machinename.Of(machine),
		UUID:              machine.Name,
		Address:           machine.Spec.Endpoint,
		Role:              machine.Spec.Role,
		TalosVersion:      machine.Status.TalosVersion,
		KubernetesVersion: machine.Status.KubernetesVersion,
		WaitsFor:          waitingFor(machine),
		Warnings:          machine.Status.Warnings,
		Operation:         machine.Status.Operation,
	}
}
