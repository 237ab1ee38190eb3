package driver

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// Req: P-06
func TestChannelKeepsDimensionsOfArray(t *testing.T) {
	for _, dimensions := range [][]uint32{{0}, {1}, {2}, {0, 0}, {1, 1}, {2, 3}, {2, 0, 4}} {
		info := ChannelInfo{DeviceType: ArrayType("INT", dimensions), Count: 1}
		for _, length := range dimensions {
			info.Count *= int(length)
		}
		assert.Equal(t, dimensions, info.Dimensions(), info.DeviceType)
	}
	assert.Nil(t, ChannelInfo{DeviceType: "STRING[20]", Count: 1}.Dimensions())
}
