package ioprobe

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Req: P-06
func TestDeclaredArrayHasSmallerLength(t *testing.T) {
	for _, test := range []struct {
		deviceType string
		count      int
		want       uint32
	}{{"INT", 10, 4}, {"INT", 3, 3}, {"INT[1]", 1, 1}, {"INT[]", 0, 4}} {
		item := driver.ChannelInfo{DeviceType: test.deviceType, Count: test.count}
		applyDeclaration(&item, &v1alpha1.Channel{Count: new(int32(4))})
		assert.Equal(t, []uint32{test.want}, item.Dimensions(), test)
	}
}
