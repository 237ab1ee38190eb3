package physical

import (
	"cmp"
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// maxFilter is the maximum length of a filter. Channel names have at most 512 bytes.
const maxFilter = 512

// Catalogue returns the channels that the probe found on an IOModule's device.
type Catalogue interface {
	// Page returns a page of channels. The errors are API errors.
	Page(ctx context.Context, module *physical.IOModule, query probeapi.ChannelQuery) (*physical.IOModuleChannels, error)
}

// Channels serves iomodules/channels. GET returns a page of the channels of the IOModule's device, read from its probe, and their values if
// the query asks for them. The RBAC verb is get.
type Channels struct {
	object.NoDestroy
	modules   rest.Getter
	catalogue Catalogue
}

var (
	_ rest.GetterWithOptions = &Channels{}
	_ rest.TableConvertor    = &Channels{}
)

// New returns an empty page.
func (*Channels) New() runtime.Object { return &physical.IOModuleChannels{} }

// NewGetOptions returns the type of the query parameters.
func (*Channels) NewGetOptions() (runtime.Object, bool, string) {
	return &physical.ChannelListOptions{}, false, ""
}

// Get reads one page.
func (c *Channels) Get(ctx context.Context, name string, options runtime.Object) (runtime.Object, error) {
	query, ok := options.(*physical.ChannelListOptions)
	if !ok {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("not ChannelListOptions: %T", options))
	}
	switch {
	case query.Limit < 0 || query.Limit > probeapi.MaxPage:
		return nil, apierrors.NewBadRequest(
			fmt.Sprintf("limit=%d: must be from 1 to %d; use continue for the next page", query.Limit, probeapi.MaxPage))
	case len(query.Filter) > maxFilter:
		return nil, apierrors.NewBadRequest(fmt.Sprintf("filter: must have at most %d characters", maxFilter))
	}
	limit := cmp.Or(int(query.Limit), probeapi.DefaultPage)
	if query.Values {
		limit = min(limit, probeapi.MaxValues)
	}
	module, err := c.modules.Get(ctx, name, &metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	return c.catalogue.Page(ctx, module.(*physical.IOModule), probeapi.ChannelQuery{
		Limit: limit, Continue: query.Continue, Filter: query.Filter, Values: query.Values, Quirks: query.Quirks,
	})
}

// ConvertToTable converts a page for kubectl get.
func (*Channels) ConvertToTable(_ context.Context, obj, _ runtime.Object) (*metav1.Table, error) {
	page, ok := obj.(*physical.IOModuleChannels)
	if !ok {
		return nil, fmt.Errorf("not IOModuleChannels: %T", obj)
	}
	table := &metav1.Table{
		ListMeta: page.ListMeta,
		ColumnDefinitions: []metav1.TableColumnDefinition{
			{Name: "Name", Type: "string", Format: "name", Description: "Name of the channel."},
			{Name: "Address", Type: "string", Priority: 1, Description: "Address in the protocol's own notation."},
			{Name: "Type", Type: "string", Description: "Type of one element."},
			{Name: "Access", Type: "string", Description: "Read, Write or ReadWrite."},
			{Name: "Eng Unit", Type: "string", Description: "Engineering unit."},
			{Name: "Problem", Type: "string", Description: "Why the device refuses the channel."},
		},
	}
	for _, channel := range page.Items {
		kind := cmp.Or(string(channel.DataType), channel.DeviceType)
		table.Rows = append(table.Rows, metav1.TableRow{
			Cells: []any{channel.Name, channel.Address, kind, string(channel.Access), channel.EngineeringUnit, channel.Problem},
			// kubectl does not print rows without an object.
			Object: runtime.RawExtension{Object: &metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{Name: channel.Name}}},
		})
	}
	return table, nil
}
