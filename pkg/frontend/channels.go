package frontend

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Channels returns the channels of a device that match a filter. If values is true, it returns only the first page, with values.
func Channels(ctx context.Context, t Target, module, filter string, values bool) (*physical.IOModuleChannels, error) {
	all, err := readChannelPages(ctx, t, module, filter, values)
	// Start again once if the device's channels have changed between two pages.
	if apierrors.IsResourceExpired(err) {
		return readChannelPages(ctx, t, module, filter, values)
	}
	return all, err
}

// ExplainChannels explains an error of Channels.
func ExplainChannels(err error, namespace, module string) error {
	return ExplainModule(err, namespace, module,
		"list the channels", "Listing channels needs get on iomodules/channels, as in the ClusterRole fieldplane-view.")
}

func readChannelPages(ctx context.Context, t Target, module, filter string, values bool) (*physical.IOModuleChannels, error) {
	var all *physical.IOModuleChannels
	for next := ""; ; {
		page, err := t.ReadChannels(ctx, t.Namespace, module, physical.ChannelListOptions{
			Continue: next, Filter: filter, Values: values,
		})
		if err != nil {
			return nil, err
		}
		if all == nil {
			all = page
		} else {
			all.Items = append(all.Items, page.Items...)
			all.Truncated = all.Truncated || page.Truncated
		}
		if values {
			// Stop after one page, because reading more values would keep the device busy for a long time.
			return all, nil
		}
		if next = page.Continue; next == "" || len(page.Items) == 0 {
			all.Continue = ""
			all.RemainingItemCount = nil
			return all, nil
		}
	}
}
