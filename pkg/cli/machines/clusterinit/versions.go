package clusterinit

import (
	"cmp"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/gendata"

	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// InstalledTalos returns the version that a machine gets. booted is the version of its medium, or "" if unknown.
func (r Request) InstalledTalos(booted string) string {
	return cmp.Or(r.TalosVersion, render.ImageVersion(r.InstallImage), booted, gendata.VersionTag)
}

// contract returns the newest configuration format that both the booted and the installed Talos can read.
func (r Request) contract(booted string) *config.VersionContract {
	contract, _ := config.ParseContractFromVersion(gendata.VersionTag) // It cannot fail.
	for _, version := range []string{booted, r.InstalledTalos(booted)} {
		if parsed, err := config.ParseContractFromVersion(version); err == nil && contract.Greater(parsed) {
			contract = parsed
		}
	}
	return contract
}

// defaultKubernetes returns the newest Kubernetes that the Talos of a contract supports. The next two minor versions support it too.
func defaultKubernetes(contract *config.VersionContract) string {
	switch contract.Minor {
	case 12:
		return "v1.35.4"
	case 13:
		return "v1.36.3"
	case 14:
		return "v1.37.0"
	default:
		return "v" + constants.DefaultKubernetesVersion
	}
}
