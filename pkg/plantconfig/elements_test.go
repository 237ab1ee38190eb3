package plantconfig

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: F-14
func TestS7ElementHasTheTypeOfItsArray(t *testing.T) {
	channels := ChannelsOf(&v1alpha1.IOModuleSpec{
		Protocol: v1alpha1.ProtocolS7, S7: &v1alpha1.S7Connection{Endpoint: "tcp://h"},
		Channels: []v1alpha1.Channel{
			{Name: "reals", Address: "DB1.DBD4", DataType: v1alpha1.DataTypeFloat32, Count: new(int32(4))},
			{Name: "longs", Address: "DB2.DBB8", DataType: v1alpha1.DataTypeInt64, Count: new(int32(4))},
		},
	})
	for address, want := range map[string]string{
		"%db1.dbd4[3]": "DB1.DBD16 float32", "DB2.DBB8[1]": "DB2.DBB16 int64", "DB2.DBB8[1].0": "DB2.DBX23.0 bool",
	} {
		r, problem := channels.Resolve(new(tagOf("", &v1alpha1.Tag{Address: address})))
		require.Nil(t, problem, address)
		assert.Equal(t, want, fmt.Sprint(r.Address, " ", r.DataType))
	}
	_, problem := channels.Resolve(new(tagOf("", &v1alpha1.Tag{Address: "DB1.DBD4[4]"})))
	assert.NotNil(t, problem, "after the end of the array")
}
