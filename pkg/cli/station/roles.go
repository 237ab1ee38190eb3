package station

import (
	"fmt"

	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/stationname"
)

// role is what a station may do without a login.
type role struct {
	// name is the value of --role.
	name          string
	clusterRole   string
	accountSuffix string
	// abilities completes the sentence "Anyone at the screen can … Units".
	abilities string
}

var (
	stopRole     = role{name: "stop", clusterRole: "fieldplane-station", abilities: "see and stop"}
	operatorRole = role{
		name: "operator", clusterRole: "fieldplane-station-operator", accountSuffix: stationname.OperatorSuffix,
		abilities: "start and operate",
	}
	roles = []role{stopRole, operatorRole}
)

// account returns the name of the ServiceAccount of a station with this role.
func (r role) account(station string) string { return stationname.Prefix + station + r.accountSuffix }

func parseRole(name string) (role, error) {
	for _, r := range roles {
		if r.name == name {
			return r, nil
		}
	}
	return role{}, frontend.NewError(fmt.Sprintf("--role %q is not a station role", name), "Use stop or operator.")
}

// roleName returns the value of --role for a ClusterRole, or the ClusterRole itself if a user has bound another one.
func roleName(clusterRole string) string {
	for _, r := range roles {
		if r.clusterRole == clusterRole {
			return r.name
		}
	}
	return clusterRole
}
