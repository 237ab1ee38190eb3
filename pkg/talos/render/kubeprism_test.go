package render

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// Req: L-13
func TestReadinessCheckNeedsAnonymousReadyz(t *testing.T) {
	oldServer := doc("KubeAPIServerConfig", "$patch: delete")
	anonymous := func(fields string) []string {
		return []string{
			doc("KubeAuthenticationConfig", "$patch: delete"), doc("KubeAuthenticationConfig", "configuration: {"+fields+"}"),
		}
	}
	for name, tc := range map[string]struct {
		patches []string
		refused bool
	}{
		"default":       {nil, false},
		"old format":    {[]string{oldServer}, true},
		"old with flag": {[]string{oldServer, "cluster: {apiServer: {extraArgs: {anonymous-auth: 'true'}}}"}, false},
		"no check":      {[]string{oldServer, doc("KubePrismConfig", "readinessCheck: false")}, false},
		"no KubePrism":  {[]string{oldServer, doc("KubePrismConfig", "$patch: delete")}, false},
		"not set":       {anonymous("jwt: []"), false},
		"disabled":      {anonymous("anonymous: {enabled: false}"), true},
		"all paths":     {anonymous("anonymous: {enabled: true}"), false},
		"other path":    {anonymous("anonymous: {enabled: true, conditions: [{path: /livez}]}"), true},
	} {
		_, err := Render(in15(tc.patches...))
		if tc.refused {
			assert.ErrorContains(t, err, "readinessCheck: false", name)
		} else {
			assert.NoError(t, err, name)
		}
	}
}
