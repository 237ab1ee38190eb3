package frontend

import (
	"cmp"
	"context"
	"encoding/json"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// TagsWatcher opens the stream of the tags of a Unit that a pattern matches, or of all without patterns.
type TagsWatcher func(ctx context.Context, namespace, unit string, patterns ...string) (watch.Interface, error)

// ConfigurationReader reads talosmachines/config. It is text, so the generated client cannot read it.
type ConfigurationReader func(ctx context.Context, namespace, machine string, diff bool) ([]byte, error)

// relayTimeout limits a read that the server passes on to a device or a machine. A probe gives a device 45 s.
const relayTimeout = 45*time.Second + RequestTimeout

// channelPage is the default number of channels in one request.
const channelPage = 1000

// ChannelsReader reads a page of iomodules/channels. The generated client does not know its query parameters.
type ChannelsReader func(
	ctx context.Context, namespace, module string, options v1alpha1.ChannelListOptions,
) (*v1alpha1.IOModuleChannels, error)

func newConfigurationReader(client rest.Interface) ConfigurationReader {
	return func(ctx context.Context, namespace, machine string, diff bool) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, relayTimeout)
		defer cancel()
		request := client.Get().Namespace(namespace).Resource("talosmachines").Name(machine).SubResource("config")
		if diff {
			request = request.Param("diff", "running")
		}
		// Use Do instead of DoRaw, whose errors do not contain the server's message.
		result := request.Do(ctx)
		if err := result.Error(); err != nil {
			return nil, err
		}
		return result.Raw()
	}
}

func newChannelsReader(client rest.Interface) ChannelsReader {
	return func(ctx context.Context, namespace, module string, options v1alpha1.ChannelListOptions) (*v1alpha1.IOModuleChannels, error) {
		ctx, cancel := context.WithTimeout(ctx, relayTimeout)
		defer cancel()
		page := &v1alpha1.IOModuleChannels{}
		request := client.Get().Namespace(namespace).Resource("iomodules").Name(module).SubResource("channels").Param("limit",
			strconv.FormatInt(cmp.Or(options.Limit, channelPage), 10))
		if options.Continue != "" {
			request = request.Param("continue", options.Continue)
		}
		if options.Filter != "" {
			request = request.Param("filter", options.Filter)
		}
		if options.Values {
			request = request.Param("values", "true")
		}
		if options.Quirks {
			request = request.Param("quirks", "true")
		}
		return page, request.Do(ctx).Into(page)
	}
}

// ServerNamespaceReader reads the namespace of the fieldplane server. It is "" if the cluster does not have the server's API.
type ServerNamespaceReader func(ctx context.Context) (string, error)

func newServerNamespaceReader(client rest.Interface) ServerNamespaceReader {
	return func(ctx context.Context) (string, error) {
		data, err := client.Get().AbsPath("/apis/apiregistration.k8s.io/v1/apiservices", PhysicalAPIService).Do(ctx).Raw()
		if apierrors.IsNotFound(err) {
			return "", nil
		}
		if err != nil {
			return "", err
		}
		var service struct {
			Spec struct{ Service struct{ Namespace string } }
		}
		err = json.Unmarshal(data, &service)
		return service.Spec.Service.Namespace, err
	}
}
