package physical

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

type modules map[string]*physical.IOModule

func (m modules) Get(_ context.Context, name string, _ *metav1.GetOptions) (runtime.Object, error) {
	if module := m[name]; module != nil {
		return module, nil
	}
	return nil, apierrors.NewNotFound(physical.Resource("iomodules"), name)
}

// pages records the query of the last call.
type pages struct{ probeapi.ChannelQuery }

func (p *pages) Page(_ context.Context, module *physical.IOModule, query probeapi.ChannelQuery) (*physical.IOModuleChannels, error) {
	p.ChannelQuery = query
	return &physical.IOModuleChannels{Items: []physical.ModuleChannel{
		{Name: module.Name, Address: "a", DeviceType: "UDT", Access: physical.AccessRead, EngineeringUnit: "bar", Problem: "Timeout"},
	}}, nil
}

// Req: A-05, P-06
func TestChannelsLimitsPageSize(t *testing.T) {
	for _, test := range []struct {
		name    string
		module  string
		options runtime.Object
		limit   int
		refused func(error) bool
	}{
		{name: "no limit", module: "m", options: &physical.ChannelListOptions{Continue: "t"}, limit: 500},
		{name: "largest page", module: "m", options: &physical.ChannelListOptions{Limit: 1000, Continue: "t"}, limit: 1000},
		{name: "values", module: "m", options: &physical.ChannelListOptions{Values: true, Filter: "Pump/*", Continue: "t"}, limit: 200},
		{name: "few values", module: "m", options: &physical.ChannelListOptions{Values: true, Limit: 3, Continue: "t"}, limit: 3},
		{
			name:    "long filter",
			module:  "m",
			options: &physical.ChannelListOptions{Filter: strings.Repeat("*", 513)},
			refused: apierrors.IsBadRequest,
		},
		{name: "page too large", module: "m", options: &physical.ChannelListOptions{Limit: 1001}, refused: apierrors.IsBadRequest},
		{name: "negative limit", module: "m", options: &physical.ChannelListOptions{Limit: -1}, refused: apierrors.IsBadRequest},
		{name: "unknown module", module: "n", options: &physical.ChannelListOptions{}, refused: apierrors.IsNotFound},
		{name: "options of another type", module: "m", options: &physical.IOModule{}, refused: apierrors.IsBadRequest},
	} {
		t.Run(test.name, func(t *testing.T) {
			asked := &pages{}
			channels := &Channels{modules: modules{"m": {ObjectMeta: metav1.ObjectMeta{Name: "m"}}}, catalogue: asked}
			filter := ""
			if options, ok := test.options.(*physical.ChannelListOptions); ok {
				filter = options.Filter
			}
			obj, err := channels.Get(t.Context(), test.module, test.options)
			if test.refused != nil {
				assert.True(t, test.refused(err), err)
				assert.Zero(t, asked.Limit)
				return
			}
			require.NoError(t, err)
			require.Equal(t, test.limit, asked.Limit)
			require.Equal(t, "t", asked.Continue)
			require.Equal(t, filter, asked.Filter)
			table, err := channels.ConvertToTable(t.Context(), obj, nil)
			require.NoError(t, err)
			require.Len(t, table.Rows, 1)
			require.Len(t, table.Rows[0].Cells, len(table.ColumnDefinitions))
			assert.Equal(t, "UDT", table.Rows[0].Cells[2])
		})
	}
}
