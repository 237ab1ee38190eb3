package reading

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// Req: F-07
func TestAdviceForArrayIsItsFirstElement(t *testing.T) {
	for want, info := range map[string]driver.ChannelInfo{
		"Rejects[0]":  {Name: "Rejects", Address: "Rejects[0]", DeviceType: "DINT", Count: 10},
		"Grid[0,0]":   {Name: "Grid", Address: "Grid[0,0]", DeviceType: "INT[2,3]", Count: 6},
		"ns=2;i=5[0]": {Name: "Forces", Address: "ns=2;i=5", DeviceType: "Float[]"},
	} {
		_, refused := pointOf(plantconfig.Channels{}, info)
		require.NotNil(t, refused, want)
		assert.True(t, strings.HasSuffix(refused.Message, "such as "+want), refused.Message)
	}
}
