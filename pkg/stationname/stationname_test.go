package stationname

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOnlyServiceAccountsWithThePrefixAreStations(t *testing.T) {
	for _, account := range []string{"station-line-1", "station-line-1.operator"} {
		namespace, name, isStation := OfUser("system:serviceaccount:site-a:" + account)
		assert.Equal(t, []any{"site-a", "line-1", true}, []any{namespace, name, isStation})
	}
	for _, user := range []string{"admin", "oidc:station-a", "system:serviceaccount:station-a:default", "system:anonymous"} {
		_, _, isStation := OfUser(user)
		assert.False(t, isStation, user)
	}
}
