// Package stationname has the names by which the plugin, the console and the server recognize a station. A station is a screen of a
// control room with its own ServiceAccount.
package stationname

import "strings"

const (
	// Prefix begins the names of a station's objects.
	Prefix = "station-"
	// OperatorSuffix ends the name of the ServiceAccount if the station has the operator's role. The kube-apiserver accepts a revoked
	// token for about 10 s. With the same name for both roles, a previous link that could only stop Units could start them in that time.
	OperatorSuffix = ".operator"
)

// OfUser returns the namespace and the name of the station that a user name belongs to.
func OfUser(user string) (namespace, name string, isStation bool) {
	account, isAccount := strings.CutPrefix(user, "system:serviceaccount:")
	namespace, name, hasPrefix := strings.Cut(account, ":"+Prefix)
	return namespace, strings.TrimSuffix(name, OperatorSuffix), isAccount && hasPrefix
}
